"""What a decision receives, and what it returns. Decisions do no I/O."""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from enum import Enum
from typing import Any, NamedTuple

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import KORC_GROUP, SECRET, Kind
from activities.api.kubernetes.secret import decode_secret_data
from activities.api.orders.identity import OrderRef
from activities.api.orders.verdict import Outcome, Verdict
from activities.api.planes.plane_spec import ServiceQuotas
from activities.api.text.response_bodies import simplify_bodies

# -- input -------------------------------------------------------------------------------------------------------------
# The objects that a step has read, as its decisions receive them. A Secret's values are replaced by fingerprints.

Body = Mapping[str, Any]
"""A manifest: `kind`, `metadata` and `spec`. `kind` is a `Kind`, which the client sends as `apiVersion` and `kind`."""


class ObjectKey(NamedTuple):
    """Identifies an object. It includes the namespace, because tenants can reuse any name and labels in theirs."""

    kind: Kind
    namespace: str
    name: str

    @classmethod
    def of(cls, body: Body) -> ObjectKey:
        return cls(body["kind"], body["metadata"]["namespace"], body["metadata"]["name"])


@dataclass(frozen=True, kw_only=True)
class Observed:
    """The state that a step has observed.

    claims        the holder of each claim that was read, by the Lease's name
    absent        the objects that were read by name and did not exist
    departed      K-ORC's last message on each deleted object that this worker has seen, by its UID
    missing_crds  optional kinds whose CRD is not installed
    stranded      the children whose controller can no longer reach their external resource
    uid           the order's uid
    ids           the external ids in the order's status, by the kind of their child
    usage         for each project ID that was read, each service's quotas, or the error that replaced them

    deletion_policy    that of the order's spec, or empty
    resync_at          when the step began, in whole seconds, if a person has requested the reconciliation
    admin_ready_since  since when the ControlPlane reports that Keystone accepts its admin
    """

    children: Mapping[ObjectKey, Child] = field(default_factory=dict)
    claims: Mapping[str, str] = field(default_factory=dict)
    absent: frozenset[ObjectKey] = frozenset()
    departed: Mapping[str, str] = field(default_factory=dict)
    missing_crds: frozenset[Kind] = frozenset()
    stranded: frozenset[ObjectKey] = frozenset()
    order: OrderRef | None = None
    uid: str = ""
    ids: Mapping[Kind, str] = field(default_factory=dict)
    usage: Mapping[str, ServiceQuotas] = field(default_factory=dict)
    deletion_policy: str = ""
    resync_at: datetime | None = None
    admin_ready_since: datetime | None = None
    now: datetime

    def get(self, body: Body) -> Child | None:
        """Returns the live object that has the manifest's kind, namespace and name, regardless of its owner."""
        return self.children.get(ObjectKey.of(body))

    def of_kind(self, kind: Kind) -> list[Child]:
        return [child for child in self.children.values() if child.kind == kind]

    def has_read(self, body: Body) -> bool:
        """True if the object was read, whether or not it exists."""
        return ObjectKey.of(body) in self.children or ObjectKey.of(body) in self.absent


def reference(kind: Kind, namespace: str, name: str) -> dict[str, Any]:
    """Returns a minimal manifest that only identifies an object."""
    return {"kind": kind, "metadata": {"name": name, "namespace": namespace}}


def reference_to(child: Child) -> dict[str, Any]:
    return reference(child.kind, child.metadata.namespace, child.metadata.name)


def mention(body: Body) -> str:
    """Names the object for a message: `Secret team-a/nova-credentials`."""
    return f"{body['kind']} {body['metadata']['namespace']}/{body['metadata']['name']}"


def fingerprint(value: bytes) -> str:
    """Returns the digest by which decisions compare a Secret's value without seeing it. Empty for an empty value."""
    return hashlib.sha256(value).hexdigest() if value else ""


