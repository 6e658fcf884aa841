"""The definitions and admission policies under deploy/."""

from activities.clients.kube.cluster import Object
from deploy.local.parts.crds import load
from tests import ROOT

DEPLOY = ROOT / "deploy"


def definitions() -> list[Object]:
    """Every CustomResourceDefinition that this repository writes: installed, upstream's, and the local stack's."""
    files = sorted(
        [*DEPLOY.glob("crds/*.yaml"), *DEPLOY.glob("crds/upstream/*.yaml"), *DEPLOY.glob("local/crds/*.yaml")]
    )
    found = load(*files)
    return [one for one in found if one["kind"] == "CustomResourceDefinition"]


def policies() -> list[Object]:
    """The admission policies and their bindings, beside the definitions whose kinds they guard."""
    found = load(*sorted(DEPLOY.glob("crds/**/*.yaml")))
    return [one for one in found if one["kind"].startswith("ValidatingAdmissionPolicy")]
