"""Formatting of lists, children's messages, reconciliations and remedies. These tests need no stack."""

import base64
import importlib
import io
import json
import re
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner
from rich.console import Console

from activities.api.children.naming import order_from_labels, ownership_labels
from activities.api.kubernetes.kinds import EXTERNAL_SECRET, KEYSTONE_PROJECT, KORC_PROJECT, LEASE, SECRET
from activities.api.orders.identity import OrderRef
from activities.api.orders.rotation import credential_of
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Object
from activities.clients.kube.clusters import BadKubeconfig
from tests.support.order_summaries import order, raw
from tests.support.registry import REGISTRY
from worker.cli.__main__ import main
from worker.cli.cluster import kubeconfig, orders
from worker.cli.cluster.clients import CliClients, settings
from worker.cli.doctor import doctor
from worker.cli.doctor.check import Diagnosis, fail, ok, skip, warn
from worker.cli.doctor.permissions import Permission, needed_on_management, needed_on_target
from worker.cli.explain import printing, remedies, report
from worker.cli.explain.children import explained_child
from worker.cli.listing import listing

NOW = datetime(2026, 1, 1, 12, tzinfo=UTC)
REMEDIES = [row for chapter in remedies.chapters() for table in chapter.tables for row in table.reasons.values()]
UNTRUE = ("ERROR", "FAILED", "COLLISION", "WAITING", "PROBING", "REFUSED", "NOT", "UNAVAILABLE", "RETRY", "REFERENCED")


PROVISIONED = ("ProjectReady", "True", "ProjectProvisioned", "it is there")


def test_list_row_shows_the_reason_that_keeps_an_order_from_being_ready() -> None:
    ready = order(PROVISIONED, ("Ready", "True", "AllReady", "Everything."))
    assert (ready.ready, ready.reason, ready.control_plane) == (True, "AllReady", "team-a/cp")
    waits = order(("ProjectReady", "False", "WaitingForProject", "soon"),
                  ("Ready", "False", "NotAllReady", "ProjectReady is not True."))  # fmt: skip
    assert (waits.ready, waits.reason, waits.message) == (False, "WaitingForProject", "soon")
    paused = order(("ProjectReady", "False", "WaitingForProject", "soon"), ("Ready", "False", "NotAllReady", "Paused."))
    assert paused.message == "Paused. soon"
    noted = order(PROVISIONED, ("Ready", "False", "NotAllReady", "the API server is away"))
    assert (noted.reason, noted.message) == ("NotAllReady", "the API server is away")
    going = order(PROVISIONED, ("Ready", "False", "NotAllReady", "Deletion waits for X"), deleting=True)
    assert (going.reason, going.message, going.finalized) == ("Deleting", "Deletion waits for X", True)
    assert not order(PROVISIONED, ("Ready", "True", "AllReady", "Everything."), deleting=True).ready
    assert order(("ProjectReady", "False", "Waiting", ""), ("Ready", "False", "Paused", "")).reason == "Paused"
    unseen = order()
    assert (unseen.ready, unseen.reason) == (False, "-")
    assert "the operator is not running" in unseen.message


@pytest.mark.parametrize(
    ("seconds", "text"), [(0, "0s"), (119, "119s"), (120, "2m"), (7199, "119m"), (7200, "2h"), (172800, "2d")]
)
def test_age_is_formatted_like_kubectl(seconds: int, text: str) -> None:
    assert orders.age(NOW - timedelta(seconds=seconds), NOW) == text


@pytest.mark.parametrize("width", [80, 160, 100_000])
def test_list_fits_its_width_and_neutralizes_markup_and_escape_codes(width: int) -> None:
    message = "[red]not markup[/] \x1b[31mnot a colour\x07 " + "long " * 60
    found = orders.OrderList(
        orders=(
            order(
                ("ProjectReady", "False", "ProjectFailed", message),
            ),
        )
    )
    out = io.StringIO()
    listing.print_table(Console(file=out, width=width, highlight=False, markup=False), found.orders)
    lines = out.getvalue().splitlines()
    assert len(lines) == {80: 6, 160: 5, 100_000: 2}[width]
    assert ("-o wide" in out.getvalue()) == (width == 80)
    assert max(map(len, lines)) <= width
    assert "\x1b" not in out.getvalue()
    assert "[red]not markup[/]" in out.getvalue()
    assert out.getvalue().count("long") == (60 if width == 100_000 else out.getvalue().count("long"))


