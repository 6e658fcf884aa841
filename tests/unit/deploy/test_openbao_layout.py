"""OpenBao's desired configuration as data: names, grants and isolation. These tests need no server."""

import re
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl

import pytest

from activities.api.planes.openbao import tenant_store
from activities.mariadb.database_engine import DatabaseTenant, InvalidSetup
from deploy.openbao import layout
from deploy.openbao.__main__ import STEPS, main
from deploy.openbao.bootstrap import Connection, Reviewer
from deploy.openbao.kubernetes import Cluster, read_database_tenant

OWN = "{{identity.entity.aliases.auth_kubernetes_1.metadata.service_account_namespace}}"
TEXTS = layout.policy_texts("auth_kubernetes_1")


def grants(policy: str) -> dict[str, set[str]]:
    found = re.findall(r'path "([^"]+)" \{\s*capabilities = \[([^\]]*)\]', TEXTS[policy])
    return {path: set(re.findall(r'"(\w+)"', words)) for path, words in found}


def test_every_role_has_its_policy_and_every_policy_its_role() -> None:
    used = {role.policy for role in layout.roles()}
    assert used | {"ci-cd-provisioner", layout.BACKUP_DELETION} == set(TEXTS)


def test_no_policy_keeps_the_placeholder_for_the_auth_mounts_accessor() -> None:
    assert not any(layout.ACCESSOR in text for text in TEXTS.values())
    with pytest.raises(ValueError, match="setup-auth"):
        layout.policy_texts("")


def test_operators_policy_covers_only_roles_credentials_and_leases_of_orders() -> None:
    assert grants("c5c3-operator") == {
        "database/mariadb/roles/order.*": {"create", "read", "update", "delete"},
        "database/mariadb/creds/order.*": {"read"},
        "sys/leases/revoke-prefix/database/mariadb/creds/order.*": {"update", "sudo"},
    }


def test_a_namespace_reads_credentials_of_its_own_orders_only() -> None:
    # The dot before the glob: "open" must not read what was ordered in "openstack".
    assert grants("order-db-dynamic") == {f"database/mariadb/creds/order.{OWN}.*": {"read"}}


@pytest.mark.parametrize("service", ["keystone", "glance", "placement", "barbican"])
def test_policy_of_an_openstack_service_allows_reading_only_its_own_database_credentials(service: str) -> None:
    assert grants(f"{service}-db-dynamic") == {f"database/mariadb/creds/{service}-{OWN}": {"read"}}


def test_everything_a_tenant_may_touch_is_below_its_own_namespace() -> None:
    paths = grants("eso-tenant")
    assert all(f"/{OWN}/" in path for path in paths)
    assert not any("infrastructure" in path for path in paths)


def test_tenant_may_delete_an_account_backup_with_its_metadata() -> None:
    path = f"openstack/keystone/{OWN}/+/service-accounts/+"
    everything = {"create", "read", "update", "delete"}
    assert grants("eso-tenant")[f"kv-v2/data/{path}"] == everything
    assert grants("eso-tenant")[f"kv-v2/metadata/{path}"] == everything
    assert "delete" not in grants("eso-tenant")[f"kv-v2/metadata/openstack/keystone/{OWN}/+/admin/app-credential"]


def test_auth_roles_have_the_expected_names_service_accounts_and_ttls() -> None:
    roles = {role.name: role for role in layout.roles()}
    assert set(roles) == {
        "eso-management",
        "eso-tenant",
        "keystone-db",
        "glance-db",
        "placement-db",
        "barbican-db",
        "order-db",
        "c5c3-operator",
    }
    assert (roles["order-db"].account, roles["order-db"].namespace, roles["order-db"].ttl) == (
        "order-db-creds",
        "*",
        72 * layout.HOUR,
    )
    operator = roles["c5c3-operator"]
    assert (operator.account, operator.namespace, operator.max_ttl) == ("c5c3-operator", "c5c3-system", 900)


def test_operators_role_cannot_be_bound_to_all_namespaces() -> None:
    with pytest.raises(ValueError, match=r"\* is not allowed"):
        layout.roles(operator_namespace="*")


