"""The audit compares OpenBao's database connections with those that `openbao setup-database-tenant` writes."""

import base64
import shlex
from pathlib import Path

import pytest
from hvac.exceptions import Forbidden, VaultDown

from activities.api.kubernetes.kinds import MARIADB
from activities.api.planes.controlplane import ControlPlane
from activities.clients.errors import ClusterError
from activities.mariadb.database_engine import InvalidSetup, build_database_tenant
from deploy.openbao.__main__ import parse
from worker.cli.audit import connections

PRIMARY = "keystone-dbs"
PASSWORD = "s3cret"
VERIFIED = {"mode": "verify-full", "caBundleSecretRef": {"name": "ca"}}
REPLICATED = {"galera": {"enabled": True}, "replicas": 2}
OPTIONS = ["--address", "[fd00::1]:3306", "--server-address", "10.0.0.2:1", "--server-address", "10.0.0.3:1"]


def bundle(*certificates):
    return "".join(f"-----BEGIN CERTIFICATE-----\n{each}\n-----END CERTIFICATE-----\n" for each in certificates)


class Site:
    """The plane dbs/cp with its MariaDB `maria`. It also acts as the cluster and as OpenBao."""

    def __init__(self, tls=None, mariadb=None):
        self.database = {"clusterRef": {"name": "maria"}, "tls": tls or {}}
        self.keystone = {}
        self.mariadb = dict(mariadb or {})
        self.ca = bundle("OLD")
        self.stored = {}
        self.errors = {}

    @property
    def plane(self):
        spec = {"infrastructure": {"database": self.database}, "services": {"keystone": self.keystone}}
        return ControlPlane.model_validate({"metadata": {"namespace": "dbs", "name": "cp"}, "spec": spec})

    @property
    def ca_secret(self):
        return {"data": {"ca.crt": base64.b64encode(self.ca.encode()).decode()}}

    async def get(self, kind, namespace, name):
        if name in self.errors:
            raise self.errors[name]
        if kind == MARIADB:
            return None if self.mariadb is None else {"spec": self.mariadb}
        assert (namespace, name) == ("dbs", "ca")
        return self.ca_secret

    def read(self, path):
        name = path.removeprefix("database/mariadb/config/")
        if name in self.errors:
            raise self.errors[name]
        if name not in self.stored:
            return None
        details = dict(self.stored[name])
        return {"data": {"allowed_roles": details.pop("allowed_roles"), "connection_details": details}}

    def set_up(self, *words):
        login = ["--url=u", "--ca=c", "--cert=c", "--key=k", "--token-file=-", "--kubeconfig=k"]
        self._run(["setup-database-tenant", "dbs", "cp", *login, *words])
        return self

    def follow(self, note):
        """Runs the note's command, and returns its parsed options."""
        options = self._run(shlex.split(note.remedy.partition("| c5c3-orders openbao ")[2]))
        assert options.minimal
        return options

    def _run(self, words):
        options = parse(words)
        assert (options.namespace, options.plane) == ("dbs", "cp")
        tenant = build_database_tenant(
            self.plane, self.mariadb, self.ca_secret, options.address, options.server_address
        )
        self.stored |= tenant.connections(PASSWORD)
        return options

    async def audit(self, kubeconfig=None, context=None, namespace=None):
        access = connections.access_options(kubeconfig, context, namespace)
        result = await connections.audit_connections(self, self, [self.plane], access)
        assert (result.findings, result.errors) == ([], [])
        assert PASSWORD not in str(result)
        return result

    async def note(self, **access):
        result = await self.audit(**access)
        (note,) = result.notes
        assert (note.is_note, result.skipped) == (True, [])
        return note

    async def is_silent(self):
        result = await self.audit()
        return not (result.notes or result.skipped)


@pytest.mark.parametrize("tls", [{}, {"mode": "disabled"}, {"mode": "prefer"}, {"mode": "require"}, VERIFIED])
@pytest.mark.parametrize(
    ("mariadb", "options"),
    [
        ({}, []),
        ({"port": 3307}, ["--address", "maria.example"]),
        ({}, ["--address", "maria.dbs.svc.cluster.local:3306"]),
        (REPLICATED, []),
        (REPLICATED, OPTIONS),
        (REPLICATED, OPTIONS[:2]),
        (REPLICATED, OPTIONS[2:]),
    ],
)
async def test_current_setup_has_no_note(tls, mariadb, options):
    assert await Site(tls, mariadb).set_up(*options).is_silent()


