"""Decides on the endpoints of a service, for the kinds that register one.

K-ORC adopts any endpoint of the service that has the child's interface and URL, and its region if it has one.
`check_no_foreign_endpoint` shows that there is none. A write to an existing endpoint is guarded like any other
(`activities.keystone.children.updates`). K-ORC never changes a region, so an endpoint that an administrator has moved
to another region stays there.
"""

from collections.abc import Mapping, Sequence
from shlex import quote

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.children.ownership import includes
from activities.api.children.state import ChildState, Phase, foreign_or_deleting, waiting_for_write
from activities.api.kubernetes.kinds import KORC_ENDPOINT
from activities.api.steps.decision import Body, Observed, Write, WriteOperation, reference_to
from activities.keystone import korc
from activities.keystone.children import adoption, ids, updates
from activities.keystone.children.lifecycle import decide_child, force_korc_retry, with_enabled
from activities.keystone.lookups import existence
from activities.keystone.lookups.collisions import ManagedResource, MessageParts, delete_stale_probe
from activities.keystone.lookups.existence import Lookup, LookupPending, ResourceFound, ResourceGone, look_up


def decide_endpoint(
    desired: Body, children: ChildManifests, observed: Observed, dependencies: Mapping[str, Body]
) -> ChildState:
    """Returns the endpoint's state and next writes. `decide_child` describes `dependencies`."""
    live = observed.get(desired)
    resource = _managed_endpoint(desired, children)
    if live is not None and foreign_or_deleting(live, children.marks):
        live = None
    if live and (restoring := ids.check_dropped_id(live, observed.now)):
        return restoring
    if live is None or not live.status.id:
        # The order has no active endpoint in Keystone, so there is no drift to check for before writing.
        return updates.with_probe_deletion(
            resource, observed, decide_child(desired, children.marks, observed, dependencies)
        )

    if adoption.declares_disabled(live):
        # Keep the endpoint disabled, because an order must never enable what an administrator has disabled.
        desired = with_enabled(desired, enabled=False)
    state = decide_child(desired, children.marks, observed, dependencies)
    if any(next_write.operation is WriteOperation.WAKE for next_write in state.writes):
        # This write retries after a K-ORC error. Keep reporting that error while the endpoint is checked for drift.
        return updates.check_drift_before_write(resource, live, desired, observed, failure=state) or state
    if any(_makes_korc_write(next_write, live) for next_write in state.writes):
        return updates.check_drift_before_write(resource, live, desired, observed) or state
    if state.writes:
        return state
    state = (
        updates.check_deleted_in_keystone(resource, live, desired, observed)
        or updates.check_disabled(resource, live, desired, observed)
        or _check_reported_region(live, desired, children, observed)
        or updates.with_probe_deletion(resource, observed, state)
    )
    return ids.with_id_recorded(state, live)


def check_endpoint_unchanged(
    desired: Body, live: Child, children: ChildManifests, observed: Observed
) -> ChildState | None:
    """Reads the endpoint from Keystone by its id, and returns None if it was not changed by hand.

    Otherwise it returns the wait for that import, or the change: another URL, interface, region or `enabled`.
    """
    resource = _managed_endpoint(desired, children)
    return _check_region(resource, live, children, observed) or updates.check_drift_before_write(
        resource, live, desired, observed
    )


def _check_region(
    resource: ManagedResource, live: Child, children: ChildManifests, observed: Observed
) -> ChildState | None:
    """Reports an endpoint that the probe has found in a region other than the plane's."""
    probe = observed.get(resource.probe)
    if probe is None or foreign_or_deleting(probe, children.marks):
        return None
    if probe.status.id != live.status.id or not _is_in_other_region(probe, children):
        return None
    message = (
        f"{resource.wording.subject} ({live.status.id}) is in region {region_of(probe)!r} and will not be moved"
        " automatically. The order resumes once an administrator has run:"
        f" {region_command(children.plane.region, live.status.id)}"
    )
    return ChildState(phase=Phase.FAILED, message=message, writes=delete_stale_probe(resource.probe, probe, observed))


def region_of(endpoint: Child) -> str:
    """Returns the region that K-ORC reports for an endpoint, or an empty string."""
    resource = endpoint.status.resource
    # K-ORC 2.6 reports no region, and later versions differ in the field's name.
    return str(resource.get("region") or resource.get("regionID") or "")


def region_command(region: str, id_: str) -> str:
    return f"openstack endpoint set --region {quote(region)} {id_}"


def could_adopt(desired: Body, observed: Observed) -> bool:
    """True if writing `desired` would make K-ORC search Keystone for an endpoint, and adopt a match.

    That is so for a new child, and for a child without an id whose URL is about to change.
    """
    live = observed.get(desired)
    if live is None:
        return True
    if live.status.id or live.deleting:
        return False
    return bool(korc.declared_resource(live).get("url") != desired["spec"]["resource"]["url"])


