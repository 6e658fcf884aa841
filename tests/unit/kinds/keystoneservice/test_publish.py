"""Every branch of the decision that delivers the service's Secret."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import EXTERNAL_SECRET, SECRET
from activities.api.kubernetes.secret import SecretMetadata
from activities.api.orders.inherited import InheritedMetadata
from activities.api.steps.decision import Decision, ObjectKey, WriteOperation, fingerprint
from activities.kinds.keystoneservice import delivery, manifests
from activities.kinds.keystoneservice.legacy import DEFERRED
from activities.kinds.keystoneservice.publish import LoginContent, decide_publish
from tests.support.decisions.service_orders import Live, does
from tests.support.kinds import KINDS
from tests.support.registration import P
from tests.support.things import NOW, condition

READY = condition("Ready", "True", "Synced", "", generation=None)
ONE, TWO = "1" * 64, "2" * 64
SOURCE, PUSH = ("Secret", f"{P}source"), ("PushSecret", f"{P}backup")
FETCH = ("ExternalSecret", "images-credentials")
OWNER = {"controller": True, "uid": "u-1", "kind": "KeystoneService", "name": "images"}


def content(password: str = "one", digest: str = ONE) -> LoginContent:
    keys = ("username", "project_name", "user_domain_name", "project_domain_name", "auth_url", "region_name")
    values = {"password": password, "clouds.yaml": f"clouds {digest}", **dict.fromkeys(keys, "x")}
    return LoginContent(digest=digest, source={key: fingerprint(value.encode()) for key, value in values.items()})


def decide_on(live: Live, what: LoginContent | None = None, generation: int = 1) -> Decision:
    return decide_publish(live.reg, generation, what or content(), live.seen)


def expect(decision: Decision, reason: str, *writes: tuple[WriteOperation, tuple[str, str]]) -> str:
    verdict = decision.verdict
    assert (verdict.type, verdict.status, verdict.reason) == (
        "AccountReady", reason == "AccountProvisioned", reason,
    )  # fmt: skip
    assert does(decision) == [(act, *name) for act, name in writes]
    return verdict.message


def waits(decision: Decision, *writes: tuple[WriteOperation, tuple[str, str]]) -> str:
    message = expect(decision, "WaitingForServiceAccounts", *writes)
    assert (decision.verdict.requeue_after, decision.linger) == (10, True)
    return message


def put_source(live: Live, what: LoginContent | None = None, **more: Any) -> Child:
    meta = manifests.metadata(live.reg, f"{P}source", "team-a")
    data = dict((what or content()).source)
    return live.put({"kind": SECRET, "metadata": meta}, data={**data, **more.pop("data", {})}, **more)


def put_push(live: Live, *conditions: dict[str, Any], digest: str = ONE, synced: str = "1-a", **more: Any) -> None:
    live.put(delivery.push_secret(live.reg, digest), *(conditions or (READY,)), synced=synced, **more)


def put_fetch(live: Live, mark: str = f"{ONE}/1-a", *conditions: dict[str, Any], **more: Any) -> None:
    digest, _, synced = mark.partition("/")
    live.put(delivery.external_secret(live.reg, digest, synced), *(conditions or (READY,)), **more)


def put_consumer(live: Live, password: str = "one", **more: Any) -> None:
    meta = {"name": "images-credentials", "namespace": "team-a", "labels": {}}
    data = content(password, ONE if password == "one" else TWO).source
    live.put({"kind": SECRET, "metadata": meta}, data=data, **more)


def put_delivery(live: Live) -> None:
    put_source(live)
    put_push(live)
    put_fetch(live)
    put_consumer(live)


@pytest.mark.row("A18")
def test_source_secret_push_secret_and_external_secret_are_written_in_sequence() -> None:
    live = Live()
    waits(decide_on(live), (WriteOperation.APPLY, SOURCE))
    put_source(live)
    waits(decide_on(live), (WriteOperation.APPLY, PUSH))
    for conditions in ((condition("Ready", "False", "Errored", "sealed", generation=None),), ()):
        put_push(live, *(conditions or (condition("Ready", "Unknown", generation=None),)), synced="")
        waits(decide_on(live))
    put_push(live, synced="")
    waits(decide_on(live))
    put_push(live)
    decision = decide_on(live)
    waits(decision, (WriteOperation.APPLY, FETCH))
    assert decision.writes[0].body["metadata"]["annotations"] == {delivery.FORCE_SYNC: f"{ONE}/1-a"}
    put_fetch(live)
    assert "does not exist yet" in waits(decide_on(live))
    put_consumer(live, "")
    assert "does not contain the current credential" in waits(decide_on(live))
    put_consumer(live)
    message = expect(decide_on(live), "AccountProvisioned")
    assert "team-a/images-credentials" in message


def test_every_wait_includes_the_message_of_external_secrets() -> None:
    live = Live()
    put_source(live)
    put_push(live, condition("Ready", "False", "Errored", "could not write: sealed", generation=None), synced="")
    assert "Errored: could not write: sealed" in waits(decide_on(live))
    live.put(delivery.push_secret(live.reg, ONE))
    assert "has not reported" in waits(decide_on(live))
    put_push(live)
    put_fetch(live, f"{ONE}/1-a", condition("Ready", "False", "SecretSyncedError", "no such path", generation=None))
    assert "SecretSyncedError: no such path" in waits(decide_on(live))


def test_push_secret_stuck_on_a_deleted_source_is_recreated() -> None:
    """External Secrets (chart 2.3 on) neither retries nor watches the source. Its key in OpenBao is gone."""
    live = Live()
    put_delivery(live)
    gone = condition("Ready", "False", "SourceDeleted", "source secret deleted", generation=None)
    put_push(live, gone)
    live.drop(delivery.source_secret(live.reg))
    waits(decide_on(live), (WriteOperation.APPLY, SOURCE))
    put_source(live)
    decision = decide_on(live)
    assert "source secret deleted" in waits(decision, (WriteOperation.DELETE, PUSH))
    assert decision.writes[0].if_unchanged, "one that has pushed since has a key in OpenBao, which would go along"
    put_push(live, gone, deleting=True)
    waits(decide_on(live))
    live.drop(delivery.push_secret(live.reg, ONE))
    waits(decide_on(live), (WriteOperation.APPLY, PUSH))
    # No other reason justifies removing a key from OpenBao, nor does this reason on a successful push.
    for status, reason in (("False", "Errored"), ("Unknown", "SourceDeleted")):
        put_push(live, condition("Ready", status, reason, "", generation=None))
        waits(decide_on(live))
    put_push(live, condition("Ready", "True", "SourceDeleted", "", generation=None))
    expect(decide_on(live), "AccountProvisioned")


@pytest.mark.row("A21")
def test_publishing_waits_for_a_missing_password_secret() -> None:
    live = Live()
    put_delivery(live)
    decision = decide_publish(live.reg, 3, None, live.seen)
    assert f"openstack/{P}password-v3" in waits(decision)


@pytest.mark.row("A19")
def test_rotated_password_is_pushed_and_fetched_before_the_account_is_ready() -> None:
    live, new = Live(), content("two", TWO)
    put_delivery(live)
    waits(decide_on(live, new), (WriteOperation.APPLY, SOURCE))
    put_source(live, new)
    waits(decide_on(live, new), (WriteOperation.APPLY, PUSH))
    # Still Ready from the previous push.
    put_push(live, digest=TWO, synced="1-a")
    assert "has not pushed" in waits(decide_on(live, new))
    put_push(live, digest=TWO, synced="1-b")
    decision = decide_on(live, new)
    waits(decision, (WriteOperation.APPLY, FETCH))
    assert decision.writes[0].body["metadata"]["annotations"] == {delivery.FORCE_SYNC: f"{TWO}/1-b"}
    put_fetch(live, f"{TWO}/1-b")
    assert "does not contain the current credential" in waits(decide_on(live, new))
    put_consumer(live, "two")
    expect(decide_on(live, new), "AccountProvisioned")


def test_repeated_push_of_the_same_content_makes_the_external_secret_sync_again() -> None:
    live = Live()
    put_delivery(live)
    put_push(live, synced="1-z")
    waits(decide_on(live), (WriteOperation.APPLY, FETCH))


def test_keystones_ca_is_delivered_and_renewed() -> None:
    live = Live()
    put_delivery(live)
    private = content()
    private = private.model_copy(update={"source": {**private.source, "cacert": fingerprint(b"CA-1")}, "digest": TWO})
    waits(decide_on(live, private), (WriteOperation.APPLY, SOURCE))
    put_source(live, private)
    waits(decide_on(live, private), (WriteOperation.APPLY, PUSH))
    put_push(live, digest=TWO, synced="1-b")
    decision = decide_on(live, private)
    waits(decision, (WriteOperation.APPLY, FETCH))
    assert decision.writes[0].body["spec"]["data"][-1]["secretKey"] == "cacert"
    live.put(delivery.external_secret(live.reg, TWO, "1-b", ("password", "clouds.yaml", "cacert")), READY)
    waits(decide_on(live, private))
    assert "contains the current credential, but has outdated keys (cacert)" in decide_on(live, private).verdict.message
    data = {key: private.source[key] for key in ("password", "clouds.yaml", "cacert")}
    live.put({"kind": SECRET, "metadata": {"name": "images-credentials", "namespace": "team-a"}}, data=data)
    expect(decide_on(live, private), "AccountProvisioned")
    assert delivery.digest({"clouds.yaml": "x"}) != delivery.digest({"clouds.yaml": "x", "cacert": "CA-1"})


@pytest.mark.row("A20")
def test_a_consumer_secret_that_was_edited_or_deleted_is_noticed() -> None:
    live = Live()
    put_delivery(live)
    put_consumer(live, "mine")
    waits(decide_on(live))
    live.drop(delivery.consumer_secret_reference(live.reg.ref))
    waits(decide_on(live))


@pytest.mark.row("S30")
def test_unlabelled_delivery_objects_of_cobaltcore_are_not_rewritten() -> None:
    """It leaves the labels off both delivery objects: no reason to have all pushed and fetched again."""
    live = Live()
    put_delivery(live)
    put_push(live, labels={})
    put_fetch(live, labels={})
    expect(decide_on(live), "AccountProvisioned")
    # An object gets the labels when it is written for another reason.
    put_push(live, digest=TWO, labels={})
    (written,) = decide_on(live).writes
    assert written.body["metadata"]["labels"] == manifests.labels(live.reg.ref)


@pytest.mark.row("S30")
@pytest.mark.parametrize("labelled", [True, False], ids=["an earlier release", "CobaltCore"])
def test_outdated_owner_references_are_fixed_with_one_write_each(labelled: bool) -> None:
    """Nothing else changes, because new labels would make External Secrets push and fetch again."""
    live = Live()
    live.reg = replace(live.reg, namespace_uid="n-1")
    put_delivery(live)
    expect(decide_on(live), "AccountProvisioned")
    marks: dict[str, Any] = {} if labelled else {"labels": {}}
    before = [{**OWNER, "apiVersion": "c5c3.io/v1alpha1", "blockOwnerDeletion": True}]
    for put, what in ((put_source, SOURCE), (put_push, PUSH), (put_fetch, FETCH)):
        put(live, **({} if what == SOURCE else marks))
        child = live.children[ObjectKey(KINDS[what[0]], "team-a", what[1])]
        old = child.metadata.model_copy(update={"owner_references": tuple(before)})
        live.children[ObjectKey(KINDS[what[0]], "team-a", what[1])] = child.model_copy(update={"metadata": old})
        decision = decide_on(live)
        waits(decision, (WriteOperation.APPLY, what))
        written = decision.writes[0].body["metadata"]
        assert [each["kind"] for each in written["ownerReferences"]] == ["KeystoneService", "Namespace"]
        assert ("labels" in written) == (labelled or what == SOURCE)
        put(live, **({} if what == SOURCE else marks))
    expect(decide_on(live), "AccountProvisioned")


def test_restored_delivered_secret_with_our_labels_is_accepted() -> None:
    """It has the labels that External Secrets has copied, and no owner."""
    live = Live()
    put_delivery(live)
    live.drop(delivery.external_secret(live.reg, ONE, "1-a"))
    meta = {"name": "images-credentials", "namespace": "team-a", "labels": manifests.labels(live.reg.ref)}
    live.put({"kind": SECRET, "metadata": meta})
    waits(decide_on(live), (WriteOperation.APPLY, FETCH))


@pytest.mark.row("S12")
@pytest.mark.parametrize("what", ["source", "push", "fetch"])
def test_foreign_source_secret_push_secret_or_external_secret_is_reported_as_an_error(what: str) -> None:
    live = Live()
    put_delivery(live)
    for body in (
        delivery.source_secret(live.reg),
        delivery.push_secret(live.reg, ONE),
        delivery.external_secret(live.reg, ONE, "1-a"),
    ):
        kind = {"Secret": "source", "PushSecret": "push", "ExternalSecret": "fetch"}[body["kind"].kind]
        if kind == what:
            stranger = {**body, "metadata": {**body["metadata"], "ownerReferences": [{**OWNER, "uid": "u-2"}]}}
            live.put({k: v for k, v in stranger.items() if k != "data"}, READY, labels={})
    assert "was not created by this order" in expect(decide_on(live), "ServiceAccountError")


def test_push_secret_that_is_being_deleted_is_waited_for() -> None:
    live = Live()
    put_delivery(live)
    put_push(live, deleting=True)
    assert "is being deleted" in waits(decide_on(live))


def test_keys_and_owners_added_by_others_cause_no_write() -> None:
    """An apply would leave it there, so writing against it would never end."""
    live = Live()
    put_delivery(live)
    put_source(live, data={"note": "mine"})
    body = delivery.push_secret(live.reg, ONE)
    body["metadata"]["ownerReferences"] = [
        {"kind": "App", "name": "x", "uid": "x"}, *body["metadata"]["ownerReferences"],
    ]  # fmt: skip
    live.put(body, READY, synced="1-a")
    expect(decide_on(live), "AccountProvisioned")


def test_missing_or_changed_owner_reference_is_rewritten() -> None:
    live = Live()
    put_delivery(live)
    body = delivery.push_secret(live.reg, ONE)
    for owners in ([], [{**OWNER, "uid": "u-0"}]):
        live.put({**body, "metadata": {**body["metadata"], "ownerReferences": owners}}, READY, synced="1-a")
        waits(decide_on(live), (WriteOperation.APPLY, PUSH))


@pytest.mark.row("S12")
def test_foreign_secret_with_the_delivered_name_gets_no_external_secret() -> None:
    """It would be adopted silently and deleted with the ExternalSecret."""
    live = Live()
    put_source(live)
    put_push(live)
    put_consumer(live, "theirs")
    message = expect(decide_on(live), "ServiceAccountError")
    assert "Secret team-a/images-credentials: it was not created by this order" in message
    meta = {"name": "images-credentials", "namespace": "team-a", "labels": {}}
    for kind, name in (("ExternalSecret", "images"), ("Deployment", "images-credentials")):
        live.put({"kind": SECRET, "metadata": {**meta, "ownerReferences": [{"kind": kind, "name": name}]}})
        expect(decide_on(live), "ServiceAccountError")
    owner = {"kind": "ExternalSecret", "name": "images-credentials"}
    live.put({"kind": SECRET, "metadata": {**meta, "ownerReferences": [owner]}})
    waits(decide_on(live), (WriteOperation.APPLY, FETCH))


@pytest.mark.parametrize(("age", "fetched", "repeats"), [(11, "1-a", True), (1, "1-a", False), (11, "0-a", False)])
def test_a_stale_fetch_is_repeated_once_after_a_pause(age: int, fetched: str, repeats: bool) -> None:
    live, at = Live(), (NOW - timedelta(seconds=age)).isoformat()
    put_delivery(live)
    put_consumer(live, "stale", annotations={delivery.FORCE_SYNC: f"{ONE}/{fetched}"})
    external = live.children[name := ObjectKey(EXTERNAL_SECRET, "team-a", "images-credentials")]
    live.children[name] = external.model_copy(
        update={"status": external.status.model_copy(update={"refresh_time": at})}
    )
    waits(decide_on(live), *([(WriteOperation.PATCH, PUSH)] if repeats else []))
    put_push(live, annotations={delivery.PUSH_AGAIN: at})
    waits(decide_on(live))
    put_push(live, synced="1-b")
    waits(decide_on(live), (WriteOperation.APPLY, FETCH))


def test_changed_order_labels_resync_the_external_secret_except_right_after_an_upgrade() -> None:
    live = Live()
    put_delivery(live)
    source = live.children[name := ObjectKey(SECRET, "team-a", f"{P}source")]
    old = source.metadata.model_copy(update={"owner_references": ({**OWNER, "blockOwnerDeletion": True},)})
    live.children[name] = source.model_copy(update={"metadata": old})

    def labelled(value: str) -> Decision:
        live.reg = replace(live.reg, inherited=InheritedMetadata(labels={"cost-center": value}))
        (write,) = decide_on(live).writes
        assert (write.kind, write.body["metadata"]["labels"]["cost-center"]) == (SECRET, value)
        live.put(write.body, data=content().source)
        return decide_on(live)

    expect(labelled("7"), "AccountProvisioned")
    waits(labelled("8"), (WriteOperation.APPLY, FETCH))


def test_explicit_annotations_are_not_deferred_after_an_upgrade_and_are_awaited_on_the_secret() -> None:
    live = Live()
    put_delivery(live)
    inherited = InheritedMetadata(labels={"team": "a"})
    live.reg = replace(live.reg, inherited=inherited, explicit_metadata=SecretMetadata(annotations={"note": "{{ x }}"}))
    source = InheritedMetadata(annotations={DEFERRED: inherited.digest}).onto(decide_on(live).writes[0].body)
    live.put(source, data=content().source)
    (write,) = decide_on(live).writes
    assert write.body["metadata"]["annotations"]["note"] == "{{ x }}"
    assert "template" not in write.body["spec"]["target"]
    live.put(write.body)
    assert "lacks labels or annotations" in waits(decide_on(live))


def test_keys_of_deployment_tools_are_not_inherited() -> None:
    kept = dict.fromkeys(("team", "example.com/owner", "app.kubernetes.io/name", "nothelm.sh/x"), "x")
    tracking = (
        "app.kubernetes.io/instance", "app.kubernetes.io/managed-by", "argocd.argoproj.io/tracking-id",
        "helm.toolkit.fluxcd.io/name", "meta.helm.sh/release-name", "applyset.kubernetes.io/part-of",
        "kubectl.kubernetes.io/last-applied-configuration", "kapp.k14s.io/app", "c5c3.io/keystoneservice-name",
    )  # fmt: skip
    keys = kept | dict.fromkeys(tracking, "x")
    assert InheritedMetadata.of({"labels": keys, "annotations": keys}) == InheritedMetadata(
        labels=kept, annotations=kept
    )


def test_a_delivered_account_is_ready_until_its_password_expires() -> None:
    live = Live()
    put_delivery(live)
    assert decide_on(live).verdict.until is None
    assert decide_on(live, content().model_copy(update={"expires": NOW.isoformat()})).verdict.until == NOW