async def test_administrators_additions_and_a_reordered_ca_bundle_have_no_note():
    site = Site(VERIFIED)
    site.ca = bundle("OLD", "NEW")
    stored = site.set_up().stored[PRIMARY]
    stored["connection_url"] += "&charset=utf8mb4"
    stored |= {"username": "openbao", "allowed_roles": ["*"], "max_idle_connections": "-1"}
    site.ca = bundle("NEW", "OLD").replace("\n", "\r\n")
    assert await site.is_silent()


async def test_connection_of_0_4_0_is_reported_and_the_command_keeps_every_address():
    site = Site(mariadb=REPLICATED).set_up(*OPTIONS)
    before = {name: dict(body) for name, body in site.stored.items()}
    site.stored[PRIMARY]["connection_url"] = "{{username}}:{{password}}@tcp([fd00::1]:3306)/"
    del site.stored[PRIMARY]["max_idle_connections"]
    note = await site.note()
    assert note.text == (
        "ControlPlane dbs/cp: in OpenBao, the connection keystone-dbs does not reject a read-only server, keeps idle"
        " sessions open, lacks the current timeouts, lacks tls=preferred"
    )
    assert note.remedy.startswith("With an administrator's token")
    site.follow(note)
    assert site.stored == before


@pytest.mark.parametrize("name", [PRIMARY, f"{PRIMARY}.1"])
@pytest.mark.parametrize(
    ("change", "reported"),
    [
        ({"tls_ca": ""}, "does not verify the MariaDB's certificate"),
        ({"tls_server_name": "other"}, "does not verify the server name maria-"),
        ({"allowed_roles": [PRIMARY]}, "does not allow the role order.dbs.*"),
        ({"max_idle_connections": 4}, "keeps idle sessions open"),
    ],
)
async def test_changed_field_of_any_connection_is_reported(name, change, reported):
    site = Site(VERIFIED, REPLICATED).set_up()
    site.stored[name] |= change
    note = await site.note()
    assert f"the connection {name} {reported}" in note.text
    options = site.follow(note)
    assert (options.address, options.server_address) == (None, ())
    assert await site.is_silent()


@pytest.mark.parametrize("parameter", ["&timeout=", "&readTimeout="])
async def test_each_timeout_is_compared(parameter):
    site = Site().set_up()
    site.stored[PRIMARY]["connection_url"] = site.stored[PRIMARY]["connection_url"].replace(parameter, f"{parameter}9")
    assert (await site.note()).text.endswith("lacks the current timeouts")


@pytest.mark.parametrize("renewed", [("NEW",), ("NEW", "OLD")])
async def test_renewed_ca_is_reported_for_every_connection(renewed):
    site = Site(VERIFIED, REPLICATED).set_up()
    site.ca = bundle(*renewed)
    note = await site.note()
    assert note.text.count("does not have the MariaDB's current CA") == 3
    site.follow(note)
    assert await site.is_silent()


@pytest.mark.parametrize(
    ("before", "after", "reported"),
    [
        (VERIFIED, {}, "the setup would disable verification"),
        ({}, {"mode": "require"}, "lacks tls=skip-verify"),
        ({}, {"mode": "disabled"}, "the ControlPlane disables TLS"),
    ],
)
async def test_changed_tls_mode_of_the_plane_is_reported(before, after, reported):
    site = Site(before).set_up()
    site.database["tls"] = after
    assert reported in (await site.note()).text


@pytest.mark.parametrize(
    ("given", "change", "current"),
    [
        ([], {"port": 3307}, "maria.dbs.svc:3307"),
        ([], REPLICATED, "maria-primary.dbs.svc:3306"),
        (["--address", "maria.dbs.svc.cluster.local:3306"], {"port": 3307}, "maria.dbs.svc.cluster.local:3307"),
    ],
)
async def test_previous_address_of_the_service_is_not_kept_as_an_option(given, change, current):
    site = Site().set_up(*given)
    site.mariadb |= change
    note = await site.note()
    assert f"instead of {current}" in note.text
    site.follow(note)
    assert f"@tcp({current})" in site.stored[PRIMARY]["connection_url"]
    assert await site.is_silent()