def test_a_narrow_list_shortens_the_kind_before_the_name() -> None:
    out = io.StringIO()
    listing.print_table(Console(file=out, width=48), [order()])
    assert out.getvalue().splitlines()[1].split()[:2] == ["ksproj", "team-a/reporting"]


def test_child_states_are_shown_with_their_controllers_messages() -> None:
    meta = {"name": "x", "namespace": "openstack", "generation": 2, "uid": "u"}

    def state(kind: Any, **more: Any) -> tuple[str, str]:
        child = explained_child(kind, "management", {"metadata": {**meta, **more.pop("meta", {})}, **more})
        return child.state, child.message

    def status(type_: str, value: str, reason: str = "R", message: str = "words", generation: int = 2) -> Object:
        said = {"type": type_, "status": value, "reason": reason, "message": message, "observedGeneration": generation}
        return {"conditions": [said]}

    assert state(KORC_PROJECT, status={**status("Available", "True"), "id": "abc"}) == ("ready", "")
    assert state(KORC_PROJECT, status=status("Available", "True", generation=1)) == ("waiting", "words")
    assert state(KORC_PROJECT) == ("waiting", "K-ORC has not reported a status yet")
    stopped = status("Progressing", "False", "UnrecoverableError", "no such domain")
    assert state(KORC_PROJECT, status=stopped) == ("failed", "no such domain")
    assert state(EXTERNAL_SECRET, status=status("Ready", "False", message="sealed")) == ("waiting", "sealed")
    assert state(SECRET, data={"password": "aGVsbG8="}) == ("there", "")
    assert state(LEASE, spec={"holderIdentity": "me"}) == ("there", "held by me")
    going = {"deletionTimestamp": "2026-01-01T11:59:00Z", "finalizers": ["k-orc/project"]}
    assert state(KORC_PROJECT, meta=going)[0] == "deleting"
    assert "finalizers: k-orc/project" in state(KORC_PROJECT, meta=going)[1]


@pytest.mark.parametrize("kind", ["keystoneproject", "keystoneservice", "mariadbdatabase"])
def test_every_failure_reason_has_a_remedy(kind: str) -> None:
    module = importlib.import_module(f"activities.kinds.{kind}.reasons")
    names = {name: value for name, value in vars(module).items() if name.isupper() and isinstance(value, str)}
    bad = {value for name, value in names.items() if any(word in name for word in UNTRUE) and "DECLARED" not in name}
    assert len(bad) > 4
    camel = next(name for name in REGISTRY.resources if name.lower() == kind)
    for reason in bad:
        rows = [remedies.remedy(camel, type_, reason) for type_ in REGISTRY[camel].condition_types]
        assert any(row is not None and row.meaning for row in rows), reason


def test_remedy_is_looked_up_by_kind_condition_and_reason() -> None:
    own = remedies.remedy("MariaDBDatabase", "DatabaseReady", "WaitingForCredentials")
    other = remedies.remedy("MariaDBDatabase", "DeliveryReady", "WaitingForCredentials")
    shared = remedies.remedy("KeystoneService", "CatalogReady", "AuthenticationFailed")
    assert own is not None
    assert own.help
    assert other is not None
    assert shared is not None
    assert "clouds.yaml" in shared.help
    assert remedies.remedy("KeystoneProject", "ProjectReady", "NoSuchReason") is None


def test_commands_in_remedies_name_the_explained_order() -> None:
    text = " ".join(
        row.for_order(OrderRef.parse("MariaDBDatabase:mine/db@edge"), "team-admin/b", "") for row in REMEDIES
    )
    assert "list ksuser -n mine" in text
    assert "plane assign team-admin/b mine@edge" in text
    assert "-n team-admin describe mariadb" in text
    assert not re.findall(r"`[^` ][^`]*(?:team-[ab]\b|reporting|-n openstack|\bORDER|\bPLANE|\bPLACE)[^`]*`", text)