def check_no_foreign_endpoint(desired: Sequence[Body], children: ChildManifests, observed: Observed) -> ChildState:
    """Looks for foreign endpoints with these interfaces and URLs. The state is READY if Keystone has none."""
    if not desired:
        return ChildState(phase=Phase.READY)
    own_ids = {child.status.id for child in managed_endpoints(children, observed) if child.status.id}
    foreign = Lookup(
        probes=[_probe_manifest(endpoint, existence.BY_FILTER, children) for endpoint in desired],
        proof=_proof_manifest(children),
        marks=children.marks,
        message="Checking whether the service already has an endpoint with the requested interface and URL",
        is_empty=lambda probe: korc.import_found_nothing(probe) or probe.status.id in own_ids,
    )
    match look_up(foreign, observed):
        case LookupPending() as asking:
            return asking.state(Phase.PROBING)
        case ResourceFound(probe):
            return _report_collision(probe, observed)
        case ResourceGone():
            return ChildState(phase=Phase.READY)


def probes_of(desired: Sequence[Body], children: ChildManifests) -> set[str]:
    """Returns the names of the imports that `check_no_foreign_endpoint` needs for these endpoints."""
    if not desired:
        return set()
    names = {endpoint["metadata"]["name"] + existence.BY_FILTER for endpoint in desired}
    return names | {_proof_manifest(children)["metadata"]["name"]}


def managed_endpoints(children: ChildManifests, observed: Observed) -> list[Child]:
    """Returns the order's Endpoint children, without its probes."""
    endpoints = observed.of_kind(KORC_ENDPOINT)
    return [child for child in endpoints if children.marks.owns(child.metadata) and "resource" in child.spec]


def _is_in_other_region(endpoint: Child, children: ChildManifests) -> bool:
    return region_of(endpoint) not in ("", children.plane.region)


def _check_reported_region(
    live: Child, desired: Body, children: ChildManifests, observed: Observed
) -> ChildState | None:
    """Handles an endpoint whose status has a region other than the plane's. Returns None for any other endpoint.

    An import checks where it is now. Once it is back in the plane's region, K-ORC is woken to update the status.
    """
    if not korc.is_up_to_date(live) or not _is_in_other_region(live, children):
        return None
    if obstacle := check_endpoint_unchanged(desired, live, children, observed):
        return obstacle
    message = f"The endpoint {live.status.id} is back in its region. Waiting for K-ORC to refresh its status."
    return waiting_for_write(live, message, force_korc_retry(live, observed.now))


def _makes_korc_write(next_write: Write, live: Child) -> bool:
    """True if K-ORC makes the endpoint match the spec after this write. A change of the metadata alone does not."""
    if next_write.operation is WriteOperation.APPLY:
        return not includes(live.spec, next_write.body["spec"])
    return next_write.operation is WriteOperation.UNLATCH


def _probe_manifest(endpoint: Body, suffix: str, children: ChildManifests) -> Body:
    resource = endpoint["spec"]["resource"]
    filter_ = {field: resource[field] for field in (*adoption.ENDPOINT_FIELDS, "regionRef") if field in resource}
    name = endpoint["metadata"]["name"] + suffix
    body = existence.temporary_child(KORC_ENDPOINT, name, children.plane.namespace, children.marks)
    return existence.with_import_spec(body, children.plane.cred_ref, {"filter": filter_})


def _proof_manifest(children: ChildManifests) -> Body:
    name = children.name(f"endpoints{existence.PROOF_AFTER}")
    return existence.proof_for(name, KORC_ENDPOINT, children.marks, children.plane, children.plane.cred_ref)


def _managed_endpoint(desired: Body, children: ChildManifests) -> ManagedResource:
    wording = MessageParts(
        title=f"the {desired['spec']['resource']['interface']} endpoint",
        scope="the catalog",
        remedy_if_deleted=(
            "Remove the endpoint from the order, wait until the order is Ready, and add the endpoint again."
        ),
    )
    probe = _probe_manifest(desired, existence.PROBE, children)
    return ManagedResource(child=desired, probe=probe, claim="", marks=children.marks, wording=wording)


def _report_collision(probe: Child, observed: Observed) -> ChildState:
    resource = korc.import_filter(probe)
    which = f" ({probe.status.id})" if probe.status.id else ""
    message = (
        f"The service has an endpoint with interface {resource['interface']} and URL {resource['url']!r} that this"
        f" order did not create{which}. The order will not adopt it. Use a different URL, or ask a Keystone"
        " administrator to delete it."
    )
    return ChildState(
        phase=Phase.COLLISION, message=message, writes=delete_stale_probe(reference_to(probe), probe, observed)
    )
