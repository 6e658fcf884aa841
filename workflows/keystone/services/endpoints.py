"""Decides on the endpoints of a service, for the kinds that register one.

K-ORC adopts any endpoint of the service that has the child's interface and URL, and its region if it has one.
`check_no_foreign_endpoint` shows that there is none. A write to an existing endpoint is guarded like any other
(`workflows.keystone.provision.updates`). K-ORC never changes a region, so an endpoint that an administrator has moved
to another region stays there.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from shlex import quote

from workflows.api.child import Child
from workflows.api.kinds import KORC_ENDPOINT
from workflows.children.manifests import Manifests
from workflows.children.state import ChildState, Phase, foreign_or_deleting, waiting_for_write
from workflows.keystone import ids, korc, lookup
from workflows.keystone.child import decide_child, force_korc_retry
from workflows.keystone.lookup import Lookup, LookupPending, ResourceFound, ResourceGone, look_up
from workflows.keystone.manifests import with_enabled
from workflows.keystone.provision import adoption, updates
from workflows.keystone.provision.probing import ManagedResource, MessageParts, repeat_if_stale
from workflows.reconcile.decision import Write, WriteOperation
from workflows.reconcile.observed import Body, Observed, reference_to
from workflows.reconcile.ownership import includes


def decide_endpoint(wanted: Body, children: Manifests, seen: Observed, joins: Mapping[str, Body]) -> ChildState:
    """Returns the endpoint's state and next writes. `decide_child` describes `joins`."""
    live = seen.of(wanted)
    probed = _managed_endpoint(wanted, children)
    if live is None or not live.status.id or foreign_or_deleting(live, children.marks):
        # The order has no active endpoint in Keystone, so there is no drift to check for before writing.
        return updates.with_probe_deletion(probed, seen, decide_child(wanted, children.marks, seen, joins))

    if adoption.declares_disabled(live):
        # Keep the endpoint disabled, because an order must never enable what an administrator has disabled.
        wanted = with_enabled(wanted, enabled=False)
    state = decide_child(wanted, children.marks, seen, joins)
    if any(due.act is WriteOperation.WAKE for due in state.writes):
        # This write retries after a K-ORC error. Keep reporting that error while the endpoint is checked for drift.
        return updates.check_drift_before_write(probed, live, wanted, seen, failure=state) or state
    if any(_makes_korc_write(due, live) for due in state.writes):
        return updates.check_drift_before_write(probed, live, wanted, seen) or state
    if state.writes:
        return state
    state = (
        updates.check_deleted_in_keystone(probed, live, wanted, seen)
        or updates.check_disabled(probed, live, wanted, seen)
        or _check_reported_region(live, wanted, children, seen)
        or updates.with_probe_deletion(probed, seen, state)
    )
    return ids.with_id_recorded(state, live)


def check_endpoint_unchanged(wanted: Body, live: Child, children: Manifests, seen: Observed) -> ChildState | None:
    """Reads the endpoint from Keystone by its id, and returns None if it was not changed by hand.

    Otherwise it returns the wait for that import, or the change: another URL, interface, region or `enabled`.
    """
    probed = _managed_endpoint(wanted, children)
    return _check_region(probed, live, children, seen) or updates.check_drift_before_write(probed, live, wanted, seen)


def _check_region(probed: ManagedResource, live: Child, children: Manifests, seen: Observed) -> ChildState | None:
    """Reports an endpoint that the probe has found in a region other than the plane's."""
    probe = seen.of(probed.probe)
    if probe is None or foreign_or_deleting(probe, children.marks):
        return None
    if probe.status.id != live.status.id or not _is_in_other_region(probe, children):
        return None
    message = (
        f"{probed.wording.subject} ({live.status.id}) is in region {region_of(probe)!r} and will not be moved"
        " automatically. The order resumes once an administrator has run:"
        f" {region_command(children.plane.region, live.status.id)}"
    )
    return ChildState(phase=Phase.FAILED, message=message, writes=repeat_if_stale(probed.probe, probe, seen))


def region_of(endpoint: Child) -> str:
    """Returns the region that K-ORC reports for an endpoint, or an empty string."""
    resource = endpoint.status.resource
    # K-ORC 2.6 reports no region, and later versions differ in the field's name.
    return str(resource.get("region") or resource.get("regionID") or "")


def region_command(region: str, id_: str) -> str:
    return f"openstack endpoint set --region {quote(region)} {id_}"


def could_adopt(wanted: Body, seen: Observed) -> bool:
    """True if writing `wanted` would make K-ORC search Keystone for an endpoint, and adopt a match.

    That is so for a new child, and for a child without an id whose URL is about to change.
    """
    live = seen.of(wanted)
    if live is None:
        return True
    if live.status.id or live.deleting:
        return False
    return bool(korc.declared_resource(live).get("url") != wanted["spec"]["resource"]["url"])