async def test_previous_port_of_a_pod_is_not_kept_as_an_option():
    site = Site(mariadb=REPLICATED).set_up()
    site.mariadb["port"] = 3307
    note = await site.note()
    assert "instead of maria-1.maria-internal.dbs.svc:3307" in note.text
    assert site.follow(note).server_address == ()


@pytest.mark.parametrize("options", [[], OPTIONS[:2]])
async def test_added_server_is_reported_and_gets_its_pods_name_like_the_others(options):
    site = Site(mariadb=REPLICATED).set_up(*options)
    site.mariadb["replicas"] = 3
    note = await site.note()
    assert note.text.endswith("in OpenBao, the connection keystone-dbs.2 is missing")
    assert site.follow(note).server_address == ()
    assert await site.is_silent()


@pytest.mark.parametrize(("missing", "addresses"), [(".1", "10.0.0.2:1 HOST:PORT"), (".0 .1", "HOST:PORT HOST:PORT")])
async def test_unknown_address_of_a_server_is_a_placeholder_that_the_setup_rejects(missing, addresses):
    site = Site(mariadb=REPLICATED).set_up(*OPTIONS)
    for suffix in missing.split():
        del site.stored[PRIMARY + suffix]
    note = await site.note()
    assert note.remedy.startswith("Replace each HOST:PORT")
    assert " ".join(f"--server-address {address}" for address in addresses.split()) in note.remedy
    with pytest.raises(InvalidSetup, match="is not HOST:PORT"):
        site.follow(note)


async def test_missing_connection_to_the_primary_is_reported_with_a_hint_at_its_address():
    note = await Site().note()
    assert note.text.endswith("the connection keystone-dbs is missing")
    assert note.remedy.startswith("Add --address if OpenBao cannot reach maria.dbs.svc:3306.")


@pytest.mark.parametrize("password", [PASSWORD, f"a@tcp({PASSWORD})/?tls={PASSWORD}"])
async def test_password_in_a_url_is_not_shown_and_the_advice_warns_that_root_replaces_the_user(password):
    site = Site()
    site.stored[PRIMARY] = {"connection_url": f"openbao:{password}@tcp(10.0.0.1:3306)/", "allowed_roles": ["*"]}
    note = await site.note()
    assert "replaces your SQL user with root" in note.remedy
    assert site.follow(note).address == "10.0.0.1:3306"


async def test_command_reaches_the_same_cluster_and_openbao_namespace_as_the_audit():
    site = Site()
    options = site.follow(await site.note(kubeconfig=Path("/my config"), context="it's $(mine)", namespace="cloud"))
    assert (options.kubeconfig, options.context, options.openbao_namespace) == ("/my config", "it's $(mine)", "cloud")


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"errors": {PRIMARY: Forbidden()}}, "the token is not allowed to read database/mariadb/config/keystone-dbs."),
        (
            {"errors": {f"{PRIMARY}.1": Forbidden()}},
            "the token is not allowed to read database/mariadb/config/keystone-dbs.1",
        ),
        ({"errors": {PRIMARY: VaultDown()}}, "cannot be read (VaultDown)"),
        ({"errors": {"maria": ClusterError("get mariadbs", 403, "Forbidden", "")}}, "get mariadbs: 403"),
        ({"mariadb": None}, "MariaDB dbs/maria does not exist"),
        ({"ca": ""}, "Secret dbs/ca has no key ca.crt"),
        ({"keystone": {"targetClusterRef": {"name": "edge-1"}}}, "is on the target cluster edge-1"),
        ({"stored": {PRIMARY: {"connection_url": f"root:{PASSWORD}@unix(/s)/", "allowed_roles": []}}}, "no TCP"),
    ],
)
async def test_unreadable_input_skips_the_plane_without_an_error(change, reason):
    site = Site(VERIFIED, REPLICATED)
    vars(site).update(change)
    result = await site.audit()
    (skipped,) = result.skipped
    assert skipped.startswith("ControlPlane dbs/cp: OpenBao's database connections were skipped")
    assert reason in skipped
    assert result.notes == []


async def test_plane_with_static_database_credentials_is_not_checked():
    site = Site()
    site.database["credentialsMode"] = "Static"
    assert await site.is_silent()
