"""Explicit labels and annotations reach only the tenant's Secrets, and a policy never costs a working password."""

import pytest

from activities.api.kubernetes.kinds import EXTERNAL_SECRET, SECRET
from activities.api.orders.requests import ROTATE_NOW
from activities.api.steps.payloads import RotationRequest
from activities.clients.errors import ClusterError
from activities.keystone.logins.passwords import MAYBE_RECORDED
from tests.support.fakes.keystone import Refused
from tests.support.registry import REGISTRY
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported, story_test
from tests.support.world import run
from worker.cli.cluster.orders import order_of
from worker.cli.consumers import replaced_at
from worker.cli.explain.remedies import remedy

INSTANCE = "app.kubernetes.io/instance"
OPTIONS = "argocd.argoproj.io/compare-options"
POLICY = (422, "Invalid", "ValidatingAdmissionPolicy 'labels' with binding 'labels' denied request: no instance")
WEBHOOK = (400, "", 'admission webhook "validate.kyverno.svc-fail" denied the request: \n\nno instance\n')
WEBHOOK_DOWN = (500, "InternalError", "failed calling webhook")

with_passwords = pytest.mark.parametrize("kind", ["user", "service"])


async def ready_order(story, kind):
    if kind != "service":
        return story.part("one", kind)
    account = {"project": {"name": "billing", "create": True}, "roles": ["member"], "rotation": {"mode": "Scheduled"}}
    await story.order(story.service, account=account)
    await story.turns(16, 1)
    return story.service


def require_label(story, suffix="-credentials", answer=POLICY):
    """Denies writes of Secrets with this suffix unless they have the label. External Secrets then fails to sync."""
    request, write_secret = story.admin._request, story.registered.eso.write_secret

    async def with_policy(method, kind, namespace, name=None, **more):
        if kind == SECRET and method == "PATCH" and name.endswith(suffix):
            labels = more["body"]["metadata"].get("labels", {})
            if "merge" in more["content_type"]:
                labels = (await story.admin.get(SECRET, namespace, name))["metadata"]["labels"] | labels
            if not labels.get(INSTANCE):
                raise ClusterError("patching", *answer)
        return await request(method, kind, namespace, name, **more)

    async def fetch_with_policy(live):
        if live["metadata"]["name"].endswith(suffix) and INSTANCE not in live["metadata"]["labels"]:
            return None
        return await write_secret(live)

    story.admin._request, story.registered.eso.write_secret = with_policy, fetch_with_policy


async def rotate(story, ref, *, now=False):
    """Requests the second password, and removes the order's annotation at once, as a GitOps tool may."""
    kind, live = REGISTRY[ref.kind], await story.world.live(ref)
    if now:
        leaked = kind.credential(live["spec"], live["status"])
        await story.world.annotate(ref, ROTATE_NOW, leaked.name(live["metadata"]["uid"]))
    request = RotationRequest(inputs=await story.world.inputs(ref), generation=1)
    await run(story.world.steps.activities[kind.rotation.activity], request)
    await story.world.annotate(ref, ROTATE_NOW, None)
    await story.turns(8)


def works(story, auth):
    try:
        return bool(story.keystone.token_for(auth))
    except Refused:
        return False


async def delete_secret(story, namespace, name):
    secret = await story.admin.get(SECRET, namespace, name)
    await story.admin.delete(SECRET, namespace, name, secret["metadata"]["uid"])


def carriers(story, field, key):
    """Returns the kind and the end of the name of each object that has this label or annotation."""
    found = [each for each in story.admin.objects.values() if key in each["metadata"].get(field, {})]
    assert all(each["metadata"]["namespace"] == story.tenant for each in found)
    return {(each["kind"], each["metadata"]["name"].rpartition("-")[2]) for each in found}


@pytest.mark.parametrize("kind", ["user", "credential", "service"])
@story_test
async def test_explicit_keys_are_added_and_removed_without_replacing_the_credential(story, kind):
    ref = await ready_order(story, kind)
    written = EXTERNAL_SECRET if kind == "service" else SECRET

    async def credential():
        order = order_of(REGISTRY[ref.kind].resource, "", await story.world.live(ref))
        return await story.auth(ref), replaced_at(order)

    async def metadata_after(**secret):
        await story.edit(ref, secret=secret)
        await story.turns(3)
        assert ready(await story.world.live(ref))
        meta = (await story.admin.get(written, ref.namespace, f"{ref.name}-credentials"))["metadata"]
        return meta["labels"] | meta["annotations"]

    before = await credential()
    await story.world.annotate(ref, "team", "inherited")
    keys = await metadata_after(annotations={OPTIONS: "x", "team": "explicit"})
    assert keys["team"] == "explicit"
    delivered = {("Secret", "credentials"), (written.kind, "credentials")}
    assert carriers(story, "annotations", OPTIONS) == delivered
    await metadata_after(labels={INSTANCE: "shop"})
    assert carriers(story, "labels", INSTANCE) == delivered | ({("Secret", "source")} if kind == "service" else set())

    assert INSTANCE not in await metadata_after(labels=None)
    assert OPTIONS not in await metadata_after(annotations={OPTIONS: None})
    assert (await metadata_after(annotations=None))["team"] == "inherited"
    assert await credential() == before


