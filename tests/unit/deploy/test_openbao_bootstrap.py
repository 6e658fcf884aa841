"""The bootstrap against a real OpenBao of its own: no cluster is needed, only that the server is there."""

import asyncio
import os
import subprocess
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import hvac
import pytest
import requests

from activities.kinds.mariadbdatabase import sql
from activities.mariadb.database_engine import DatabaseTenant
from deploy.local.part import Stack
from deploy.local.parts import openbao as part
from deploy.local.ports import is_free
from deploy.openbao.__main__ import main, parse, run
from deploy.openbao.bootstrap import Bootstrap, BootstrapError, Connection, Reviewer
from deploy.openbao.layout import keystone_role
from tests import ROOT
from tests.support.deploy.openbao import DATABASE_ROLES, MINIMAL, POLICIES, ROLES, contents
from tests.support.deploy.tokens import JWT
from tests.support.pages import commands_under


@pytest.fixture(scope="module")
def stack(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    folder = tmp_path_factory.mktemp("openbao")
    free = [port for port in range(32100, 32200) if is_free(port)]
    made = Stack("test", folder, folder, {"openbao": free[0], "openbao-cluster": free[1]})
    asyncio.run(part.OpenBao().prepare(made))
    process = part.OpenBao().process(made)
    assert process is not None
    with (folder / "log").open("wb") as log:
        server = subprocess.Popen(process.argv, stdout=log, stderr=log)
    try:
        asyncio.run(_up(made))
        yield made
    finally:
        server.kill()
        server.wait()


async def _up(stack: Stack) -> None:
    for _ in range(200):
        if await part.OpenBao().ready(stack):
            break
        await asyncio.sleep(0.1)
    await part.initialise(stack)
    await part.unseal(stack)


@pytest.fixture
def connection(stack: Stack) -> Connection:
    return part.connection(stack)


def everything(connection: Connection, **options: Any) -> None:
    steps = Bootstrap(connection, **{"minimal": False, **options})
    steps.secret_engines()
    steps.auth(
        Reviewer("https://127.0.0.1:1", Path(connection.verify).read_text(), JWT), "c5c3-operator", "c5c3-system"
    )
    steps.policies()


def state(client: hvac.Client) -> dict[str, Any]:
    paths = [f"auth/kubernetes/management/role/{name}" for name in ("order-db", "eso-tenant", "c5c3-operator")]
    paths += ["sys/mounts", "sys/auth", "sys/policies/acl/eso-tenant", "sys/policies/acl/c5c3-operator"]
    moving = {"modified", "version"}  # policy fields that change with each write
    return {
        path: {name: value for name, value in client.read(path)["data"].items() if name not in moving} for path in paths
    }


def test_second_bootstrap_changes_nothing(connection: Connection) -> None:
    everything(connection)
    first = state(connection.client())
    everything(connection)
    assert state(connection.client()) == first
    assert first["sys/mounts"]["kv-v2/"]["options"] == {"version": "2"}
    assert first["sys/mounts"]["pki/"]["config"]["max_lease_ttl"] == 87600 * 3600
    assert {f"kubernetes/{name}/" for name in ("management", "control-plane", "hypervisor", "storage")} <= set(
        first["sys/auth"]
    )


def test_policies_and_roles_changed_by_others_are_kept_unless_overwrite_is_set(connection: Connection) -> None:
    """CobaltCore's OpenBao serves more than us, and its operator's role may be bound elsewhere."""
    everything(connection)
    client = connection.client()
    role = "auth/kubernetes/management/role/c5c3-operator"
    theirs = 'path "openstack/nova/*" { capabilities = ["read"] }'
    bound = {**client.read(role)["data"], "bound_service_account_namespaces": ["operators"]}
    client.write_data(role, data=bound)
    for policy in ("eso-tenant", "c5c3-operator"):
        client.write_data(f"sys/policies/acl/{policy}", data={"policy": theirs})
    everything(connection)
    assert client.read(role)["data"]["bound_service_account_namespaces"] == ["operators"]
    assert client.read("sys/policies/acl/eso-tenant")["data"]["policy"] == theirs
    assert client.read("sys/policies/acl/c5c3-operator")["data"]["policy"] != theirs, "nobody else uses it"
    everything(connection, overwrite=True)
    assert client.read(role)["data"]["bound_service_account_namespaces"] == ["c5c3-system"]
    assert client.read("sys/policies/acl/eso-tenant")["data"]["policy"] != theirs


def test_changing_the_operators_service_account_leaves_other_logins_unchanged(connection: Connection) -> None:
    """OpenBao does not run in the cluster here: it has an authority and a reviewer's token that were given to it."""
    everything(connection)
    client, mount = connection.client(), "auth/kubernetes/management"
    before = client.read(f"{mount}/config")["data"]
    assert before["kubernetes_ca_cert"]
    assert before["token_reviewer_jwt_set"]
    Bootstrap(connection, overwrite=True).auth(Reviewer(), "orders", "orders")
    assert client.read(f"{mount}/config")["data"] == before
    tenants = client.read(f"{mount}/role/eso-tenant")["data"]
    Bootstrap(connection).operator("other", "elsewhere")
    role = client.read(f"{mount}/role/c5c3-operator")["data"]
    assert (role["bound_service_account_names"], role["bound_service_account_namespaces"]) == (["other"], ["elsewhere"])
    assert client.read(f"{mount}/role/eso-tenant")["data"] == tenants
    with pytest.raises(BootstrapError, match="--reviewer-token-file"):
        Bootstrap(connection, overwrite=True).auth(Reviewer("https://other"), "orders", "orders")
    assert client.read(f"{mount}/config")["data"] == before
    everything(connection, overwrite=True)


def test_changed_token_reviewer_settings_are_written_by_the_next_bootstrap(connection: Connection) -> None:
    everything(connection)
    ca = Path(connection.verify).read_text()
    Bootstrap(connection).auth(Reviewer("https://127.0.0.1:2", ca, JWT), "c5c3-operator", "c5c3-system")
    config = connection.client().read("auth/kubernetes/management/config")["data"]
    assert config["kubernetes_host"] == "https://127.0.0.1:2"
    everything(connection)


def test_policies_contain_the_accessor_of_the_live_auth_mount(connection: Connection) -> None:
    everything(connection)
    client = connection.client()
    accessor = client.read("sys/auth")["data"]["kubernetes/management/"]["accessor"]
    assert accessor in client.read("sys/policies/acl/order-db-dynamic")["data"]["policy"]


def test_operators_policy_grants_exactly_the_needed_capabilities(connection: Connection) -> None:
    everything(connection)
    client = connection.client()
    token = client.auth.token.create(policies=["c5c3-operator"], ttl="5m")["auth"]["client_token"]
    wanted = {
        "database/mariadb/roles/order.openstack.reports-12345678-database": ["create", "delete", "read", "update"],
        "sys/leases/revoke-prefix/database/mariadb/creds/order.openstack.reports-12345678-database": ["sudo", "update"],
        "database/mariadb/config/keystone-openstack": ["deny"],
        "database/mariadb/creds/order.openstack.reports-12345678-database": ["read"],
        "database/mariadb/creds/keystone-openstack": ["deny"],
        "database/mariadb/roles/keystone-openstack": ["deny"],
    }
    seen = client.write_data("sys/capabilities", data={"token": token, "paths": list(wanted)})["data"]
    assert {path: sorted(seen[path]) for path in wanted} == wanted


def test_operator_can_write_roles_only_for_the_connections_of_planes(connection: Connection) -> None:
    everything(connection)
    client = connection.client()
    client.token = client.auth.token.create(policies=["c5c3-operator"], ttl="5m")["auth"]["client_token"]
    path = "database/mariadb/roles/order.openstack.reports-12345678-database"
    client.write_data(path, data=sql.role("reports", "openstack"))
    assert client.read(path)["data"]["db_name"] == "keystone-openstack"
    for other in ("billing", "glance-openstack", ""):
        with pytest.raises(hvac.exceptions.Forbidden):
            client.write_data(path, data={**sql.role("reports", "openstack"), "db_name": other})
    client.delete(path)


def test_repeated_bootstrap_updates_a_tenants_database_connection_and_keeps_its_role(connection: Connection) -> None:
    everything(connection)
    steps = Bootstrap(connection)
    for address in ("127.0.0.1:1", "127.0.0.1:2"):
        steps.database_tenant(DatabaseTenant("openstack", "openstack", address), "s3cret")
    client = connection.client()
    config = client.read("database/mariadb/config/keystone-openstack")["data"]
    assert config["allowed_roles"] == ["keystone-openstack", "order.openstack.*"]
    assert config["connection_details"]["connection_url"].startswith("{{username}}:{{password}}@tcp(127.0.0.1:2)/?")
    assert "s3cret" not in str(config)
    role = client.read("database/mariadb/roles/keystone-openstack")["data"]
    assert (role["default_ttl"], role["max_ttl"]) == (48 * 3600, 72 * 3600)


def test_mount_of_another_type_is_refused(connection: Connection) -> None:
    everything(connection)
    client = connection.client()
    client.sys.disable_secrets_engine("barbican")
    client.sys.enable_secrets_engine("transit", path="barbican")
    try:
        with pytest.raises(BootstrapError, match="barbican is mounted as transit, expected kv"):
            Bootstrap(connection).secret_engines()
    finally:
        client.sys.disable_secrets_engine("barbican")


def test_client_without_a_certificate_is_refused(connection: Connection) -> None:
    with pytest.raises(requests.exceptions.ConnectionError):
        requests.get(f"{connection.url}/v1/sys/health", verify=connection.verify, timeout=5)


def test_wrong_token_gives_a_one_line_error_without_the_token(connection: Connection) -> None:
    wrong = Connection(connection.url, connection.verify, connection.cert, "s.wrongtoken")
    with pytest.raises(
        BootstrapError, match=r"OpenBao rejected the request for sys/mounts: .*permission denied"
    ) as caught:
        Bootstrap(wrong).secret_engines()
    assert "s.wrongtoken" not in str(caught.value)


def test_certificate_is_verified_for_the_server_name_instead_of_the_address(connection: Connection) -> None:
    Bootstrap(replace(connection, server_name=part.SERVICE_NAME)).secret_engines()
    with pytest.raises(BootstrapError, match="CERTIFICATE_VERIFY_FAILED"):
        Bootstrap(replace(connection, server_name="other.example.com")).secret_engines()


def test_port_forward_rejects_a_url_that_names_no_service(empty: Connection, tmp_path: Path) -> None:
    (token := tmp_path / "token").write_text(empty.token)
    with pytest.raises(BootstrapError, match="--url must have the form"):
        command(empty, token, "all", "--port-forward", "--kubectl=false")


def test_client_certificate_is_required_from_files_or_a_secret(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit, match="2"):
        main(["all", "--url=https://b", "--token-file=-", "--ca=ca.crt"])
    assert "without --tls-secret: --cert, --key" in capsys.readouterr().err


def test_token_in_place_of_its_file_is_not_printed(capsys: pytest.CaptureFixture[str]) -> None:
    command = ["all", "--url=https://b", "--ca=c", "--cert=c", "--key=k"]
    assert main([*command, "--token-file", "secret" * 200]) == 1
    for option in ("--token s.secret", "--token=s.secret"):
        with pytest.raises(SystemExit, match="2"):
            main([*command, *option.split()])
    error = capsys.readouterr().err
    assert "--token-file does not exist" in error
    assert "secret" not in error


def test_unreachable_server_gives_a_one_line_error(connection: Connection, tmp_path: Path) -> None:
    nowhere = Connection("https://127.0.0.1:1", connection.verify, connection.cert, "x")
    with pytest.raises(BootstrapError, match="request for sys/mounts failed"):
        Bootstrap(nowhere, minimal=True).secret_engines()


@pytest.fixture
def empty(connection: Connection, tmp_path: Path) -> Connection:
    """A connection to a new namespace of the server."""
    connection.client().write_data(f"sys/namespaces/{tmp_path.name}")
    return replace(connection, namespace=tmp_path.name)


def command(to: Connection, token: Path, *words: str) -> None:
    files = [f"--ca={to.verify}", f"--cert={to.cert[0]}", f"--key={to.cert[1]}", f"--token-file={token}"]
    run(parse([*words, f"--url={to.url}", f"--namespace={to.namespace}", *files]))


def test_command_bootstraps_an_empty_openbao_namespace_and_prints_each_object(
    empty: Connection, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (token := tmp_path / "token").write_text(f"{empty.token}\r\n", "utf-8-sig")
    (jwt := tmp_path / "jwt").write_text(JWT)
    reviewer = [f"--kubernetes-host={empty.url}", f"--kubernetes-ca={empty.verify}", f"--reviewer-token-file={jwt}"]
    paths = ("sys/mounts/kv-v2", "auth/kubernetes/management/role/order-db", "sys/policies/acl/eso-tenant")
    for verb in ("wrote", "kept "):
        command(empty, token, "all", *reviewer)
        assert {f"{verb} {path}" for path in paths} <= set(capsys.readouterr().out.splitlines())
    assert "kv-v2/" in empty.client().read("sys/mounts")["data"]


def test_multiline_token_file_is_refused_without_quoting_it(empty: Connection, tmp_path: Path) -> None:
    (token := tmp_path / "token").write_text(f"{empty.token}\nsecond line\n")
    with pytest.raises(BootstrapError, match="has more than one line") as caught:
        command(empty, token, "setup-policies")
    assert empty.token not in str(caught.value)


@pytest.mark.skipif(Path("/var/run/secrets/kubernetes.io").exists(), reason="this OpenBao runs in a pod")
def test_outside_a_cluster_the_error_names_the_options(empty: Connection) -> None:
    with pytest.raises(BootstrapError, match="--kubernetes-host, --kubernetes-ca and --reviewer-token-file"):
        Bootstrap(empty).auth(Reviewer(empty.url), "c5c3-operator", "c5c3-system")


def test_kv_version_1_mount_is_refused(empty: Connection) -> None:
    empty.client().sys.enable_secrets_engine("kv", path="kv-v2")
    with pytest.raises(BootstrapError, match="kv-v2 is mounted as kv version 1"):
        Bootstrap(empty).secret_engines()


def test_bootstrap_keeps_custom_pki_and_database_settings_unless_overwrite_is_set(empty: Connection) -> None:
    steps, client, tenant = Bootstrap(empty, minimal=False), empty.client(), TENANT
    role, config = (f"database/mariadb/{part}/keystone-openstack" for part in ("roles", "config"))
    steps.secret_engines()
    client.write_data("sys/mounts/pki/tune", data={"max_lease_ttl": "8760h"})
    client.write_data(config, data={**tenant.connection("s3cret"), "allowed_roles": ["backup"]})
    client.write_data(role, data={**keystone_role(tenant), "default_ttl": 600})
    steps.secret_engines()
    steps.database_tenant(tenant, "s3cret")
    assert client.read("sys/mounts/pki/tune")["data"]["max_lease_ttl"] == 8760 * 3600
    assert client.read(config)["data"]["allowed_roles"] == ["backup", "keystone-openstack", "order.openstack.*"]
    assert client.read(role)["data"]["default_ttl"] == 600
    Bootstrap(empty, minimal=False, overwrite=True).database_tenant(tenant, "s3cret")
    assert client.read(role)["data"]["default_ttl"] == 48 * 3600


# -- the minimal layout ------------------------------------------------------------------------------------------------

TENANT = DatabaseTenant("openstack", "openstack", "127.0.0.1:1")
KEYSTONE_ROLE = f"{DATABASE_ROLES}/keystone-openstack"
SERVICES = ("keystone", "glance", "placement", "barbican")
EXTRA_MOUNTS = {
    *(f"sys/mounts/{name}" for name in ("pki", "barbican")),
    *(f"sys/auth/{name}" for name in ("approle", "kubernetes/control-plane", "kubernetes/hypervisor")),
    "sys/auth/kubernetes/storage",
}
EXTRA_ROLES = {f"{ROLES}/eso-management", *(f"{ROLES}/{name}-db" for name in SERVICES)}
EXTRA_POLICIES = {
    *(f"{POLICIES}/{name}" for name in ("eso-management", "ci-cd-provisioner")),
    *(f"{POLICIES}/{name}-db-dynamic" for name in SERVICES),
}
FULL = MINIMAL | EXTRA_MOUNTS | EXTRA_ROLES | EXTRA_POLICIES | {KEYSTONE_ROLE}


@pytest.fixture
def cli(empty: Connection, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Any:
    """Runs steps of the command, by default all that write to OpenBao, and returns their standard error."""
    monkeypatch.setattr("deploy.openbao.__main__.read_database_tenant", lambda *_: (TENANT, "s3cret"))
    (jwt := tmp_path / "jwt").write_text(JWT)
    reviewer = [f"--kubernetes-host={empty.url}", f"--kubernetes-ca={empty.verify}", f"--reviewer-token-file={jwt}"]
    arguments = {"all": reviewer, "setup-auth": reviewer, "setup-database-tenant": ["openstack", "cp"]}

    def run_steps(*options: str, steps: str = "all setup-database-tenant", token: str = empty.token) -> str:
        (tmp_path / "token").write_text(token)
        for step in steps.split():
            command(empty, tmp_path / "token", step, *arguments.get(step, ()), *options)
        return capsys.readouterr().err

    return run_steps


EACH_STEP = "setup-secret-engines setup-auth setup-policies setup-operator setup-database-tenant"


def mount_as_a_site_would(connection: Connection) -> None:
    client = connection.client()
    client.write_data("sys/mounts/kv-v2", data={"type": "kv", "options": {"version": "2"}})
    client.write_data("sys/mounts/database/mariadb", data={"type": "database"})
    client.write_data("sys/auth/kubernetes/management", data={"type": "kubernetes"})


@pytest.mark.parametrize("options", [(), ("--minimal",)])
@pytest.mark.parametrize("has_mounts", [False, True])
def test_setup_creates_only_what_is_used_and_later_runs_add_nothing(empty, cli, has_mounts, options) -> None:
    if has_mounts:
        mount_as_a_site_would(empty)
    assert cli(*options, steps=EACH_STEP) == ""
    assert contents(empty) == MINIMAL
    assert empty.client().read("database/mariadb/config/keystone-openstack")
    assert cli(steps=EACH_STEP) == cli("--overwrite") == ""
    assert contents(empty) == MINIMAL


def test_cobaltcore_option_completes_a_minimal_layout(empty, cli) -> None:
    cli()
    cli("--cobaltcore")
    assert contents(empty) == FULL


@pytest.mark.parametrize(("steps", "has_mounts"), [("all setup-database-tenant", True), (EACH_STEP, False)])
def test_cobaltcore_option_creates_and_names_the_additional_access(empty, cli, steps, has_mounts) -> None:
    if has_mounts:
        mount_as_a_site_would(empty)
    warning = cli("--cobaltcore", steps=steps)
    assert contents(empty) == FULL
    assert [path for path in FULL - MINIMAL if path.rpartition("/")[2] not in warning] == []
    assert "kv-v2/infrastructure/*" in warning


def test_other_mounts_at_unused_paths_stop_only_the_setup_for_cobaltcore(empty, cli) -> None:
    client = empty.client()
    client.sys.enable_secrets_engine("transit", path="pki")
    client.sys.enable_secrets_engine("kv", path="barbican")
    client.sys.enable_auth_method("userpass", path="approle")
    theirs = contents(empty)
    with pytest.raises(BootstrapError, match=r"pki is mounted as transit.*pass --minimal"):
        cli("--cobaltcore")
    cli("--minimal")
    cli()
    assert contents(empty) == MINIMAL | theirs


def test_rerun_stays_minimal_wherever_the_first_run_was_interrupted(empty) -> None:
    decisions = {}

    def decide_as_a_rerun(line: str) -> None:
        decisions[line] = Bootstrap(empty)._is_minimal()

    everything(empty, minimal=None, report=decide_as_a_rerun)
    assert len(decisions) >= len(MINIMAL)
    assert [line for line, is_minimal in decisions.items() if not is_minimal] == []


@pytest.mark.parametrize("first_write", ["sys/auth/kubernetes/management", f"{ROLES}/order-db"])
def test_minimal_run_on_existing_mounts_is_recognized_from_its_first_object(empty, cli, first_write) -> None:
    def interrupt(line: str) -> None:
        if line.startswith("wrote") and not line.endswith(("/tune", "/config")):
            assert line == f"wrote {first_write}"
            raise InterruptedError

    mount_as_a_site_would(empty)
    empty.client().delete(first_write)
    with pytest.raises(InterruptedError):
        everything(empty, minimal=True, report=interrupt)
    cli()
    assert contents(empty) == MINIMAL


def test_full_layout_is_kept_by_a_minimal_run_and_repaired_by_a_run_without_the_option(empty, cli) -> None:
    cli("--cobaltcore")
    cli("--minimal", "--overwrite")
    client = empty.client()
    assert contents(empty) == FULL
    assert "keystone-openstack" in client.read("database/mariadb/config/keystone-openstack")["data"]["allowed_roles"]
    for path in (KEYSTONE_ROLE, "sys/mounts/pki", "sys/auth/kubernetes/management"):
        client.delete(path)
    cli()
    assert contents(empty) == FULL


def test_role_of_another_installer_is_not_taken_for_cobaltcores_layout(empty, cli) -> None:
    mount_as_a_site_would(empty)
    for role in ("eso-management", "eso-tenant", "order-db", "c5c3-operator"):
        bound = {"bound_service_account_names": role, "bound_service_account_namespaces": "a"}
        empty.client().write_data(f"{ROLES}/{role}", data=bound)
    cli()
    assert contents(empty) == MINIMAL | {f"{ROLES}/eso-management"}
    cli("--cobaltcore")
    assert contents(empty) == FULL


def test_extras_that_were_removed_as_the_manual_describes_are_not_created_again(stack, empty, cli) -> None:
    cli("--cobaltcore")
    (script,) = commands_under(ROOT / "docs" / "how-to" / "openbao.md", "Remove unused access")
    variables = part.OpenBao().exports(stack) | {"BAO_TOKEN": empty.token, "BAO_NAMESPACE": empty.namespace}
    variables["PATH"] = f"{part.program().parent}{os.pathsep}{os.defpath}"
    subprocess.run(["bash", "-ec", script], env=variables, check=True, capture_output=True)
    assert contents(empty) == MINIMAL | EXTRA_MOUNTS | {KEYSTONE_ROLE}
    for path in (*EXTRA_MOUNTS, KEYSTONE_ROLE):
        empty.client().delete(path)
    cli()
    assert contents(empty) == MINIMAL


@pytest.mark.parametrize(
    "removed",
    [
        [f"{ROLES}/glance-db", f"{ROLES}/order-db"],
        [f"{ROLES}/eso-management", f"{ROLES}/c5c3-operator"],
        [f"{POLICIES}/ci-cd-provisioner"],
    ],
)
def test_after_a_partial_removal_only_the_products_own_objects_are_restored(empty, cli, removed) -> None:
    cli("--cobaltcore")
    for path in (*removed, KEYSTONE_ROLE):
        empty.client().delete(path)
    cli()
    assert contents(empty) == (FULL - {*removed, KEYSTONE_ROLE}) | MINIMAL


def test_token_that_cannot_read_the_layout_writes_the_connections_and_adds_no_access(empty, cli) -> None:
    cli("--minimal", steps="all")
    client = empty.client()
    policy = 'path "database/mariadb/*" { capabilities = ["create", "read", "update"] }'
    client.write_data(f"{POLICIES}/dba", data={"policy": policy})
    token = client.auth.token.create(policies=["dba"], ttl="5m")["auth"]["client_token"]
    assert "the token is not allowed to list" in cli(steps="setup-database-tenant", token=token)
    assert client.read("database/mariadb/config/keystone-openstack")
    assert contents(empty) == MINIMAL | {f"{POLICIES}/dba"}
