"""Both charts install the roles for people with the labels that aggregate them."""

from pathlib import Path

import pytest

from deploy.local.parts.crds import load
from tests.support.deploy.helm import ACCESS, DEPLOY, NEEDED, PRODUCT, Helm, Object, named


@pytest.mark.parametrize(
    ("chart", "values"), [(PRODUCT, NEEDED), (ACCESS, {"assignedNamespaces": ["team-a"]})], ids=["product", "access"]
)
def test_charts_render_the_rbac_roles_for_human_users_unchanged_unless_they_are_disabled(
    helm: Helm, chart: Path, values: Object
) -> None:
    roles = named(load(DEPLOY / "rbac" / "people.yaml"))
    rendered = named(helm.render(chart, values))
    for key, role in roles.items():
        labels = rendered[key]["metadata"]["labels"]
        assert {k: v for k, v in labels.items() if "aggregate-to" in k} == role["metadata"].get("labels", {})
        assert rendered[key]["rules"] == role["rules"]
    without = named(helm.render(chart, {**values, "peopleRoles": {"create": False}}))
    assert rendered.keys() - without.keys() == roles.keys()
    # An upgrade with --reuse-values may lack the value.
    assert named(helm.render(chart, {**values, "peopleRoles": None})).keys() == rendered.keys()