def test_database_connection_allows_the_roles_of_keystone_and_of_the_planes_orders() -> None:
    tenant = DatabaseTenant("openstack", "identity", "maria.identity.svc:3306", "key_stone")
    body = tenant.connection("s3cret")
    assert tenant.name == "keystone-identity"
    assert body["allowed_roles"] == ["keystone-identity", "order.openstack.*"]
    assert body["connection_url"].startswith("{{username}}:{{password}}@tcp(maria.identity.svc:3306)/?")
    assert "readTimeout=30s" in body["connection_url"]
    assert body["verify_connection"] is False


def plane_of(tls: dict[str, Any], *, replicated: bool = True) -> Cluster:
    """A cluster with one plane, its MariaDB, and the Secrets `root` and `ca`."""
    objects = {
        "controlplanes.c5c3.io": {"infrastructure": {"database": {"clusterRef": {"name": "maria"}, "tls": tls}}},
        "mariadbs.k8s.mariadb.com": {
            "rootPasswordSecretKeyRef": {"name": "root", "key": "password"},
            "replication": {"enabled": replicated},
            "replicas": 2,
            "port": 3307,
        },
    }

    class ByHand(Cluster):
        def get(self, resource: str, namespace: str, name: str) -> dict[str, Any]:
            secrets = {"root": {"password": "czNjcmV0"}, "ca": {"ca.crt": "UEVN"}, "empty": {}}
            content = {"data": secrets[name]} if resource == "secrets" else {"spec": objects[resource]}
            return {"metadata": {"namespace": namespace, "name": name}, **content}

    return ByHand("unused")


@pytest.mark.parametrize(
    ("tls", "query", "authority"),
    [
        ({}, "preferred", ""),
        ({"mode": "disabled", "caBundleSecretRef": {"name": "ca"}}, "", ""),
        ({"mode": "prefer"}, "preferred", ""),
        ({"mode": "require"}, "skip-verify", ""),
        ({"mode": "require", "caBundleSecretRef": {"name": "ca"}}, "", "PEM"),
        ({"mode": "verify-full", "caBundleSecretRef": {"name": "ca"}}, "", "PEM"),
    ],
)
def test_database_connection_uses_the_planes_tls_settings(tls: dict[str, Any], query: str, authority: str) -> None:
    made, password = read_database_tenant(plane_of(tls), "openstack", "cp", "127.0.0.1:3306")
    body = made.connection(password)
    for connection in (body, *made.server_connections(password).values()):
        assert parameters(connection).get("tls", "") == query
    assert (body["tls_ca"], body["tls_server_name"]) == (authority, "maria-primary.openstack.svc" if authority else "")


def parameters(connection):
    return dict(parse_qsl(connection["connection_url"].partition("?")[2]))


def test_connection_to_the_primary_keeps_no_session_and_refuses_a_read_only_server():
    made, password = read_database_tenant(plane_of({}), "openstack", "cp", None)
    body = made.connection(password)
    assert body["max_idle_connections"] == -1
    assert "@@read_only" in parameters(body)["autocommit"]


@pytest.mark.parametrize("addresses", [(), ("10.0.0.1:1", "[fd00::2]:2")])
def test_each_server_has_a_connection_for_orders_that_verifies_the_name_of_its_pod(addresses):
    cluster = plane_of({"mode": "verify-full", "caBundleSecretRef": {"name": "ca"}})
    made, password = read_database_tenant(cluster, "openstack", "cp", None, addresses)
    connections = made.server_connections(password)
    assert list(connections) == ["keystone-openstack.0", "keystone-openstack.1"]
    for number, body in enumerate(connections.values()):
        host = f"maria-{number}.maria-internal.openstack.svc"
        address = addresses[number] if addresses else f"{host}:3307"
        assert f"@tcp({address})/" in body["connection_url"]
        assert (body["tls_server_name"], body["allowed_roles"]) == (host, ["order.openstack.*"])
        assert "autocommit" not in parameters(body)