@pytest.mark.parametrize(("reason", "remedies_shown"), [("NamespaceNotAssigned", 1), ("ProjectCollision", 0)])
def test_explain_prints_a_remedy_only_for_reasons_whose_message_lacks_one(reason: str, remedies_shown: int) -> None:
    conditions = (("ProjectReady", "False", reason, "words"), ("Ready", "False", "NotAllReady", "ProjectReady is not."))
    explained = report._conditions(order().ref, raw(*conditions), is_tenant=False)
    out = io.StringIO()
    printing.print_report(
        Console(file=out), report.ExplainReport(workflow_id="id", order=order(*conditions), conditions=explained)
    )
    assert out.getvalue().count("What to do") == remedies_shown
    assert all(each.help for each in explained), "JSON has them in any case"


def test_doctor_prints_problems_first_and_only_counts_passed_checks() -> None:
    checks = (ok("a", "fine"), skip("b", "unseen"), ok("a", "good"), warn("b", "odd"), fail("c", "broken", "mend it"))
    for everything in (False, True):
        out = io.StringIO()
        doctor.print_report(Console(file=out), Diagnosis(healthy=False, checks=checks), everything=everything)
        starts = [line.split()[0] for line in out.getvalue().splitlines() if line]
        assert starts == ["fail", "->", "warn", "skip", *(["ok", "ok"] if everything else ["ok:"]), "1"]
        assert "1 fail, 1 warn, 1 skip, 2 ok" in out.getvalue()


def test_every_file_in_a_remedy_exists() -> None:
    text = " ".join(row.for_order(order().ref, "", "") for row in REMEDIES)
    paths = set(re.findall(r"[^ (]*(?:deploy|docs)/[\w/.-]*\w", text))
    assert paths
    assert [path for path in paths if not (Path(path).is_absolute() and Path(path).exists())] == []


@pytest.mark.parametrize(
    "status",
    [
        {"passwordGeneration": 3, "lastPasswordRotation": NOW, "nextPasswordRotation": "2999-01-01T00:00:00Z"},
        {"credentialGeneration": 3, "lastRotation": NOW, "nextRotation": "2999-01-01T00:00:00Z"},
        {"account": {"passwordGeneration": 3, "lastPasswordRotation": NOW, "nextRotation": "2999-01-01T00:00:00Z"}},
    ],
)
def test_rotation_times_are_shown_whatever_their_status_fields_are_called(status: Object) -> None:
    out = io.StringIO()
    found = report.ExplainReport(workflow_id="id", order=order(), credential=credential_of(status))
    printing.print_report(Console(file=out, width=200), found)
    assert re.search(r"generation 3, last rotation 2026-01-01T12.* next rotation 2999\S+ \(in \d+d", out.getvalue())
    assert credential_of({"projectID": "1"}) is None


def test_explain_shows_a_services_application_credential_instead_of_its_password() -> None:
    live = {"credentialID": "c", "credentialGeneration": 5}
    found = credential_of({"account": {"passwordGeneration": 1, "applicationCredential": live}})
    assert found == credential_of(live)


def test_ownership_labels_are_parsed_back_into_their_order() -> None:
    for ref in (OrderRef(kind="KeystoneProject", cluster=cluster, namespace="a", name="b") for cluster in ("", "edge")):
        assert order_from_labels(ref.kind, ownership_labels(ref)) == ref
    assert order_from_labels("MariaDBDatabase", ownership_labels(ref)) is None
    without = {key: value for key, value in ownership_labels(ref).items() if not key.endswith("cluster")}
    assert order_from_labels("KeystoneProject", without) is None
    assert order_from_labels("KeystoneProject", without, management_only=True) is not None


