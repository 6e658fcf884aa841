"""A decision: the verdict on a condition, and the writes that come next. Decisions stay inside one activity."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from enum import Enum
from typing import Any

from workflows.api.kinds import Kind
from workflows.reconcile.observed import Body, ObjectKey
from workflows.reconcile.verdict import Outcome, Verdict


class WriteOperation(Enum):
    """The operation of a write. A write to an existing object fails if that was replaced since it was read."""

    CREATE = "create, unless an object has the name"
    APPLY = "apply"
    PATCH = "merge the body into the object"
    DELETE = "delete, unless the object has changed since it was read"
    CLAIM = "claim a name against other orders"
    READ_CLAIM = "read who claims a name"
    READ_BESIDE_PLANES = "read the objects of this name beside all planes"
    UNLATCH = "patch the status so that the controller tries again, and then the metadata"
    WAKE = "patch the annotations, which ends the pause of a controller that is failing"
    DETACH = "patch the child, unless it has changed, so that its deletion leaves the external resource"


@dataclass(frozen=True, kw_only=True)
class Write:
    """A write that a decision requests. `namespace` and `name` identify the child; a claim has the Lease's name.

    if_unchanged  the write fails if the object has changed since it was read
    log           a line to log after the write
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
    context: str = ""
    denial_hint: str = ""

    @property
    def key(self) -> ObjectKey:
        return ObjectKey(self.kind, self.namespace, self.name)


@dataclass(frozen=True, kw_only=True)
class Decision:
    """A verdict and the next writes. The step decides again after these writes.

    writes  the writes in order; those with the same act and kind may run concurrently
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
