"""Orders, planes and K-ORC objects as the API server would hold them, for the pure tests."""

from datetime import UTC, datetime, timedelta
from typing import Any

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.kubernetes.kinds import KORC_PROJECT
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane
from activities.kinds.keystoneproject.manifests import marks

NOW = datetime(2026, 11, 30, 12, 0, 0, tzinfo=UTC)
PENDING = "Waiting for OpenStack resource to be created externally"
AMBIGUOUS = "invalid configuration: found more than one matching OpenStack resource during import"
REFUSED = "invalid configuration creating resource: Post https://k:5000/v3: dial tcp 10.0.0.1:5000: connection refused"


def order(name: str = "reporting", *, namespace: str = "team-a", cluster: str = "") -> OrderRef:
    return OrderRef(kind="KeystoneProject", cluster=cluster, namespace=namespace, name=name)


def plane(
    *, external: str = "", ready: bool = True, assigned: tuple[tuple[str, str], ...] = (), **admin: Any
) -> ControlPlane:
    keystone = {"mode": "External", "external": {"authURL": external}} if external else {"mode": "Managed"}
    entries = [
        {"namespace": namespace, **({"targetClusterRef": {"name": cluster}} if cluster else {})}
        for namespace, cluster in assigned
    ]
    return ControlPlane.model_validate(
        {
            "metadata": {"name": "cp", "namespace": "openstack", "uid": "plane"},
            "spec": {
                "services": {"keystone": keystone},
                "korc": {"adminCredential": admin},
                "namespaceAssignments": entries,
            },
            "status": {"conditions": [{"type": "AdminCredentialReady", "status": "True" if ready else "False"}]},
        }
    )


def project_manifests(ref: OrderRef, over: ControlPlane) -> ChildManifests:
    return ChildManifests(marks(ref), over)


def project_name(ref: OrderRef) -> str:
    """The name of a KeystoneProject's managed child."""
    return f"{marks(ref).prefix}project"


def probe_name(ref: OrderRef) -> str:
    return f"{project_name(ref)}-probe"


def condition(
    type_: str,
    status: str,
    reason: str = "",
    message: str = "",
    *,
    generation: int | None = 3,
    since: datetime | None = None,
) -> dict[str, Any]:
    # An older failure would be due for a wake-up.
    since = since or (NOW if reason == "TransientError" else NOW - timedelta(minutes=1))
    seen = {} if generation is None else {"observedGeneration": generation}
    return {"type": type_, "status": status, "reason": reason, "message": message,
            "lastTransitionTime": since.isoformat(), **seen}  # fmt: skip


def korc(
    *conditions: dict[str, Any],
    body: dict[str, Any] | None = None,
    id_: str = "",
    age: timedelta = timedelta(minutes=1),
    deleting: bool = False,
    finalizers: tuple[str, ...] | None = None,
    labels: dict[str, str] | None = None,
    annotations: dict[str, str] | None = None,
    recorded: bool = True,
) -> Child:
    """A K-ORC object at generation 3; `body` is what was applied. It has K-ORC's finalizer unless others are named.

    recorded  a managed child with its real name has its id in the annotation, unlike one of an earlier release
    """
    body = body or {
        "kind": KORC_PROJECT,
        "metadata": {"name": "child", "namespace": "openstack", "labels": {}},
        "spec": {},
    }
    if finalizers is None:
        finalizers = (f"openstack.k-orc.cloud/{body['kind'].kind.lower()}",)
    resource = body["spec"].get("resource", {})
    is_named = "url" in resource or not resource.get("name", "c5c3-new-").startswith("c5c3-new-")
    if recorded and id_ and is_named:
        annotations = {"c5c3.io/keystone-id": id_, **(annotations or {})}
    meta = {
        **body["metadata"],
        "uid": "0c7f6f0e-5d0b-4a53-8bd8-1a0e1a1b2c3d",
        "generation": 3,
        "creationTimestamp": (NOW - age).isoformat(),
        "finalizers": finalizers,
        "annotations": annotations or {},
        **({"labels": labels} if labels is not None else {}),
        **({"deletionTimestamp": NOW.isoformat()} if deleting else {}),
    }
    status = {"conditions": conditions, **({"id": id_, "resource": {"enabled": True}} if id_ else {})}
    return Child.model_validate({"kind": body["kind"], "metadata": meta, "spec": body["spec"], "status": status})


AVAILABLE = condition("Available", "True", "Success", "OpenStack resource is available")
SUCCESS = condition("Progressing", "False", "Success", "OpenStack resource is up to date")
ABSENT = (
    condition("Progressing", "True", "Progressing", PENDING),
    condition("Available", "False", "Progressing", PENDING),
)


def conflict(words: str) -> str:
    """A Keystone response that K-ORC does not retry."""
    return f"{words}: Expected HTTP 201 but got 409"


def stopped(message: str = REFUSED, reason: str = "InvalidConfiguration", **more: Any) -> tuple[dict[str, Any], ...]:
    """K-ORC has given up."""
    return (
        condition("Progressing", "False", reason, message, **more),
        condition("Available", "False", reason, message),
    )