def parse_child(kind: Kind, raw: Mapping[str, Any], *, partial: bool = False) -> Child:
    """Parses an object of the API server. `partial` is True if only its metadata was requested."""
    fields = {**raw, "kind": kind, "partial": partial, "data": raw.get("data") or {}}
    if kind == SECRET:
        fields["data"] = {key: fingerprint(value) for key, value in decode_secret_data(raw).items()}
    if kind.group == KORC_GROUP and (status := raw.get("status")):
        conditions = status.get("conditions") or ()
        readable = [{**each, "message": simplify_bodies(each.get("message", ""))} for each in conditions]
        fields["status"] = {**status, "conditions": readable}
    return Child.model_validate(fields)


# -- result ------------------------------------------------------------------------------------------------------------
# A decision: the verdict on a condition, and the writes that come next. Decisions stay inside one activity.


class WriteOperation(Enum):
    """The operation of a write. A write to an existing object fails if that was replaced since it was read."""

    CREATE = "create, unless an object has the name"
    APPLY = "apply"
    PATCH = "merge the body into the object"
    DELETE = "delete, unless the object has changed since it was read"
    CLAIM = "claim a name against other orders"
    READ_CLAIM = "read who claims a name"
    READ_BESIDE_PLANES = "read the objects of this name beside all planes"
    READ_USAGE = "read the usage of the project whose ID is in the body"
    UNLATCH = "patch the status so that the controller tries again, and then the metadata"
    WAKE = "patch the annotations, which ends the pause of a controller that is failing"
    DETACH = "patch the child, unless it has changed, so that its deletion leaves the external resource"


class Fate(NamedTuple):
    """What a teardown has done with a project, schema or vhost, for the Temporal UI and `explain`."""

    resource: str
    is_kept: bool
    cause: str

    def __str__(self) -> str:
        return f"{'kept' if self.is_kept else 'deleted'} {self.resource}, because {self.cause}"


@dataclass(frozen=True, kw_only=True)
class Write:
    """A write that a decision requests. `namespace` and `name` identify the child; a claim has the Lease's name.

    if_unchanged  the write fails if the object has changed since it was read
    log           a line to log after the write
    event         the reason and the message of an Event to create on the ControlPlane after the write
    fate          what the write does to the data of a deleted order
    context       the prefix of the error message if the write fails
    denial_hint   advice for the end of that message if an admission policy denies the write
    """

    operation: WriteOperation
    kind: Kind
    name: str
    namespace: str = ""
    body: dict[str, Any] = field(default_factory=dict)
    if_unchanged: bool = False
    log: str = ""
    event: tuple[str, str] | None = None
    fate: Fate | None = None
    context: str = ""
    denial_hint: str = ""

    @property
    def key(self) -> ObjectKey:
        return ObjectKey(self.kind, self.namespace, self.name)


@dataclass(frozen=True, kw_only=True)
class Decision:
    """A verdict and the next writes. The step decides again after these writes.

    writes  the writes in order; those with the same operation and API group may run concurrently
    fields  the status fields to set
    linger  a controller may respond within seconds, so a step that has just written waits for it
    """

    verdict: Verdict
    writes: tuple[Write, ...] = ()
    fields: dict[str, Any] = field(default_factory=dict)
    linger: bool = False

    @property
    def outcome(self) -> Outcome:
        return Outcome(verdicts=(self.verdict,), fields=self.fields)


def write(
    operation: WriteOperation,
    desired: Body,
    *,
    if_unchanged: bool = False,
    log: str = "",
    context: str = "",
    denial_hint: str = "",
) -> Write:
    """Returns a write of this manifest. `Write` describes the options."""
    kind, namespace, name = ObjectKey.of(desired)
    return Write(
        operation=operation,
        kind=kind,
        namespace=namespace,
        name=name,
        body=dict(desired),
        if_unchanged=if_unchanged,
        log=log,
        context=context,
        denial_hint=denial_hint,
    )


def patch(
    target: Body,
    change: Body,
    *,
    operation: WriteOperation = WriteOperation.PATCH,
    if_unchanged: bool = False,
    log: str = "",
) -> Write:
    """Returns a write that merges `change` into the object that `target` identifies."""
    return replace(write(operation, target, if_unchanged=if_unchanged, log=log), body=dict(change))


def annotate(target: Body, annotation: str, value: str) -> Write:
    """Returns a write that sets one annotation. It is a patch, so that later applies leave the annotation in place."""
    return patch(target, {"metadata": {"annotations": {annotation: value}}})
