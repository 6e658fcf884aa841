"""Removal of a KeystoneService's children: selection, order and the probes that come first."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import pytest

from activities.api.children.removal import RemovalDecision, decide_removal
from activities.api.kubernetes.kinds import (
    KORC_APPLICATION_CREDENTIAL,
    KORC_ENDPOINT,
    KORC_GROUP,
    KORC_PROJECT,
    KORC_SERVICE,
    PUSH_SECRET,
)
from activities.api.specs.keystoneservice import Account, Catalog
from activities.api.steps.decision import ObjectKey, Observed, WriteOperation
from activities.delivery.external_secrets import overdue_pushes
from activities.kinds.keystoneservice import delivery, manifests, sweep
from activities.kinds.keystoneservice.kind import KIND
from tests.support.decisions.proofs import once_proved
from tests.support.decisions.service_orders import DONE, Live, does
from tests.support.registration import FULL, P, everything, spec
from tests.support.things import ABSENT, AVAILABLE, NOW, REFUSED, condition, plane, stopped

KINDS = tuple(
    dict.fromkeys(each.resource.kind for each in KIND.children if each.resource != KORC_APPLICATION_CREDENTIAL)
)
"""The kinds of an account that delivers its password."""
ENTRY, USER = FULL
LATCHED = stopped(REFUSED, since=NOW - timedelta(minutes=3))


def all_children() -> Live:
    """The service is adopted, so its deletion needs no search for the endpoints of others."""
    live = Live()
    for body in (*everything(live.reg, FULL), manifests.catalog_manifests(live.reg, ENTRY).region):
        bare = {key: value for key, value in body.items() if key != "data"}
        if body["kind"] == KORC_SERVICE:
            bare["metadata"] = {**body["metadata"], "annotations": {"c5c3.io/adopts": "true"}}
        live.put(bare, *DONE, id_="x", finalizers=(f"openstack.k-orc.cloud/{body['kind'].kind.lower()}",))
    return live


def without_user(live: Live) -> Live:
    """A project is deleted only after the order's user."""
    live.drop(manifests.user_reference(live.reg))
    return live


def removal(live: Live, *, gone: bool = False, since: datetime | None = None) -> RemovalDecision:
    marks = manifests.marks(live.reg.ref, live.reg.uid)
    over = None if gone else plane()
    return once_proved(lambda seen: decide_removal(sweep.ALL, marks, over, seen, since=since), live.seen)


def swept(live: Live, entry: Catalog | None, user: Account | None) -> RemovalDecision:
    marks, declared = manifests.marks(live.reg.ref, live.reg.uid), spec(entry, user)
    keeps = sweep.expected_children_filter(live.reg.ref, declared)
    return once_proved(lambda seen: decide_removal(sweep.ALL, marks, plane(), seen, keeps), live.seen)


@pytest.mark.row("S15")
@pytest.mark.parametrize("gone", [False, True])
def test_dependents_are_deleted_first_and_managed_children_before_probes(gone: bool) -> None:
    found = removal(all_children(), gone=gone)
    kinds = [kind for act, kind, _ in does(found) if act is WriteOperation.DELETE]
    assert list(dict.fromkeys(kinds)) == [kind for kind in KINDS if kind != "Project"]
    assert kinds == sorted(kinds, key=KINDS.index)
    later = [name for _, kind, name in does(removal(without_user(all_children()), gone=gone)) if kind == "Project"]
    names = [name for _, _, name in does(found)] + later
    for what in ("service", "project", "user"):
        assert names.index(f"{P}{what}") < names.index(f"{P}{what}-probe")
    assert len(names) == len(all_children().children)
    assert any(f"{P}project to be deleted" in left and "must be deleted first" in left for left in found.remaining)
    assert found.linger
    if gone:  # K-ORC has no credentials any more; External Secrets may have its store
        without = all_children()
        without.drop(delivery.push_secret(without.reg, "0" * 64))
        assert not removal(without, gone=True).linger


