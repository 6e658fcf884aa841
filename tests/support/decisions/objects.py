"""Builds an order's children in their healthy state, and copies of them that differ in one fact."""

from datetime import datetime, timedelta
from typing import Any

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import SECRET, Kind
from activities.api.kubernetes.meta import Condition
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import Body, ObjectKey, Observed, WriteOperation, reference_to
from activities.api.steps.payloads import ObservedOrder, StepInput
from activities.keystone.children.lifecycle import import_manifest, managed_manifest
from activities.keystone.korc import VANISHED
from tests.support.things import NOW, condition, korc, order, plane, project_manifests, stopped

ORDER = order()
PLANE = plane()
CHILDREN = project_manifests(ORDER, PLANE)
MARKS = CHILDREN.marks
ID = "1" * 32
OTHER_ID = "2" * 32


def ago(seconds: float) -> datetime:
    return NOW - timedelta(seconds=seconds)


def succeeded(seconds_ago: float = 0, generation: int = 3) -> tuple[Body, ...]:
    when = {"since": ago(seconds_ago), "generation": generation}
    return condition("Available", "True", "Success", **when), condition("Progressing", "False", "Success", **when)


def retrying(message: str = "but got 503", **more: Any) -> tuple[Body, ...]:
    return (condition("Progressing", "True", "TransientError", message, **more),)


OUTDATED = succeeded(generation=2)
LATCHED = stopped()
REJECTED = stopped("but got 400")
NOT_FOUND = stopped(VANISHED, "UnrecoverableError")
LOGIN_REJECTED = retrying("[POST https://keystone/v3/auth/tokens], but got 401")


def live(body: Body) -> Child:
    """The child of a manifest, just created and reported as Available."""
    annotations = body["metadata"].get("annotations")
    child = korc(
        *succeeded(), body={"spec": {}, **body}, id_=ID, age=timedelta(), annotations=annotations, recorded=False
    )
    return with_meta(child, uid=f"uid-{child.metadata.name}", resource_version="1")


def managed(kind: Kind, suffix: str, **resource: Any) -> Child:
    return found(live(managed_manifest(CHILDREN, kind, suffix, resource)), **resource)


def imported(kind: Kind, suffix: str, **filter_: Any) -> Child:
    return found(live(import_manifest(CHILDREN, kind, suffix, filter_)), **filter_)


def secret(suffix: str, data: dict[str, str] | None = None) -> Child:
    return with_data(with_meta(unreported(live(CHILDREN.child(SECRET, suffix))), finalizers=()), data or {})


def with_data(child: Child, data: dict[str, str]) -> Child:
    return child.model_copy(update={"data": data})


def with_meta(child: Child, **fields: Any) -> Child:
    return child.model_copy(update={"metadata": child.metadata.model_copy(update=fields)})


def with_spec(child: Child, **fields: Any) -> Child:
    return child.model_copy(update={"spec": child.spec | fields})


def with_status(child: Child, **fields: Any) -> Child:
    return child.model_copy(update={"status": child.status.model_copy(update=fields)})


def declaring(child: Child, **fields: Any) -> Child:
    return with_spec(child, resource=child.spec["resource"] | fields)


def found(child: Child, **fields: Any) -> Child:
    """K-ORC has read these fields from Keystone."""
    return with_status(child, resource=child.status.resource | fields)


def reporting(child: Child, conditions: tuple[Body, ...], **status: Any) -> Child:
    return with_status(child, conditions=tuple(map(Condition.model_validate, conditions)), **status)


def unreported(child: Child, conditions: tuple[Body, ...] = ()) -> Child:
    """K-ORC has reported no resource for the child."""
    return reporting(child, conditions, id="", resource={})


def annotated(child: Child, annotations: dict[str, str]) -> Child:
    return with_meta(child, annotations=child.metadata.annotations | annotations)


def aged(child: Child, seconds: float) -> Child:
    return with_meta(child, creation_timestamp=ago(seconds))


def foreign(child: Child) -> Child:
    return with_meta(child, labels={}, owner_references=())


def deleting(child: Child) -> Child:
    return with_meta(child, deletion_timestamp=NOW)


def detached(child: Child) -> Child:
    return with_spec(child, managedOptions={"onDelete": "detach"})


def without_login(child: Child) -> Child:
    return with_spec(child, cloudCredentialsRef={"secretName": "c5c3-let-go", "cloudName": "none"})


def restored(child: Child) -> Child:
    """A restore has set the child's finalizers."""
    fields = {"f:metadata": {"f:finalizers": {f'v:"{name}"': {} for name in child.metadata.finalizers}}}
    return with_meta(child, managed_fields=({"manager": "velero", "fieldsV1": fields},))


def key(child: Child) -> ObjectKey:
    return ObjectKey.of(reference_to(child))


def seen(*children: Child, **more: Any) -> Observed:
    return Observed(children={key(child): child for child in children}, **{"now": NOW, "uid": "uid-1", **more})


def inputs(over: ControlPlane | None = PLANE, status: Body | None = None, **spec: Any) -> StepInput:
    spec = {"controlPlaneRef": {"name": "cp", "namespace": "openstack"}, **spec}
    read = ObservedOrder(uid="uid-1", plane_key=PLANE.key, spec=spec, status=status or {})
    return StepInput(ref=ORDER, order=read, plane=over)


def allowing(**entry: Any) -> ControlPlane:
    """The ControlPlane with a namespace assignment for the order."""
    body = PLANE.model_dump(by_alias=True)
    body["spec"]["namespaceAssignments"] = [{"namespace": ORDER.namespace, **entry}]
    return ControlPlane.model_validate(body)


def writes(result: Any) -> list[tuple[WriteOperation, str]]:
    """The act and the name, without the order's prefix, of each write of a decision."""
    return [(write.operation, write.name.removeprefix(MARKS.prefix)) for write in getattr(result, "writes", result)]


def deleted(result: Any) -> list[str]:
    return [name for act, name in writes(result) if act is WriteOperation.DELETE]


def created(result: Any) -> list[Child]:
    """The children that a decision creates or applies, once K-ORC has reported them as Available."""
    return [
        live(write.body) for write in result.writes if write.operation in (WriteOperation.CREATE, WriteOperation.APPLY)
    ]


def synced(body: Body, status: str = "True", message: str = "") -> Child:
    """The child of a manifest, with the `Ready` condition of a controller other than K-ORC."""
    return reporting(live(body), (condition("Ready", status, message=message),), observed_generation=3)
