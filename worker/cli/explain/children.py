"""Finds an order's children by label and ownership, with their controllers' messages.

Only the metadata of Secrets is requested, and only the holder of a claim is shown.
"""

import asyncio
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import datetime

from pydantic import Field

from activities.api.children.model import Child
from activities.api.children.naming import LABEL_LIMIT
from activities.api.children.ownership import OwnershipMarks
from activities.api.children.removal import ChildLocation
from activities.api.kubernetes.kinds import (
    EXTERNAL_SECRET,
    KORC_GROUP,
    KORC_PROJECT,
    LEASE,
    SECRET,
    VAULT_DYNAMIC_SECRET,
    Kind,
)
from activities.api.kubernetes.meta import Meta, Model, find_condition
from activities.api.orders.declaration import OrderKind
from activities.api.orders.identity import OrderRef, holder_identity
from activities.api.steps.decision import parse_child
from activities.api.text.times import rfc3339
from activities.clients.errors import NotServed
from activities.clients.kube.cluster import Cluster, Object
from activities.delivery.secret import delivered_name
from activities.keystone import korc, projects
from activities.keystone.lookups import findings
from worker.cli.arguments import MANAGEMENT
from worker.cli.cluster.clients import describe_error, is_forbidden


class MissingSections:
    """The parts that are missing from a report.

    failed  the first error of each part
    hidden  the parts that the user has no access to, or that the user's cluster does not have
    notes   why a part that only adds detail is missing
    """

    def __init__(self) -> None:
        self.failed: dict[str, str] = {}
        self.hidden: set[str] = set()
        self.notes: list[str] = []

    @contextmanager
    def reading(self, part: str, *, own_login: bool = True) -> Iterator[None]:
        """Records an error of the block under the name `part`, instead of raising it.

        own_login  the block uses the user's own login, so a 403 or a missing CRD only hides the part. With the
                   login of a target cluster's registration, they are failures
        """
        try:
            yield
        except Exception as error:
            if own_login and (is_forbidden(error) or isinstance(error, NotServed)):
                self.hidden.add(part)
            else:
                self.failed.setdefault(part, describe_error(error))

    @property
    def problems(self) -> tuple[str, ...]:
        """Returns the lines to print on stderr. Hidden parts are left out, because every tenant has some."""
        return (*(f"error: {line}" for line in self.errors), *self.notes)

    @property
    def errors(self) -> tuple[str, ...]:
        return tuple(f"{part} could not be read: {error}" for part, error in self.failed.items())

    @property
    def lines(self) -> tuple[str, ...]:
        """Returns the lines for the field `unread` of JSON and YAML, which also name the hidden parts."""
        hidden = [f"not shown, because you have no access: {', '.join(sorted(self.hidden))}"] if self.hidden else []
        return (*self.errors, *self.notes, *hidden)


class ExplainedChild(Model):
    """One child. `state` is there, ready, waiting, failed or deleting; `message` is its controller's."""

    kind: str
    cluster: str
    namespace: str
    name: str
    state: str
    message: str = Field("", serialization_alias="words")
    id: str = ""
    created: datetime | None = None


@dataclass(frozen=True)
class SearchScope:
    """Where to look for children: these kinds in a namespace (None for all), by the order's labels if `labelled`."""

    cluster: Cluster
    namespace: str | None
    kinds: tuple[Kind, ...]
    labelled: bool = True


def child_kinds_in(kinds: Iterable[OrderKind], *places: ChildLocation) -> tuple[Kind, ...]:
    """Returns the Kubernetes kinds of the children that orders of these `kinds` have in these `places`."""
    declared = (declaration for kind in kinds for declaration in kind.children)
    return tuple(dict.fromkeys(declaration.resource for declaration in declared if declaration.location in places))


