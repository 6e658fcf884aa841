"""Every admission rule on a real API server: refusals, their messages, and admitted values."""

from typing import Any

import pytest

from activities.api.planes.controlplane import NOT_REPORTED
from tests.api.admission.api import Answer, Api, Object, plural_path
from tests.support.admission.corpus import Case, all_cases, look

# Admission and defaulting run in full, nothing is stored.
DRY = {"dryRun": "All", "fieldValidation": "Ignore"}

ECHOES = ("some validation rules were not checked",)


def _check(case: Case, answer: Answer) -> None:
    if case.refused is None:
        assert answer.ok, f"refused: {answer.message}"
        for path, value in case.reads.items():
            assert look(answer.body, path) == value, path
        return
    assert answer.code == 422, f"answered {answer.code}: {answer.message or 'admitted'}"
    causes = answer.causes()
    assert any(f == case.field and case.refused in m for f, m in causes), causes
    # Rules that the invalid value kept from running are reported too. They are not separate violations.
    others = {f for f, m in causes if f != case.field and not any(echo in m for echo in ECHOES)}
    assert not others, f"more than one aspect: {causes}"
    if case.refused.startswith(("rotation.", "use hours")):
        assert len(causes) == 1, f"a duration is refused in one sentence: {causes}"


ROWS = {
    "keystoneservice": pytest.mark.row("V01", "V02", "V03", "V04", "V05"),
    "mariadbdatabase": pytest.mark.row("D01"),
    "keystoneuser": pytest.mark.row("U31"),
    "keystoneroleassignment": pytest.mark.row("R25"),
    "keystoneapplicationcredential": pytest.mark.row("AC30"),
    "keystonecatalogentry": pytest.mark.row("CE23"),
    "rabbitmqvhost": pytest.mark.row("Q29"),
    "credentialrotation": pytest.mark.row("CR21"),
}
ELSE = pytest.mark.row("P11")


@pytest.mark.parametrize("case", [pytest.param(c, id=c.id, marks=ROWS.get(c.corpus, ELSE)) for c in all_cases()])
def test_each_corpus_case_is_admitted_or_refused_with_the_expected_message(
    api: Api, namespace: str, case: Case
) -> None:
    path = plural_path(case.base["apiVersion"], case.plural, namespace)
    if case.wave == "create":
        _check(case, api.request("POST", path, case.after(case.base), **DRY))
        return
    stored = api.request("POST", path, case.before())
    assert stored.ok, f"the base is refused: {stored.message}"
    name = stored.body["metadata"]["name"]
    try:
        target = f"{path}/{name}" + ("/status" if case.wave == "status" else "")
        _check(case, api.request("PUT", target, case.after(stored.body), **DRY))
    finally:
        gone: Any = api.request("DELETE", f"{path}/{name}")
        assert gone.ok, gone.message


def test_plane_keeps_the_fields_that_its_crd_does_not_describe(api: Api, namespace: str) -> None:
    """Fields outside the subset must survive, because orders may run beside CobaltCore's planes."""
    unknown: Object = {"a": [1, {"b": None, "c": "x"}], "d": {"e": 1.5}}
    spec: Object = {
        "openStackRelease": "2025.2",
        "globalExtraConfig": {"DEFAULT": {"debug": "true"}},
        "infrastructure": {
            "database": {
                "clusterRef": {"name": "db", "extra": unknown},
                "tls": {"mode": "require", "extra": unknown},
                "extra": unknown,
            },
            "messaging": {"clusterRef": {"name": "bus", "extra": unknown}, "extra": unknown},
        },
        "services": {
            "keystone": {
                "image": {"repository": "ghcr.io/c5c3/keystone", "tag": "28.0.0"},
                "gateway": {"hostname": "k.example.com", "parentRef": {"name": "gw"}},
                "namespace": {"name": "keystone", "extra": unknown},
                "targetClusterRef": {"name": "edge-1", "extra": unknown},
                "dedicatedBackingServices": {"cache": unknown, "database": {"host": "a", "extra": unknown}},
            },
            "glance": {"backends": [unknown], "namespace": {"name": "glance"}},
            "nova": unknown,
            "octavia": unknown,
        },
        "korc": {
            "adminCredential": {"bootstrapResources": [{"kind": "Role", "name": "member"}], "extra": unknown},
            "extra": unknown,
        },
        "extra": unknown,
    }
    plane = {"apiVersion": "c5c3.io/v1alpha1", "kind": "ControlPlane", "metadata": {"name": "full"}, "spec": spec}
    made = api.request("POST", plural_path("c5c3.io/v1alpha1", "controlplanes", namespace), plane, **DRY)
    assert made.ok, made.message
    missing = [path for path in _leaves(spec, "spec") if look(made.body, path) != look(plane, path)]
    assert not missing


def test_new_plane_has_ready_unknown_until_a_status_patch_replaces_its_conditions(api: Api, namespace: str) -> None:
    """kstatus waits for `Ready` and `observedGeneration` if they exist, so a person's patch must leave neither."""
    path = plural_path("c5c3.io/v1alpha1", "controlplanes", namespace)
    spec = {"openStackRelease": "2025.2", "infrastructure": {"database": {"clusterRef": {"name": "db"}}}}
    plane = {"apiVersion": "c5c3.io/v1alpha1", "kind": "ControlPlane", "metadata": {"name": "fresh"}, "spec": spec}
    assert api.request("POST", path, plane).ok
    (ready,) = api.request("GET", f"{path}/fresh").body["status"]["conditions"]
    assert (ready["type"], ready["status"], ready["reason"]) == ("Ready", "Unknown", NOT_REPORTED)

    status = {"conditions": [{**ready, "type": "DBCredentialsReady", "status": "True", "reason": "SetByHand"}]}
    patched = api.request("PATCH", f"{path}/fresh/status", {"status": status}, content="application/merge-patch+json")
    assert patched.body["status"] == status
    assert api.request("DELETE", f"{path}/fresh").ok


def _leaves(value: Any, path: str) -> list[str]:
    if isinstance(value, dict):
        return [leaf for k, v in value.items() for leaf in _leaves(v, f"{path}.{k}")]
    if isinstance(value, list):
        return [leaf for i, v in enumerate(value) for leaf in _leaves(v, f"{path}.{i}")]
    return [path]
