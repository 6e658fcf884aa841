"""Finds out through K-ORC's imports whether Keystone has a resource.

A **probe** is a temporary import of the resource, and a **proof** is a probe for a resource that always exists: the
recorded role on a served plane, otherwise the plane's domain.

K-ORC takes any 404 for a missing resource, although a gateway without a route sends one too. Version 2.6 also takes a
failed list for an empty one. So only an import that resolves shows that Keystone works. `look_up` has the one rule that
follows: a resource is gone if its probe is empty, and a proof that is made afterwards resolves within `TRUST`.

An outage could still end between the two. So callers also make a proof first wherever a wrong result would last: before
a resync or `revoke` records that a resource is gone, and as `Lookup.prior` when they confirm a deletion. After a
failed proof, `look_up` does too.

The probe before a creation (`provision.probing`) needs no proof, because the child cannot adopt a foreign resource.
"""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from activities.api.children.model import Child
from activities.api.children.ownership import OwnershipMarks
from activities.api.children.removal import SWEPT_WITH
from activities.api.children.state import ChildState, Phase, matches_manifest
from activities.api.kubernetes.kinds import KORC_DOMAIN, KORC_ROLE, Kind
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import Body, Observed, Write, WriteOperation, reference_to, write
from activities.keystone import korc
from activities.keystone.children.lifecycle import check_writable, force_korc_retry, switch_credentials_ref
from activities.keystone.lookups.collisions import has_lost_resource

TRUST = timedelta(seconds=30)
"""How long an import's result permits a write."""
_RETRY = timedelta(seconds=10)
"""The age at which an import is repeated if K-ORC has given it up."""

_UUID = re.compile("[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}", re.IGNORECASE)

PROBE = "-probe"
# Do not change these suffixes: after an upgrade or a rollback, the operator must find the objects that another release
# created.
BY_FILTER = "-search-probe"
PROOF_AFTER = "-answer-probe"
PROOF_BEFORE = "-before-probe"
PROOF_PRIOR = "-prior-probe"


def _is_absent(probe: Child) -> bool:
    return korc.read_probe(probe) is korc.ImportResult.ABSENT


@dataclass(frozen=True, kw_only=True)
class Lookup:
    """What to look up.

    probes    the manifests of the imports. The resource is found if any of them finds it
    proof     follows empty probes. Without it the resource is never gone, and an empty probe is repeated
    prior     a proof that precedes the probes, so that an outage which is under way cannot end right after them
    message   begins the message of `LookupPending`
    is_empty  True for a probe that has finished, and has found nothing that matters to the caller
    expires   the result permits a write, so a probe that is older than `TRUST` is repeated
    """

    probes: Sequence[Body]
    proof: Body | None = None
    prior: Body | None = None
    marks: OwnershipMarks
    message: str
    is_empty: Callable[[Child], bool] = _is_absent
    expires: bool = False


@dataclass(frozen=True)
class LookupPending:
    """There is no result yet.

    `probe` is the import that is waited for, and `is_rejected` is True if that is foreign.
    """

    message: str
    writes: tuple[Write, ...] = ()
    probe: Child | None = None
    is_rejected: bool = False

    def state(self, phase: Phase = Phase.WAITING) -> ChildState:
        phase = Phase.REFUSED if self.is_rejected else phase
        return ChildState(phase=phase, message=self.message, writes=self.writes, child=self.probe)


@dataclass(frozen=True)
class ResourceGone:
    """Keystone does not have the resource, as of the creation of `proof`."""

    proof: Child


@dataclass(frozen=True)
class ResourceFound:
    """Keystone has the resource. The probe's status may have only the id. If several resources match, it has no id."""

    probe: Child


def temporary_child(kind: Kind, name: str, namespace: str, marks: OwnershipMarks) -> dict[str, Any]:
    """Returns the manifest, without a spec, of a temporary child such as a probe or a proof."""
    return {"kind": kind, "metadata": {"name": name, "namespace": namespace, "labels": marks.labels}}


def is_importable(id_: str) -> bool:
    """True if K-ORC can import a resource by this id, which has to be a UUID.

    The first domain has the id `default`. Users and groups from LDAP have their name or a longer hash.
    """
    return _UUID.fullmatch(id_) is not None


