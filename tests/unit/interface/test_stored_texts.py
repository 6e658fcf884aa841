"""Pins the messages that are stored data. Any other message may be reworded."""

import ast
from collections import Counter

import pytest

from tests import ROOT

READ_BACK_FROM_A_STATUS = {
    "delivery/backup.py": ["has the current credential, which has no backup yet."],
    "delivery/secret.py": ["If the policy requires a label, add it to spec.secret.labels"],
    "keystone/lookups/findings.py": ["Keystone refuses the plane's admin"],
    "keystone/logins/rejected_passwords.py": [
        "The user may be locked out for a while, have no role on the project, or have another password."
    ],
    "kinds/mariadbdatabase/delivery.py": ["Connections of the revoked logins may stay open"],
}
"""A decision or the CLI searches the status for these, and an earlier release may have written that status."""


def strings(node):
    """Yields the string literals below the node, with `{}` for each value in an f-string."""
    children = ast.iter_child_nodes(node)
    if isinstance(node, ast.JoinedStr):
        yield "".join(map(template, node.values))
        children = [part.value for part in node.values if isinstance(part, ast.FormattedValue)]
    elif isinstance(node, ast.Constant):
        yield node.value
    for child in children:
        yield from strings(child)


def template(part):
    if isinstance(part, ast.Constant):
        return part.value
    is_plain = part.conversion == -1 and part.format_spec is None
    return "{}" if is_plain else ast.unparse(part)


@pytest.mark.parametrize(("file", "texts"), READ_BACK_FROM_A_STATUS.items())
def test_stored_message_is_not_reworded(file, texts):
    present = Counter(strings(ast.parse((ROOT / "activities" / file).read_text())))
    assert list(Counter(texts) - present) == [], __doc__


def test_description_by_which_install_recognizes_our_controlplane_crd_is_not_reworded():
    description = "One OpenStack control plane. Orders name it, and its spec says which namespaces may order from it."
    assert f" description: {description}\n" in (ROOT / "deploy/crds/upstream/controlplanes.yaml").read_text()
