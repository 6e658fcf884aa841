"""The probe: a K-ORC import that asks Keystone whether a resource with a name, or with an id, exists.

K-ORC does not read an import again once it has resolved. To ask again, the order deletes the probe and creates it
again.
"""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from activities.api.children.model import Child
from activities.api.children.naming import CLAIMS
from activities.api.children.ownership import OwnershipMarks
from activities.api.children.state import ChildState, Phase, check_foreign, matches_manifest
from activities.api.kubernetes.kinds import LEASE
from activities.api.steps.decision import Body, ObjectKey, Observed, Write, WriteOperation, mention, write
from activities.keystone import korc
from activities.keystone.children import adoption
from activities.keystone.children.lifecycle import switch_credentials_ref

PROBE_TRUST = timedelta(minutes=2)
"""The age at which a resolved probe is repeated. An import does not detect that its resource was deleted."""


@dataclass(frozen=True, kw_only=True)
class MessageParts:
    """The parts from which the messages about a resource are composed.

    title              the resource: `project 'billing'`
    scope              the scope in which the name is unique: `domain 'Default'`
    remedy             a sentence on how to resolve a collision
    remedy_if_claimed  replaces `remedy` if the resource is another order's, and so is in use
    remedy_if_renamed  a sentence on how to accept a rename in Keystone
    remedy_if_deleted  a sentence on how to recreate a resource that was deleted in Keystone
    """

    title: str
    scope: str
    remedy: str = ""
    remedy_if_claimed: str = (
        "This order resumes automatically if the other order is deleted. Otherwise, use a different name."
    )
    remedy_if_renamed: str = ""
    remedy_if_deleted: str = ""

    @property
    def subject(self) -> str:
        """Returns `title` with a capital letter, for the start of a sentence."""
        return self.title[0].upper() + self.title[1:]


@dataclass(frozen=True)
class ImmutableName:
    """Describes a name that an order can never change, for `activities.keystone.children.updates`.

    name_field  the field of the order's spec, such as `userName`
    claim_on    returns the name of the Lease for a service type (empty for other resources) and a name
    """

    name_field: str
    claim_on: Callable[[str, str], str]


@dataclass(frozen=True, kw_only=True)
class ManagedResource:
    """Describes a managed child, the import that probes for its resource, and the Lease that claims its name.

    immutable         None for a KeystoneService, which can replace a block with other names
    legacy_claim      the Lease by which earlier releases claimed all spellings (`activities.keystone.children.legacy`)
    adopt             the order may adopt an existing resource, so there is no probe
    is_same_resource  given the name and the `spec.resource` of a foreign K-ORC object, returns True if that object
                      manages the resource that the order would adopt
    any_generation    the child is ready once it is Available, even while K-ORC is still applying a later spec
    if_unchanged      an update fails if the child has changed since it was read, so that no such change is overwritten
    retain            whether the resource is to stay when the child is deleted; with None the child stays as it is
    """

    child: Body
    probe: Body
    claim: str
    marks: OwnershipMarks
    wording: MessageParts
    immutable: ImmutableName | None = None
    legacy_claim: str = ""
    adopt: bool = False
    is_same_resource: Callable[[str, dict[str, Any]], bool] = lambda _name, _resource: False
    any_generation: bool = False
    if_unchanged: bool = False
    retain: bool | None = None

    @property
    def probe_deletion(self) -> Write:
        return write(WriteOperation.DELETE, self.probe)

    def live_probe(self, observed: Observed) -> Child:
        """Returns the probe, which must exist. It does once `wait_for_probe` has returned None."""
        return observed.children[ObjectKey.of(self.probe)]


@dataclass(frozen=True, kw_only=True)
class ProbeWait:
    """The phase and the messages with which an order reports a probe that has no result yet.

    In the messages, `{named}` is the resource and `{report}` is K-ORC's latest message on the probe.
    """

    phase: Phase
    missing: str
    deleting: str
    pending: str


BEFORE_CREATION = ProbeWait(
    phase=Phase.PROBING,
    missing="Checking whether {named} already exists.",
    deleting="Waiting for an earlier K-ORC lookup of {named} to be deleted before checking Keystone again.",
    pending="Still checking whether {named} already exists. {report}",
)
BEFORE_WRITE = ProbeWait(
    phase=Phase.WAITING,
    missing="Checking whether {named} exists in Keystone.",
    deleting="Still checking whether {named} exists in Keystone. {report}",
    pending="Still checking whether {named} exists in Keystone. {report}",
)