def check_no_foreign_endpoint(wanted: Sequence[Body], children: Manifests, seen: Observed) -> ChildState:
    """Looks for foreign endpoints with these interfaces and URLs. The state is READY if Keystone has none."""
    if not wanted:
        return ChildState(phase=Phase.READY)
    own_ids = {child.status.id for child in managed_endpoints(children, seen) if child.status.id}
    foreign = Lookup(
        probes=[_probe_manifest(endpoint, lookup.BY_FILTER, children) for endpoint in wanted],
        proof=_proof_manifest(children),
        marks=children.marks,
        message="Checking whether the service already has an endpoint with the requested interface and URL",
        is_empty=lambda probe: korc.import_found_nothing(probe) or probe.status.id in own_ids,
    )
    match look_up(foreign, seen):
        case LookupPending() as asking:
            return asking.state(Phase.PROBING)
        case ResourceFound(probe):
            return _report_collision(probe, seen)
        case ResourceGone():
            return ChildState(phase=Phase.READY)


def probes_of(wanted: Sequence[Body], children: Manifests) -> set[str]:
    """Returns the names of the imports that `check_no_foreign_endpoint` needs for these endpoints."""
    if not wanted:
        return set()
    names = {endpoint["metadata"]["name"] + lookup.BY_FILTER for endpoint in wanted}
    return names | {_proof_manifest(children)["metadata"]["name"]}


def managed_endpoints(children: Manifests, seen: Observed) -> list[Child]:
    """Returns the order's Endpoint children, without its probes."""
    endpoints = seen.of_kind(KORC_ENDPOINT)
    return [child for child in endpoints if children.marks.own(child.metadata) and "resource" in child.spec]


def _is_in_other_region(endpoint: Child, children: Manifests) -> bool:
    return region_of(endpoint) not in ("", children.plane.region)


def _check_reported_region(live: Child, wanted: Body, children: Manifests, seen: Observed) -> ChildState | None:
    """Handles an endpoint whose status has a region other than the plane's. Returns None for any other endpoint.

    An import checks where it is now. Once it is back in the plane's region, K-ORC is woken to update the status.
    """
    if not korc.up_to_date(live) or not _is_in_other_region(live, children):
        return None
    if obstacle := check_endpoint_unchanged(wanted, live, children, seen):
        return obstacle
    message = f"The endpoint {live.status.id} is back in its region. Waiting for K-ORC to refresh its status."
    return waiting_for_write(live, message, force_korc_retry(live, seen.now))


def _makes_korc_write(due: Write, live: Child) -> bool:
    """True if K-ORC makes the endpoint match the spec after this write. A change of the metadata alone does not."""
    if due.act is WriteOperation.APPLY:
        return not includes(live.spec, due.body["spec"])
    return due.act is WriteOperation.UNLATCH


def _probe_manifest(endpoint: Body, suffix: str, children: Manifests) -> Body:
    resource = endpoint["spec"]["resource"]
    filter_ = {field: resource[field] for field in (*adoption.ENDPOINT_FIELDS, "regionRef") if field in resource}
    name = endpoint["metadata"]["name"] + suffix
    body = lookup.temporary_child(KORC_ENDPOINT, name, children.plane.namespace, children.marks)
    return lookup.with_import_spec(body, children.plane.cred_ref, {"filter": filter_})


def _proof_manifest(children: Manifests) -> Body:
    name = children.name(f"endpoints{lookup.PROOF_AFTER}")
    return lookup.proof_for(name, KORC_ENDPOINT, children.marks, children.plane, children.plane.cred_ref)


def _managed_endpoint(wanted: Body, children: Manifests) -> ManagedResource:
    wording = MessageParts(
        named=f"the {wanted['spec']['resource']['interface']} endpoint",
        where="the catalog",
        recreate="Remove the endpoint from the order, wait until the order is Ready, and add the endpoint again.",
    )
    probe = _probe_manifest(wanted, lookup.PROBE, children)
    return ManagedResource(child=wanted, probe=probe, claim="", marks=children.marks, wording=wording)


def _report_collision(probe: Child, seen: Observed) -> ChildState:
    resource = korc.import_filter(probe)
    which = f" ({probe.status.id})" if probe.status.id else ""
    message = (
        f"The service has an endpoint with interface {resource['interface']} and URL {resource['url']!r} that this"
        f" order did not create{which}. The order will not adopt it. Use a different URL, or ask a Keystone"
        " administrator to delete it."
    )
    return ChildState(phase=Phase.COLLISION, message=message, writes=repeat_if_stale(reference_to(probe), probe, seen))