@with_passwords
@pytest.mark.parametrize("cause", ["schedule", "request"])
@pytest.mark.parametrize("secret", ["exists", "is missing", "loses its label"])
@story_test
async def test_rotation_waits_until_the_order_has_the_label_that_a_policy_requires(story, kind, cause, secret):
    ref = await ready_order(story, kind)
    before = await story.auth(ref)
    if secret == "loses its label":
        await story.edit(ref, secret={"labels": {INSTANCE: "shop"}})
        await story.turns(3)
    if cause == "schedule":
        await story.turns(1, 721 * 3600)
    await story.edit(ref, secret=None)
    require_label(story)
    if secret == "is missing":
        await delete_secret(story, ref.namespace, f"{ref.name}-credentials")
    await (rotate(story, ref) if cause == "request" else story.turns(8))
    assert works(story, before)
    assert "spec.secret.labels" in str(await story.world.conditions(ref))

    await story.edit(ref, secret={"labels": {INSTANCE: "shop"}})
    await story.turns(12)
    assert not works(story, before)
    assert works(story, await story.auth(ref))


@with_passwords
@pytest.mark.parametrize("obstacle", ["denied source", "immutable", "foreign", "webhook down"])
@story_test
async def test_only_rotate_now_ends_a_password_whose_successor_cannot_be_written(story, kind, obstacle):
    ref = await ready_order(story, kind)
    before, name = await story.auth(ref), f"{ref.name}-credentials"
    if obstacle == "denied source":
        require_label(story, "-source")
    elif obstacle == "webhook down":
        require_label(story, answer=WEBHOOK_DOWN)
    elif obstacle == "immutable":
        await story.admin.patch(SECRET, ref.namespace, name, {"immutable": True})
    else:
        data = (await story.admin.get(SECRET, ref.namespace, name))["data"]
        if external := await story.admin.get(EXTERNAL_SECRET, ref.namespace, name):
            await story.admin.delete(EXTERNAL_SECRET, ref.namespace, name, external["metadata"]["uid"])
        await delete_secret(story, ref.namespace, name)
        await story.admin.create(SECRET, {"metadata": {"name": name, "namespace": ref.namespace}, "data": data})
    await rotate(story, ref)
    assert works(story, before)
    require_label(story, answer=WEBHOOK_DOWN if obstacle == "webhook down" else POLICY)
    await rotate(story, ref, now=True)
    assert not works(story, before)


@story_test
async def test_requested_rotation_waits_while_keystone_is_unpublished(story):
    ref = story.part("one", "user")
    before = await story.auth(ref)
    await story.edit_plane(services={"keystone": {"targetClusterRef": {"name": "edge-1"}, "publicEndpoint": None}})
    await rotate(story, ref)
    assert works(story, before)
    assert "the requested password rotation waits" in str(await story.world.conditions(ref))


@with_passwords
@pytest.mark.parametrize("cause", ["lost", "maybe never set", "restored"])
@story_test
async def test_untrusted_password_is_replaced_although_its_secret_is_denied(story, kind, cause):
    ref = await ready_order(story, kind)
    before = await story.auth(ref)
    require_label(story)
    name = f"{REGISTRY[ref.kind].marks(ref, '').prefix}password-v1"
    if cause == "lost":
        await delete_secret(story, story.plane, name)
    elif cause == "maybe never set":
        await story.admin.patch(SECRET, story.plane, name, {"metadata": {"annotations": {MAYBE_RECORDED: "true"}}})
    else:
        await story.after_restore()
    await rotate(story, ref)
    assert not works(story, before)


@pytest.mark.parametrize("kind", ["credential", "service"])
@pytest.mark.parametrize(
    ("answer", "who"), [(POLICY, "tenant"), (WEBHOOK, "tenant"), ((403, "Forbidden", "RBAC"), "platform")]
)
@story_test
async def test_only_a_denial_by_a_policy_is_explained_as_the_tenants_task(story, kind, answer, who):
    ref = await ready_order(story, kind)
    require_label(story, answer=answer)
    await delete_secret(story, ref.namespace, f"{ref.name}-credentials")
    await story.turns(2)
    reason, message = await reported(story, ref)
    assert answer[2].strip() in message
    assert remedy(ref.kind, "", reason, message).who == who