@pytest.mark.row("S14")
def test_cleanup_deletes_only_undeclared_children_that_have_our_labels_and_name_prefix() -> None:
    live = all_children()
    for name, labels in ((f"{P}endpoint-internal", {}), ("not-ours", manifests.labels(live.reg.ref))):
        body = {"kind": KORC_ENDPOINT, "metadata": {"name": name, "namespace": "openstack", "labels": labels}}
        live.put(body, *DONE, labels=labels)
    assert does(swept(live, *FULL)) == []
    less = swept(live, ENTRY.model_copy(update={"endpoints": ENTRY.endpoints[:1]}), USER)
    assert does(less) == [(WriteOperation.DELETE, "Endpoint", f"{P}endpoint-admin")]


@pytest.mark.row("S13")
def test_removing_catalog_or_account_deletes_all_its_children_and_keeps_those_of_the_other() -> None:
    live = all_children()
    assert {kind for _, kind, _ in does(swept(live, None, USER))} == {"Endpoint", "Service", "Region"}
    account = does(swept(live, ENTRY, None)) + does(swept(without_user(live), ENTRY, None))
    assert {kind for _, kind, _ in account} == set(KINDS) - {"Endpoint", "Service", "Region"}
    assert (WriteOperation.DELETE, "Secret", delivery.password_name(live.reg.ref, 1)) in account


@pytest.mark.parametrize("kind", ["Service", "User", "Project"])
def test_child_without_an_id_is_deleted_or_detached_according_to_its_probe(kind: str) -> None:
    live = all_children()
    name = f"{P}{kind.lower()}"
    body = next(b for b in everything(live.reg, FULL) if (b["kind"].kind, b["metadata"]["name"]) == (kind, name))
    live.put(body, *LATCHED, finalizers=(f"openstack.k-orc.cloud/{kind.lower()}",))
    probe = next(b for b in everything(live.reg, FULL) if b["metadata"]["name"] == f"{name}-probe")
    live.drop(probe)
    (asked,) = [write for write in removal(live).writes if write.name in (name, f"{name}-probe")]
    assert (asked.operation, asked.name) == (WriteOperation.CREATE, f"{name}-probe")
    assert asked.body["spec"] == probe["spec"], "the probe asks for what the child would have become"
    assert asked.body["metadata"]["labels"] == manifests.labels(live.reg.ref)
    # The probe runs even if the block is no longer declared, and is not swept until it has a result.
    live.put(probe, condition("Progressing", "True", "Progressing", "Waiting for Domain/x"), age=timedelta(minutes=1))
    for found in (
        removal(live),
        swept(live, None if kind == "Service" else ENTRY, USER if kind == "Service" else None),
    ):
        assert [write for write in found.writes if write.name in (name, f"{name}-probe")] == []
        assert any(f"{name} to be deleted" in left for left in found.remaining)
    live.put(probe, *ABSENT, age=timedelta(minutes=1))
    acts = [(write.operation, write.name) for write in removal(live).writes if write.name in (name, f"{name}-probe")]
    assert acts == [(WriteOperation.DELETE, name), (WriteOperation.DELETE, f"{name}-probe")]
    live.put(probe, *DONE, age=timedelta(minutes=1))
    acts = [(write.operation, write.name) for write in removal(live).writes if write.name in (name, f"{name}-probe")]
    assert acts == [(WriteOperation.DETACH, name)]


@pytest.mark.row("S29")
def test_probe_result_from_before_the_deletion_is_not_trusted() -> None:
    """Keystone was down during the probe, and a foreign resource now has the name. K-ORC would delete it by name."""
    live = Live()
    user, probe = manifests.user(live.reg, USER, 1, "1"), manifests.user_probe(live.reg, USER)
    live.put(user, *LATCHED, finalizers=("openstack.k-orc.cloud/user",))
    live.put(probe, *ABSENT, age=timedelta(seconds=7))
    assert does(removal(live, since=NOW - timedelta(seconds=8)))[0] == (WriteOperation.DELETE, "User", f"{P}user")
    assert does(removal(live, since=NOW - timedelta(seconds=6))) == [(WriteOperation.DELETE, "User", f"{P}user-probe")]


@pytest.mark.parametrize("kind", ["Endpoint", "RoleAssignment"])
def test_endpoints_and_role_assignments_without_an_id_are_deleted_without_a_probe(kind: str) -> None:
    live = all_children()
    for body in everything(live.reg, FULL):
        if body["kind"].kind == kind:
            live.put(body, *LATCHED, finalizers=(f"openstack.k-orc.cloud/{kind.lower()}",))
    assert {act for act, each, _ in does(removal(live)) if each == kind} == {WriteOperation.DELETE}