def test_needed_rights_are_read_from_the_manifests_for_the_given_namespace() -> None:
    management = needed_on_management("c5c3-system")
    assert len(management) > 80
    assert len(set(management)) == len(management)
    (status,) = [each for each in management if each.resource == "users/status"]
    assert status.attributes == {"group": "openstack.k-orc.cloud", "resource": "users", "subresource": "status",
                                 "verb": "patch", "namespace": ""}  # fmt: skip
    assert {each.namespace for each in management if each.verb == "update" and each.resource == "leases"} == {
        "c5c3-system"
    }
    elsewhere = needed_on_management("elsewhere")
    assert {each.namespace for each in elsewhere if each.verb == "update" and each.resource == "leases"} == {
        "elsewhere"
    }
    assert len(elsewhere) == len(management)


def test_rights_on_a_target_cluster_are_checked_in_the_namespaces_where_they_are_bound() -> None:
    everywhere = needed_on_target([None], [])
    assert {each.namespace for each in everywhere} == {""}
    assert not [each for each in everywhere if each.resource == "mariadbs"]
    assert Permission("c5c3.io", "keystoneprojects", "list") in everywhere

    bound = needed_on_target(["team-a", "team-b"], [])
    assert {each.namespace for each in bound} == {"team-a", "team-b"}
    assert len(bound) == 2 * len(everywhere)

    beside = set(needed_on_target(["team-a"], ["openstack"])) - set(needed_on_target(["team-a"], []))
    assert {each.namespace for each in beside} == {"openstack"}
    assert {(each.resource, each.verb) for each in beside} == {
        ("mariadbs", "get"), *(("databases", verb) for verb in ("list", "watch", "create", "patch", "delete"))
    }  # fmt: skip


class Bound:
    """A registration whose login may list in these namespaces alone, as an API server answers it."""

    def __init__(self, namespaces: str, *may: str) -> None:
        self.name, self.may = "edge", may
        self.secret = {"data": {"namespaces": base64.b64encode(namespaces.encode()).decode()} if namespaces else {}}
        self.asked: list[str | None] = []

    async def get(self, name: str) -> Bound:
        return self

    async def registration(self, name: str) -> Object:
        return self.secret

    async def list(self, kind: Any, namespace: str | None, labels: str) -> Object:
        self.asked.append(namespace)
        if namespace not in self.may:
            raise ClusterError("list", 403, "Forbidden", "")
        return {"items": [{**raw(), "metadata": {"name": "reporting", "namespace": namespace}}]}


@pytest.mark.parametrize(
    ("namespace", "asked"),
    [(None, ["team-a", "team-b"]), ("team-b", ["team-b"]), ("team-c", [])],
)
async def test_list_reads_only_the_namespaces_that_the_cluster_registration_allows(
    namespace: str | None, asked: list[str]
) -> None:
    edge: Any = Bound(" team-b,team-a", "team-a", "team-b")
    found = await orders.list_orders(edge, [KEYSTONE_PROJECT], namespace, "edge")
    assert edge.asked == asked
    assert [each.namespace for each in found.orders] == asked
    assert found.unread == ()


async def test_list_without_a_namespace_limit_reads_cluster_wide_and_reports_a_refusal() -> None:
    edge: Any = Bound("", "team-a")
    found = await orders.list_orders(edge, [KEYSTONE_PROJECT], None, "edge")
    assert edge.asked == [None]
    assert [each.what for each in found.unread] == ["keystoneprojects"]


def test_flags_override_the_environment_and_a_bad_flag_is_a_usage_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("C5C3_TEMPORAL_ADDRESS", "from-the-environment:1")
    assert settings(temporal_address=None).temporal_address == "from-the-environment:1"
    told = settings(temporal_address="from-the-flag:2", temporal_namespace="other")
    assert (told.temporal_address, told.temporal_namespace) == ("from-the-flag:2", "other")
    reach = CliClients(REGISTRY, told, None, None, "http://ui:8233/")
    assert reach.link("KeystoneProject:a/b@c", "r") == (
        "http://ui:8233/namespaces/other/workflows/KeystoneProject%3Aa%2Fb%40c/r/timeline"
    )
    ran = CliRunner().invoke(main, ["list", "--temporal-address", "nonsense"])
    assert (ran.exit_code, "C5C3_TEMPORAL_ADDRESS 'nonsense' is invalid" in ran.stderr) == (2, True)