def with_import_spec(body: Body, login: Body, import_spec: Body) -> dict[str, Any]:
    """Returns `body` with the spec of an import. `import_spec` is `{"id": ...}` or `{"filter": ...}`.

    `login` is the `cloudCredentialsRef` with which K-ORC looks the resource up.
    """
    return {**body, "spec": {"cloudCredentialsRef": login, "managementPolicy": "unmanaged", "import": import_spec}}


def proof_kind(plane: ControlPlane) -> Kind:
    return KORC_ROLE if plane.keystone_id else KORC_DOMAIN


def proof_for(name: str, for_kind: Kind, marks: OwnershipMarks, plane: ControlPlane, login: Body) -> dict[str, Any]:
    """Returns the manifest of a proof: an import of a resource that always exists, which K-ORC reads with `login`.

    for_kind  the kind of the children that the proof is made for. A removal of that kind removes the proof too
    """
    body = temporary_child(proof_kind(plane), name, plane.namespace, marks)
    body["metadata"]["annotations"] = {SWEPT_WITH: for_kind.kind}
    what = {"id": plane.keystone_id} if plane.keystone_id else {"filter": {"name": plane.admin_domain}}
    return with_import_spec(body, login, what)


def look_up(lookup: Lookup, observed: Observed) -> LookupPending | ResourceGone | ResourceFound:
    """Returns the lookup's result, or its next writes."""
    message = lookup.message
    if obstacle := _check_objects(lookup, observed):
        return obstacle

    probes = [live for live in map(observed.get, lookup.probes) if live is not None and not live.deleting]
    for probe in probes:
        if korc.read_probe(probe) is korc.ImportResult.RESOLVED and not lookup.is_empty(probe):
            if lookup.expires and not is_fresh(probe, observed.now):
                return LookupPending(message, (_delete(probe),))
            return ResourceFound(probe)
    if len(probes) < len(lookup.probes):
        return _create_probes(lookup, observed)

    pending = [probe for probe in probes if not lookup.is_empty(probe)]
    if pending or lookup.proof is None:
        # A probe on which K-ORC has stopped would never report, so it is deleted and then created again.
        given_up = [probe for probe in probes if is_given_up(probe, observed.now)]
        return pending_lookup(message, (pending or probes)[0], *map(_delete, given_up))

    proof = observed.get(lookup.proof)
    if proof is None:
        return pending_lookup(message, None, write(WriteOperation.CREATE, lookup.proof))
    if _resolved_in_time(proof) and not proof.deleting:
        return ResourceGone(proof)
    if not (proof.status.id or proof.status.conditions):
        # K-ORC has not reconciled the proof import yet, so keep waiting.
        return pending_lookup(message, proof)
    # Keystone did not answer the proof import in time, so an outage may have caused the empty results. Repeat the
    # probes.
    return pending_lookup(message, proof, *map(_delete, probes))


def confirm_resource_exists(probe: Body, message: str, marks: OwnershipMarks, observed: Observed) -> ChildState:
    """Looks up a resource that has to exist. The state is READY for `TRUST` after the probe has found it."""
    live = observed.get(probe)
    if live is not None and _may_have_just_resolved(live, observed.now):
        return pending_lookup(message, live).state()
    result = look_up(Lookup(probes=[probe], marks=marks, message=message, expires=True), observed)
    if isinstance(result, LookupPending):
        return result.state()
    return ChildState(phase=Phase.READY, child=observed.get(probe))


def pending_lookup(message: str, probe: Child | None, *writes: Write) -> LookupPending:
    """Returns a wait whose message quotes what K-ORC last reported on the probe."""
    if probe is not None:
        message = f"{message} ({korc.quote_latest_message(probe)})"
    return LookupPending(message, writes, probe)


def is_fresh(probe: Child, now: datetime) -> bool:
    """True if the probe has found its resource within the last `TRUST`."""
    return _is_resolved(probe) and now - (_resolved_at(probe) or now) <= TRUST


def is_given_up(probe: Child, now: datetime) -> bool:
    """True if K-ORC has stopped retrying the import, as after a 404, and the import is old enough to be repeated."""
    return korc.terminal_error(probe) is not None and now - (probe.metadata.creation_timestamp or now) >= _RETRY