async def search(
    order: OrderKind, scopes: Sequence[SearchScope], ref: OrderRef, uid: str, missing_sections: MissingSections
) -> list[ExplainedChild]:
    """Returns the order's children in these places. Failed reads are added to `missing_sections`."""
    marks = order.marks(ref, uid)
    queries = [(scope, kind) for scope in scopes for kind in scope.kinds]
    answers = await asyncio.gather(*(_list_in_scope(scope, kind, marks, missing_sections) for scope, kind in queries))
    children: dict[tuple[str, str, str, str], ExplainedChild] = {}
    for (scope, kind), items in zip(queries, answers, strict=True):
        for item in items:
            # A target cluster can return a malformed object, which must not hide the other children.
            with missing_sections.reading(f"a {kind.kind} in {scope.namespace or 'another namespace'}"):
                meta = Meta.model_validate(item["metadata"])
                if marks.owns(meta) or _is_fetched_secret(order, kind, meta, ref):
                    child = explained_child(kind, scope.cluster.name or MANAGEMENT, item)
                    children[child.kind, child.cluster, child.namespace, child.name] = child
    return sorted(children.values(), key=lambda child: (child.cluster, child.kind, child.name))


def _is_fetched_secret(order: OrderKind, kind: Kind, meta: Meta, ref: OrderRef) -> bool:
    """True for the Secret that External Secrets delivers. Older releases left it without labels."""
    beside = meta.namespace == ref.namespace and meta.name == delivered_name(ref)
    return kind is SECRET and EXTERNAL_SECRET in child_kinds_in([order], ChildLocation.ORDER) and beside


async def _list_in_scope(
    scope: SearchScope, kind: Kind, marks: OwnershipMarks, missing_sections: MissingSections
) -> list[Object]:
    if scope.labelled and any(len(value) > LABEL_LIMIT for value in marks.labels.values()):
        # No object can have a label this long, and the API server would reject it in a selector.
        return []
    labels = marks.labels if scope.labelled else None
    where = f"namespace {scope.namespace}" if scope.namespace else "other namespaces"
    with missing_sections.reading(f"children in {where}", own_login=not scope.cluster.name), suppress(NotServed):
        listed = await scope.cluster.list(kind, scope.namespace, labels=labels, metadata_only=kind is SECRET)
        return list(listed["items"])
    return []


def management_scope(order: OrderKind, management: Cluster, namespace: str | None) -> SearchScope:
    """Returns the place of any labelled child or claim in this namespace. None searches all namespaces."""
    return SearchScope(management, namespace, (*child_kinds_in([order], *ChildLocation), LEASE))


def explained_child(kind: Kind, cluster: str, raw: Object) -> ExplainedChild:
    """Derives a child's state from its object."""
    child = parse_child(kind, raw)
    meta = child.metadata
    state, message = _state_and_message(kind, child, raw)
    if child.deleting:
        state = "deleting"
        holders = f"finalizers: {', '.join(meta.finalizers) or 'none'}"
        message = f"{holders}; {message}" if message else holders
    return ExplainedChild(
        kind=kind.kind,
        cluster=cluster,
        namespace=meta.namespace,
        name=meta.name,
        state=state,
        message=message,
        id=child.status.id,
        created=meta.creation_timestamp,
    )


def _state_and_message(kind: Kind, child: Child, raw: Object) -> tuple[str, str]:
    if kind is LEASE:
        return "there", f"held by {holder_identity(raw) or 'nobody'}"
    if kind.group == KORC_GROUP:
        if (error := korc.terminal_error(child)) is not None:
            return "failed", error
        if (finding := findings.finding_of(child)) is not None:
            return "failed", f"{finding.reason} since {rfc3339(finding.since)}"
        return (
            ("ready", _retention_remark(child))
            if korc.is_up_to_date(child)
            else ("waiting", korc.latest_message(child))
        )
    ready = find_condition(child.status.conditions, "Ready")
    if ready is None:
        if not kind.group or kind == VAULT_DYNAMIC_SECRET:
            # Core kinds and VaultDynamicSecrets have no status, so only report that the object exists.
            return "there", ""
        return "waiting", "its controller has not reported a status yet"
    if ready.status == "True":
        return "ready", ""
    return "waiting", ready.message or ready.reason


def _retention_remark(child: Child) -> str:
    """Returns a remark on a project that outlives its order, and an empty string for any other child."""
    if projects.IMPORTS in child.metadata.labels:
        return "existing project: never changed or deleted by the operator"
    if child.kind == KORC_PROJECT and projects.is_retained(child):
        return "retained: the project is kept when the order is deleted"
    return ""
