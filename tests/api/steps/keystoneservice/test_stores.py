"""When a pushed password is given up: only if the store that holds it is certainly gone."""

import pytest

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import PUSH_SECRET, SECRET, SECRET_STORE
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Object
from activities.delivery.steps import stores
from tests.support.hooks import Call, Meddled
from tests.support.services import Registered
from tests.support.world import NAMESPACE, World

STORE = "openbao-tenant-store"
NO_CERTIFICATE = 'could not get secrets client for store x: cannot get Kubernetes secret "tls": secrets "tls" not found'


def push(namespace: str, message: str = NO_CERTIFICATE, **ref: str) -> Child:
    """A PushSecret whose key External Secrets has not removed."""
    condition = {"type": "Ready", "status": "False", "reason": "Errored", "message": message}
    return Child.model_validate(
        {
            "kind": PUSH_SECRET,
            "metadata": {"name": "backup", "namespace": namespace},
            "spec": {"deletionPolicy": "Delete", "secretStoreRefs": [ref or {"kind": "SecretStore", "name": STORE}]},
            "status": {"conditions": [condition]},
        }
    )


async def drop_store(world: World, namespace: str) -> None:
    live = await world.admin.get(SECRET_STORE, namespace, STORE)
    assert live is not None
    await world.admin.delete(SECRET_STORE, namespace, STORE, live["metadata"]["uid"])


async def test_store_that_is_merely_not_ready_does_not_count_as_gone(registered: Registered) -> None:
    await registered.store(ready=False)
    world, mine = registered.world, push(registered.world.order_ns)
    management = world.clusters.management
    assert not await stores.is_stranded(management, mine)
    assert not await stores.is_stranded(management, mine, is_final_check=True)
    await drop_store(world, world.order_ns)
    assert await stores.is_stranded(management, mine)
    assert await stores.is_stranded(management, push(world.order_ns, "PushSecret synced")), "words do not count"


async def test_store_that_cannot_be_looked_up_does_not_count_as_gone(registered: Registered) -> None:
    meddled = Meddled(registered.world.clusters.management)

    async def refuse(call: Call) -> None:
        raise ClusterError(str(call), 503, "ServiceUnavailable", "not now")

    meddled.before = refuse
    with pytest.raises(ClusterError):
        await stores.is_stranded(meddled, push(registered.world.order_ns))
    found_by_labels = push(registered.world.order_ns, kind="SecretStore")
    assert not await stores.is_stranded(registered.world.clusters.management, found_by_labels)


@pytest.mark.real_server
async def test_store_without_login_data_counts_as_gone_in_a_terminating_namespace(registered: Registered) -> None:
    """The login data cannot be re-created there, so the namespace would never finish terminating."""
    world = registered.world
    namespace, management = f"{world.order_ns}-going", world.clusters.management
    await world.admin.create(NAMESPACE, {"metadata": {"name": namespace}})
    held: Object = {
        "metadata": {"name": "held", "namespace": namespace, "finalizers": ["example.org/held"]},
        "spec": {"secretStoreRefs": [{"name": STORE}], "selector": {"secret": {"name": "x"}}, "data": []},
    }
    await world.admin.create(PUSH_SECRET, held)
    await registered.store(ready=False, namespace=namespace)
    keep = {"finalizers": ["example.org/held"]}  # like objects that are still in use
    vault = {"tls": {"certSecretRef": {"name": "tls", "key": "tls.crt"}}}
    await world.admin.patch(SECRET_STORE, namespace, STORE, {"metadata": keep, "spec": {"provider": {"vault": vault}}})
    assert not await stores.is_stranded(management, push(namespace))

    await world.admin.create(SECRET, {"metadata": {"name": "tls", "namespace": namespace, **keep}})
    await world.admin._request("DELETE", NAMESPACE, None, namespace)
    assert not await stores.is_stranded(management, push(namespace)), "the message is outdated"
    assert await stores.is_stranded(management, push(namespace, "Vault is sealed"), is_final_check=True)

    certificate = await world.admin.patch(SECRET, namespace, "tls", {"metadata": {"finalizers": None}})
    await world.admin.delete(SECRET, namespace, "tls", certificate["metadata"]["uid"])
    assert await stores.is_stranded(management, push(namespace, "could not get secrets client"))
    for kind, name in ((SECRET_STORE, STORE), (PUSH_SECRET, "held")):
        await world.admin.patch(kind, namespace, name, {"metadata": {"finalizers": None}})