def wait_for_probe(resource: ManagedResource, observed: Observed, wait: ProbeWait) -> ChildState | None:
    """Creates the probe and waits for its result. Returns None once it has one."""
    named = resource.wording.title
    probe = observed.get(resource.probe)
    if probe is None:
        creation = write(WriteOperation.CREATE, resource.probe)
        return ChildState(phase=wait.phase, message=wait.missing.format(named=named), writes=(creation,))

    if foreign := check_foreign(probe, resource.marks):
        return foreign

    if probe.deleting:
        message = wait.deleting.format(named=named, report=korc.quote_latest_message(probe))
        writes = switch_credentials_ref(probe, resource.probe["spec"]["cloudCredentialsRef"])
        return ChildState(phase=wait.phase, message=message, child=probe, writes=writes)

    if not matches_manifest(probe, resource.probe):
        # Recreate a probe whose filter is outdated, because it does not show which resource K-ORC would adopt or delete
        # now.
        message = f"The Keystone lookup of {named} is out of date and will be repeated."
        return ChildState(phase=wait.phase, message=message, writes=(resource.probe_deletion,))

    if korc.read_probe(probe) is korc.ImportResult.PENDING:
        message = wait.pending.format(named=named, report=korc.quote_latest_message(probe))
        writes = (resource.probe_deletion,) if has_lost_resource(probe) else ()
        return ChildState(phase=wait.phase, message=message, child=probe, writes=writes)
    return None


def check_name(
    resource: ManagedResource, child: Child, observed: Observed, after: datetime | None = None
) -> ChildState | None:
    """Probes for the child's name. Returns None if it is free, or if the order's own resource has it.

    Otherwise it returns the wait for the probe, or a collision. A probe is repeated if it is older than K-ORC's latest
    report on the child, or older than `after`.
    """
    if waiting := wait_for_probe(resource, observed, BEFORE_WRITE):
        return waiting
    probe = resource.live_probe(observed)

    if _is_older(probe, korc.reported_at(child)) or _is_older(probe, after):
        message = (
            f"Checking again whether {resource.wording.title} exists in Keystone, because the last check predates"
            f" the latest error of {mention(resource.child)}."
        )
        return ChildState(phase=Phase.WAITING, message=message, writes=(resource.probe_deletion,))

    if korc.read_probe(probe) is korc.ImportResult.ABSENT:
        return None
    own_id = adoption.known_id(child, adoption.trusted_ids(resource.marks, observed))
    if own_id and probe.status.id == own_id:
        return None
    return collision_state(resource, probe, observed)


def _is_older(probe: Child, time: datetime | None) -> bool:
    created_at = probe.metadata.creation_timestamp
    return created_at is not None and time is not None and created_at < time


def collision_state(resource: ManagedResource, probe: Child, observed: Observed) -> ChildState:
    """Reports that the probe has found a resource which the order did not create."""
    wording = resource.wording
    own_id = observed.ids.get(resource.child["kind"])
    exists = f"{wording.subject} exists in {wording.scope}"
    foreign = f"{exists} and this order did not create it. {wording.remedy}"
    if not own_id:
        message = f"{foreign} (An earlier order with the same name may have left it behind.)"
    elif own_id != probe.status.id:
        message = f"{foreign} The resource that this order created ({own_id}) no longer exists in Keystone."
    else:
        message = f"{exists}. This order created it, but its K-ORC object has since been deleted. {wording.remedy}"
    return ChildState(
        phase=Phase.COLLISION, message=message, writes=delete_stale_probe(resource.probe, probe, observed)
    )


def is_stale(probe: Child, observed: Observed) -> bool:
    """True if the probe is older than `PROBE_TRUST`, so that its result may be outdated."""
    return korc.age(probe, observed.now) > PROBE_TRUST


def delete_stale_probe(manifest: Body, probe: Child, observed: Observed) -> tuple[Write, ...]:
    """Deletes a stale probe, so that the next decision creates it again and notices a change in Keystone."""
    return (write(WriteOperation.DELETE, manifest),) if is_stale(probe, observed) else ()


def has_lost_resource(probe: Child) -> bool:
    """True if the probe had found a resource, and K-ORC has stopped because that was deleted."""
    return bool(probe.status.id) and korc.terminal_error(probe) is not None


def read_claim(namespace: str, lease: str) -> Write:
    """Returns the request to find out who holds the Lease `lease`, without claiming it."""
    return Write(operation=WriteOperation.READ_CLAIM, kind=LEASE, namespace=namespace, name=lease)


def acquire_claim(namespace: str, lease: str, label: str) -> Write:
    """Returns the write that claims a name with the Lease `lease`. `label` is the kind of name, such as `project`."""
    return Write(
        operation=WriteOperation.CLAIM,
        kind=LEASE,
        namespace=namespace,
        name=lease,
        body={"metadata": {"labels": {CLAIMS: label}}},
    )