def _check_objects(lookup: Lookup, observed: Observed) -> LookupPending | None:
    """Handles an import that is foreign, stuck or outdated. Returns None if all imports are usable."""
    for body in filter(None, (*lookup.probes, lookup.proof, lookup.prior)):
        live = observed.get(body)
        if live is None:
            continue
        if state := check_writable(live, body, lookup.marks, observed):
            is_foreign = state.phase is Phase.REFUSED
            if is_foreign or state.writes:
                return LookupPending(f"{lookup.message}: {state.message}", state.writes, is_rejected=is_foreign)
        elif switch := switch_credentials_ref(live, body["spec"]["cloudCredentialsRef"]):
            # Switch the import to the current credential, because K-ORC could neither resolve nor delete it with the
            # old one.
            return LookupPending(lookup.message, switch)
        elif body in lookup.probes and (has_lost_resource(live) or not matches_manifest(live, body)):
            # Recreate the outdated import, because K-ORC never repeats a resolved import, even if its filter changes.
            return LookupPending(lookup.message, (_delete(live),))
    return None


def _create_probes(lookup: Lookup, observed: Observed) -> LookupPending:
    """Creates the missing probes. A proof from an earlier round is deleted first, because it has to be newer."""
    former = observed.get(lookup.proof) if lookup.proof else None
    if lookup.proof is not None and former is not None:
        # Repeat the probes only once the proof shows that the outage is over, so that it cannot end right after them.
        return _await_proof(lookup, lookup.proof, former, observed) or pending_lookup(
            lookup.message, former, _delete(former)
        )
    missing = [write(WriteOperation.CREATE, probe) for probe in lookup.probes if observed.get(probe) is None]
    if lookup.prior is not None and missing:
        prior = observed.get(lookup.prior)
        if prior is None:
            return pending_lookup(lookup.message, None, write(WriteOperation.CREATE, lookup.prior))
        if waiting := _await_proof(lookup, lookup.prior, prior, observed):
            return waiting
        # Each round of probes needs its own proof.
        missing.append(_delete(prior))
    return pending_lookup(lookup.message, observed.get(lookup.probes[0]), *missing)


def _await_proof(lookup: Lookup, proof: Body, live: Child, observed: Observed) -> LookupPending | None:
    """Returns None once the proof has resolved, however late."""
    if live.deleting:
        return pending_lookup(lookup.message, live)
    if live.spec.get("import") != proof["spec"]["import"]:
        return pending_lookup(lookup.message, live, _delete(live))
    if _is_resolved(live):
        return None
    has_stopped = korc.terminal_error(live) is not None
    if has_stopped and observed.now - (korc.reported_at(live) or observed.now) >= _RETRY:
        return pending_lookup(lookup.message, live, force_korc_retry(live, observed.now))
    return pending_lookup(lookup.message, live)


def _delete(probe: Child) -> Write:
    return write(WriteOperation.DELETE, reference_to(probe))


def _is_resolved(probe: Child) -> bool:
    """True if the import has found its resource.

    The id is enough, because K-ORC reports nothing else if the resource's description is longer than its CRD allows.
    """
    return bool(probe.status.id) and korc.terminal_error(probe) is None


def _resolved_at(probe: Child) -> datetime | None:
    """Returns when the import found its resource. If K-ORC has reported only the id, returns when it was created."""
    return korc.reported_at(probe) if korc.is_up_to_date(probe) else probe.metadata.creation_timestamp


def _may_have_just_resolved(probe: Child, now: datetime) -> bool:
    """True if the probe looks outdated only because a busy K-ORC has reported its id, but not yet the time.

    The rest of the status may never come, so this holds for one more `TRUST` at most.
    """
    has_only_id = bool(probe.status.id) and not probe.status.conditions
    return has_only_id and TRUST < korc.age(probe, now) <= 2 * TRUST


def _resolved_in_time(probe: Child) -> bool:
    """True if the proof has found its resource within `TRUST` of its creation.

    A later success does not count, because Keystone may have been down during the probe before it.
    """
    if not _is_resolved(probe):
        return False
    if not korc.is_up_to_date(probe):
        # K-ORC has reported only the ID so far. If the import has conditions, they come from a failed attempt.
        return not probe.status.conditions
    created_at = probe.metadata.creation_timestamp
    resolved_at = _resolved_at(probe)
    if created_at is None or resolved_at is None:
        return True
    return resolved_at - created_at <= TRUST
