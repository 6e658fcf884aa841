"""People's rights on real API servers, after Kubernetes' controller has aggregated deploy/rbac/people.yaml."""

import time

import pytest

from tests.api.admission.api import Api, Object
from tests.support.admission.definitions import definitions
from tests.support.admission.permissions import ORDERS, ROTATIONS, SERVICES, VERBS, allowed, path_of

READ = {"get", "list", "watch"}
NAMES = dict.fromkeys(each["metadata"]["name"] for each in definitions())
OURS = [name.removesuffix(".c5c3.io") for name in NAMES if name.endswith(".c5c3.io")]
GRANTED = {
    "view": dict.fromkeys((*ORDERS, SERVICES, ROTATIONS), READ),
    "edit": {plural: set(VERBS) for plural in ORDERS} | {SERVICES: READ, ROTATIONS: READ},
    "admin": {plural: set(VERBS) for plural in ORDERS} | {SERVICES: READ, ROTATIONS: READ},
    "c5c3-orders-services-view": {SERVICES: READ, ROTATIONS: READ},
    "c5c3-orders-services-edit": {SERVICES: set(VERBS), ROTATIONS: set(VERBS)},
}


def test_every_order_kind_is_covered_by_an_rbac_role_for_human_users() -> None:
    assert {plural for each in GRANTED.values() for plural in each} == set(OURS) - {"controlplanes"}


@pytest.mark.parametrize("cluster", ["management", "target"])
@pytest.mark.parametrize("role", GRANTED)
def test_rbac_role_for_human_users_grants_exactly_its_kinds_and_only_in_its_namespace(
    api: Api, target_api: Api, cluster: str, role: str
) -> None:
    server, person = api if cluster == "management" else target_api, f"person-{role}"

    def rights(subresource: str, namespace: str) -> dict[str, set[str]]:
        found = {plural: allowed(server, person, [], ("c5c3.io", plural, subresource, namespace)) for plural in OURS}
        return {plural: verbs for plural, verbs in found.items() if verbs}

    binding: Object = {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "RoleBinding",
        "metadata": {"name": person, "namespace": "team-a"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role},
        "subjects": [{"kind": "User", "name": person}],
    }
    bound = server.apply(path_of(binding), binding)
    assert bound.ok, bound.message
    try:
        deadline = time.monotonic() + 30
        while (granted := rights("", "team-a")) != GRANTED[role] and time.monotonic() < deadline:
            time.sleep(0.5)
        if not server.request("GET", f"/apis/rbac.authorization.k8s.io/v1/clusterroles/{role}").body["rules"]:
            pytest.skip("even Kubernetes' own rules are missing: controllers built from source do not aggregate roles")
        assert granted == GRANTED[role]
        assert rights("status", "team-a") == {}
        assert rights("", "team-b") == {}
    finally:
        server.request("DELETE", path_of(binding))