@pytest.mark.parametrize("kind", ["User", "Endpoint", "RoleAssignment"])
def test_child_without_korcs_finalizer_is_deleted_only_after_korc_has_set_it_again(kind: str) -> None:
    """A restore kept the status but not the finalizers. Deleting the object now would orphan its resource."""
    live = all_children()
    body = next(b for b in everything(live.reg, FULL) if b["kind"].kind == kind and "resource" in b["spec"])
    name, id_ = body["metadata"]["name"], "" if kind == "RoleAssignment" else "x"

    def acts(*, gone: bool = False) -> list[WriteOperation]:
        return [write.operation for write in removal(live, gone=gone).writes if write.name == name]

    live.put(body, *DONE, id_=id_, finalizers=())
    assert acts() == [WriteOperation.UNLATCH]
    assert any(f"{name} to be deleted" in left for left in removal(live).remaining)
    if id_:
        assert acts(gone=True) == [WriteOperation.DELETE], "nobody is there who could take it back"
    live.put(body, AVAILABLE, id_=id_, finalizers=())
    assert acts() == [], "it is K-ORC's turn"
    live.put(body, *DONE, id_=id_)
    assert acts() == [WriteOperation.DELETE]


@pytest.mark.parametrize("deleting", [False, True])
def test_child_that_points_at_a_foreign_resource_is_detached_first(deleting: bool) -> None:
    """Even if the child is already being deleted or lacks K-ORC's finalizer."""
    live, name = all_children(), f"{P}project"
    live.put(manifests.project(live.reg, USER), *DONE, id_="x", deleting=deleting, finalizers=(), recorded=False)
    seen = replace(live.seen, ids={KORC_PROJECT: "y"})
    found = decide_removal(sweep.ALL, manifests.marks(live.reg.ref, live.reg.uid), plane(), seen)
    assert next(write.operation for write in found.writes if write.name == name) is WriteOperation.DETACH


def set_by(live: Live, kind: str, name: str, manager: str) -> None:
    """The child's finalizers as this field manager has set them."""
    child = live.children[ObjectKey(kind, "openstack", name)]
    fields: dict[str, Any] = {f'v:"{each}"': {} for each in child.metadata.finalizers}
    managed = ({"manager": manager, "fieldsV1": {"f:metadata": {"f:finalizers": fields}}},)
    meta = child.metadata.model_copy(update={"managed_fields": managed})
    live.children[ObjectKey(kind, "openstack", name)] = child.model_copy(update={"metadata": meta})


def test_finalizers_set_by_a_restore_are_removed_before_the_deletion() -> None:
    """K-ORC takes off its own by a server-side apply, which leaves what another field manager has set."""
    live, name = without_user(all_children()), f"{P}project"
    guards = ("openstack.k-orc.cloud/project", "openstack.k-orc.cloud/user", "example.org/theirs")

    def first(**more: Any) -> list[tuple[WriteOperation, dict[str, object]]]:
        return [
            (write.operation, write.body.get("metadata", {}))
            for write in removal(live, **more).writes
            if write.name == name
        ]

    live.put(manifests.project(live.reg, USER), *DONE, id_="x", finalizers=guards)
    set_by(live, KORC_PROJECT, name, "openstack.k-orc.cloud/projectcontroller/finalizer")
    assert [act for act, _ in first()] == [WriteOperation.DELETE]
    set_by(live, KORC_PROJECT, name, "kubectl-create")
    assert first() == [(WriteOperation.PATCH, {"finalizers": ["example.org/theirs"]})]
    live.put(manifests.project(live.reg, USER), *DONE, id_="x", finalizers=guards[2:])
    assert [act for act, _ in first()] == [WriteOperation.UNLATCH], "K-ORC puts its own on again"


def test_terminating_child_with_a_restored_finalizer_names_who_set_it() -> None:
    """The resource may still exist in Keystone, so only a person may remove the finalizer."""
    live, name = all_children(), f"{P}project"
    live.put(manifests.project(live.reg, USER), *DONE, id_="x", finalizers=(f"{KORC_GROUP}/project",), deleting=True)
    set_by(live, KORC_PROJECT, name, "velero-server")
    found = removal(live)
    assert not [write for write in found.writes if write.name == name]
    (left,) = [each for each in found.remaining if f"{name} to be removed" in each]
    assert "velero-server has set the finalizer openstack.k-orc.cloud/project" in left