async def test_a_kubeconfig_is_found_as_kubectl_finds_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Files are merged, the context is respected, and the user's credential plugin is run."""
    server = {"server": "https://127.0.0.1:1", "insecure-skip-tls-verify": True}
    plugin = {"apiVersion": "client.authentication.k8s.io/v1", "command": "sh", "interactiveMode": "Never",
              "args": ["-c", f"touch {tmp_path}/ran; echo '{{\"apiVersion\": \"client.authentication.k8s.io/v1\","
                       " \"kind\": \"ExecCredential\", \"status\": {\"token\": \"t\"}}'"]}  # fmt: skip
    one = {"apiVersion": "v1", "kind": "Config", "current-context": "plain",
           "clusters": [{"name": "c", "cluster": server}], "users": [{"name": "u", "user": {"token": "x"}}],
           "contexts": [{"name": "plain", "context": {"cluster": "c", "user": "u"}}]}  # fmt: skip
    two = {"apiVersion": "v1", "kind": "Config", "users": [{"name": "p", "user": {"exec": plugin}}],
           "contexts": [{"name": "plugged", "context": {"cluster": "c", "user": "p"}}]}  # fmt: skip
    for name, content in (("one", one), ("two", two)):
        (tmp_path / name).write_text(json.dumps(content))
    monkeypatch.setenv("KUBECONFIG", f"{tmp_path}/one:{tmp_path}/two:{tmp_path}/absent")
    await (await kubeconfig.connect(None, None)).close()
    assert not (tmp_path / "ran").exists()
    await (await kubeconfig.connect(None, "plugged")).close()
    assert (tmp_path / "ran").exists()
    with pytest.raises(BadKubeconfig, match="nothing-like-it"):
        await kubeconfig.connect(None, "nothing-like-it")
    monkeypatch.setenv("KUBECONFIG", f"{tmp_path}/absent")
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    with pytest.raises(BadKubeconfig, match="absent"):
        await kubeconfig.connect(None, None)


def test_first_of_several_kubeconfigs_wins_and_paths_are_relative_to_each_file(tmp_path: Path) -> None:
    (tmp_path / "a").mkdir()
    (tmp_path / "b").mkdir()
    user = {"client-certificate": "me.crt", "exec": {"command": "./login"}}
    first = {"current-context": "one", "users": [{"name": "u", "user": user}]}
    second = {"current-context": "two", "users": [{"name": "u", "user": {"token": "t"}}, {"name": "v", "user": {}}],
              "clusters": [{"name": "c", "cluster": {"certificate-authority": "/etc/ca.crt"}}]}  # fmt: skip
    (tmp_path / "a" / "config").write_text(json.dumps(first))
    (tmp_path / "b" / "config").write_text(json.dumps(second))
    found = kubeconfig.merge_files(f"{tmp_path}/a/config:{tmp_path}/none:{tmp_path}/b/config")
    assert found is not None
    assert found["current-context"] == "one"
    assert [each["name"] for each in found["users"]] == ["u", "v"]
    assert found["users"][0]["user"]["client-certificate"] == str(tmp_path / "a" / "me.crt")
    assert found["users"][0]["user"]["exec"]["command"] == str(tmp_path / "a" / "./login")
    assert found["clusters"][0]["cluster"]["certificate-authority"] == "/etc/ca.crt"
    assert kubeconfig.merge_files(f"{tmp_path}/none") is None
    (tmp_path / "inaccessible").symlink_to("inaccessible")  # unlike a folder's mode, a loop also stops root
    with pytest.raises(BadKubeconfig, match="inaccessible cannot be read"):
        kubeconfig.merge_files(f"{tmp_path}/inaccessible:{tmp_path}/b/config")
    (tmp_path / "b" / "config").write_text("- not\n- one")
    with pytest.raises(BadKubeconfig, match="b/config cannot be read"):
        kubeconfig.merge_files(f"{tmp_path}/b/config")