@pytest.mark.parametrize(
    ("replicated", "addresses", "error"),
    [
        (True, ["a:1"], "has 2 servers"),
        (True, ["a:1", "a:1"], "different addresses"),
        (True, ["a:1,b:1"], "repeat the option"),
        (True, ["a", "b"], "is not HOST:PORT"),
        (False, ["a:1"], "neither replication nor Galera"),
    ],
)
def test_server_addresses_that_do_not_fit_the_mariadb_are_refused(replicated, addresses, error):
    with pytest.raises(InvalidSetup, match=error):
        read_database_tenant(plane_of({}, replicated=replicated), "openstack", "cp", None, addresses)


def test_database_connection_uses_the_primarys_address() -> None:
    made, _ = read_database_tenant(plane_of({}), "openstack", "cp", None)
    assert made.address == "maria-primary.openstack.svc:3307"


@pytest.mark.parametrize(
    ("tls", "said"),
    [
        ({"mode": "verify-ca"}, "no caBundleSecretRef"),
        ({"mode": "require", "caBundleSecretRef": {"name": "empty"}}, "openstack/empty has no key ca.crt"),
    ],
)
def test_missing_database_ca_gives_a_one_line_error(tls: dict[str, Any], said: str) -> None:
    with pytest.raises(InvalidSetup, match=said):
        read_database_tenant(plane_of(tls), "openstack", "cp", None)


def test_underscore_in_a_grant_is_not_a_wildcard() -> None:
    statements = layout.keystone_role(DatabaseTenant("openstack", "openstack", "x:1", "key_stone"))[
        "creation_statements"
    ]
    assert statements[1] == "GRANT ALL PRIVILEGES ON `key\\_stone`.* TO '{{name}}'@'%';"


def test_explicit_token_reviewer_disables_openbaos_local_ca_and_jwt() -> None:
    assert Reviewer().body() == {"kubernetes_host": "https://kubernetes.default.svc"}
    assert Reviewer("https://there", "CA", "JWT").body()["disable_local_ca_jwt"] is True


def test_repr_of_a_connection_hides_the_token() -> None:
    assert "hvs." not in repr(Connection("https://bao", "ca", ("crt", "key"), "hvs.secret"))


def test_the_command_line_takes_no_token() -> None:
    options = [option.name for option in STEPS.commands["all"].params]
    assert "token" not in options
    assert {"url", "ca", "cert", "key", "token_file"} <= set(options)


def test_missing_token_file_exits_with_an_error_that_names_it(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    argv = ["x", "setup-policies", "--url=https://b", "--ca=/no", "--cert=/no", "--key=/no", "--token-file=/no/token"]
    monkeypatch.setattr("sys.argv", argv)
    assert main() == 1
    assert "/no/token" in capsys.readouterr().err


@pytest.mark.parametrize(("length", "long"), [(38, True), (39, False), (63, False)])
def test_common_name_of_a_tenants_certificate_fits_64_characters(length: int, long: bool) -> None:
    namespace = "n" * length
    (certificate,) = [each for each in tenant_store(namespace, "https://b") if each["kind"] == "Certificate"]
    name = certificate["spec"]["commonName"]
    assert name == f"eso-tenant-client-tls{f'.{namespace}.svc' if long else ''}"
    assert len(name) <= 64


def test_a_tenants_store_names_openbaos_namespace_only_if_there_is_one() -> None:
    plain, nested = (tenant_store("team-a", "https://b", each)[-1] for each in (None, "cloud"))
    assert "namespace" not in plain["spec"]["provider"]["vault"]
    assert nested["spec"]["provider"]["vault"]["namespace"] == "cloud"


@pytest.mark.parametrize("context", [[], ["--context=management"]])
def test_kubectl_gets_a_context_only_if_one_is_given(context: list[str], tmp_path: Path) -> None:
    kubectl = tmp_path / "kubectl"
    kubectl.write_text('#!/bin/sh\necho "$@" > "$0.arguments"\n')
    kubectl.chmod(0o755)
    options = ["--url=https://bao.example", "--kubeconfig=unread", f"--kubectl={kubectl}", *context]
    assert main(["setup-eso-tenant", "team", *options]) == 0
    arguments = (tmp_path / "kubectl.arguments").read_text().split()
    assert [each for each in arguments if each.startswith("--context")] == context
