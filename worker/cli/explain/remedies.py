"""The meaning and the remedy of each reason, read from `remedies.yaml`. docs/reasons.md is generated from it too."""

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cache
from importlib import resources

import yaml

from activities.api.orders.identity import OrderRef
from activities.api.orders.origin import EARLIER_NAMESPACE
from activities.delivery.secret import POLICY_ADVICE
from worker.cli import FILES
from worker.cli.output.names import qualified_namespace
from worker.cli.output.suggestions import cli, kubectl

PLACEHOLDERS = {
    "order": "ORDER",
    "namespace": "ORDER_NAMESPACE",
    "scope": "-n ORDER_NAMESPACE",
    "place": "PLACE",
    "plane": "PLANE",
    "plane_namespace": "PLANE_NAMESPACE",
}
"""The names that a remedy may have in braces, and what stands for each while its value is unknown."""
# The remedies use `run` only as a name, and give `openbao` its own --kubeconfig.
_COMMAND = re.compile(r"(?<=`)(c5c3-orders|kubectl)(?= (?!run|openbao))")
_TENANTS_COMMAND = re.compile(r"(?<=`)(c5c3-orders|kubectl)(?= (explain|list|resync|rotate|unpause)\b)")


@dataclass(frozen=True)
class Remedy:
    """What a reason means, and what to do.

    help        the next step, with placeholders. Empty for a reason of a True condition
    who         who can take that step: `tenant` or `platform`
    see         a page of docs/ that has more
    in_message  the condition's message has a more exact remedy, so `explain` does not print this one
    frozen      the plane does not consent to the order
    """

    meaning: str
    help: str = ""
    who: str = ""
    see: str = ""
    in_message: bool = False
    frozen: bool = False

    def for_order(self, ref: OrderRef, plane: str, message: str, *, is_tenant: bool = False) -> str:
        """Returns `help` with this order's names.

        plane      NAMESPACE/NAME, or empty if it is unknown
        message    the message of the condition
        is_tenant  the user's kubeconfig may select a target cluster, so the platform team's commands do not get it
        """
        place = qualified_namespace(ref.namespace, _registered_cluster(ref, message))
        values = {"order": ref.workflow_id, "namespace": ref.namespace, "place": place}
        if plane:
            values["plane"] = plane
            values["plane_namespace"] = plane.partition("/")[0]
        quoted = {name: shlex.quote(value) for name, value in values.items()}
        # Include --cluster, or the suggested command would act on the same namespace name on the management cluster.
        quoted["scope"] = shlex.join(["-n", ref.namespace, *(["--cluster", ref.cluster] if ref.cluster else [])])
        template = (_TENANTS_COMMAND if is_tenant else _COMMAND).sub(r"{\1}", self.help)
        text = template.format_map(PLACEHOLDERS | quoted | {"c5c3-orders": cli(), "kubectl": kubectl()})
        if self.see:
            text += f" See {FILES / 'docs' / self.see.partition('#')[0]}"
        return text


def _registered_cluster(ref: OrderRef, message: str) -> str:
    """Returns the name by which the platform team knows the order's cluster.

    If the kubeconfig points to a target cluster, `ref` has no cluster, and only the operator's message names it. A
    command without that name would grant access to the namespace of the same name on the management cluster.
    """
    if ref.cluster or ref.location in message:
        return ref.cluster
    named = re.search(r'on target cluster "([a-z0-9.-]+)"', message)
    return named[1] if named else ""


@dataclass(frozen=True)
class ReasonTable:
    """The remedies for the reasons of the named `conditions`. If that list is empty, they apply to every condition."""

    reasons: dict[str, Remedy]
    conditions: list[str]


@dataclass(frozen=True)
class Chapter:
    """The tables of reasons for the named `kinds` of order. If that list is empty, they apply to every kind."""

    tables: list[ReasonTable]
    kinds: list[str] = field(default_factory=list)


_DENIED_SECRET = Remedy(
    meaning="An admission policy denies a Secret in the order's namespace.",
    help=(
        "Add the labels or annotations that the policy requires, as the message describes. If the policy has other"
        " requirements, ask your platform team to exempt the Secret."
    ),
    who="tenant",
    see="how-to/consumers.md#labels-and-annotations",
)
_EARLIER_NAMESPACE = Remedy(
    meaning="An earlier namespace with the same name may have left the resources that this order would take over.",
    help=(
        "If they belong to your team, ask the platform team to hand them over. Otherwise, choose other names for the"
        " order and its resource."
    ),
    who="tenant",
    see="how-to/deletions.md#reuse-a-namespace-name",
    in_message=True,
)


def remedy(kind: str, condition: str, reason: str, message: str = "") -> Remedy | None:
    """Returns the entry that fits this kind and condition best. None if no kind has the reason."""
    if POLICY_ADVICE in message:
        return _DENIED_SECRET
    if EARLIER_NAMESPACE in message:
        return _EARLIER_NAMESPACE

    def misfit(entry: tuple[Chapter, ReasonTable]) -> tuple[bool, bool, bool, bool]:
        chapter, table = entry
        # Rank the entries instead of filtering them, so that an unlisted kind, such as a custom one, gets another
        # kind's entry.
        return kind not in chapter.kinds, condition not in table.conditions, bool(table.conditions), bool(chapter.kinds)

    entries = [(chapter, table) for chapter, table in _tables() if reason in table.reasons]
    if not entries:
        return None
    _, table = min(entries, key=misfit)
    return table.reasons[reason]


def _tables() -> Iterator[tuple[Chapter, ReasonTable]]:
    for chapter in chapters():
        for table in chapter.tables:
            yield chapter, table


@cache
def chapters() -> list[Chapter]:
    text = (resources.files("worker.cli.explain") / "remedies.yaml").read_text()
    # libyaml's parser is ten times as fast, but PyYAML may be built without it.
    content = yaml.load(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader))
    for chapter in content:
        for table in chapter["tables"]:
            table["reasons"] = {reason: Remedy(**fields) for reason, fields in table["reasons"].items()}
        chapter["tables"] = [ReasonTable(**table) for table in chapter["tables"]]
    return [Chapter(**chapter) for chapter in content]