def test_remaining_children_are_reported_with_what_holds_them() -> None:
    live = all_children()
    words = condition("Progressing", "True", "Progressing", "Waiting for finalizer openstack.k-orc.cloud/endpoint")
    live.put(manifests.catalog_manifests(live.reg, ENTRY).service, words, id_="s", deleting=True)
    push = delivery.push_secret(live.reg, "0" * 64)
    live.put(push, deleting=True, finalizers=("pushsecret.externalsecrets.io/finalizer",))
    left = removal(live).remaining
    assert any("Service" in each and "K-ORC: Waiting for finalizer" in each for each in left)
    (said,) = [each for each in left if each.startswith("PushSecret")]
    assert "finalizers: pushsecret.externalsecrets.io/finalizer" in said
    assert "K-ORC" not in said


def stranded(live: Live, names: tuple[str, ...]) -> Observed:
    return replace(
        live.seen, stranded=frozenset(ObjectKey(PUSH_SECRET, live.reg.ref.namespace, name) for name in names)
    )


def pushed(*, seconds: float | None, policy: str = "Delete", message: str = "") -> Live:
    """A KeystoneService whose PushSecret is live, or has been terminating for the given time."""
    live = all_children()
    push = delivery.push_secret(live.reg, "0" * 64)
    push["spec"]["deletionPolicy"] = policy
    ready = condition("Ready", "False", "Errored", message)
    made = live.put(push, ready, deleting=seconds is not None, finalizers=("eso",))
    if seconds is not None:
        meta = made.metadata.model_copy(update={"deletion_timestamp": NOW - timedelta(seconds=seconds)})
        live.children[ObjectKey(PUSH_SECRET, meta.namespace, meta.name)] = made.model_copy(update={"metadata": meta})
    return live


def test_push_secret_is_detached_only_if_its_store_is_confirmed_gone() -> None:
    """External Secrets' message is no proof, because a store without its client certificate is also "not found"."""
    message = 'could not get secrets client for store s: SecretStore: cannot get Secret "tls": not found'
    backup = f"{P}backup"

    def acts(live: Live, *lost: str) -> list[WriteOperation]:
        marks = manifests.marks(live.reg.ref, live.reg.uid)
        found = decide_removal(sweep.ALL, marks, plane(), stranded(live, lost))
        assert any(message in left for left in found.remaining), "someone can see why"
        return [act for act, kind, _ in does(found) if kind == "PushSecret"]

    assert acts(pushed(seconds=3600, message=message)) == []
    assert acts(pushed(seconds=3600, message=message), backup) == [WriteOperation.DETACH]
    assert acts(pushed(seconds=3600, policy="None", message=message), backup) == [], "once is enough"


def test_push_secret_counts_as_overdue_after_30_seconds_of_deletion() -> None:
    def held(live: Live, **grace: timedelta) -> list[str]:
        found = overdue_pushes(manifests.marks(live.reg.ref, live.reg.uid), live.seen, **grace)
        return [each.metadata.name for each in found]

    assert held(pushed(seconds=31)) == [f"{P}backup"]
    assert held(pushed(seconds=29)) == []
    assert held(pushed(seconds=0), grace=timedelta()) == [f"{P}backup"], "without a plane nobody asks later"
    assert held(pushed(seconds=None), grace=timedelta()) == []
    assert held(pushed(seconds=31, policy="None")) == []


@pytest.mark.row("S17")
def test_without_a_plane_only_push_secrets_whose_store_is_gone_are_detached() -> None:
    """External Secrets removes the rest itself, even after the order is released."""

    def acts(live: Live, *lost: str) -> list[tuple[WriteOperation, str, str]]:
        return [
            each
            for each in does(decide_removal(sweep.ALL, live.reg.marks, None, stranded(live, lost)))
            if each[0] is WriteOperation.DETACH
        ]

    assert acts(pushed(seconds=1)) == []
    assert acts(pushed(seconds=1), f"{P}backup") == [(WriteOperation.DETACH, "PushSecret", f"{P}backup")]
    assert acts(pushed(seconds=1, policy="None"), f"{P}backup") == [], "once is enough"
    assert acts(pushed(seconds=None), f"{P}backup") == []
