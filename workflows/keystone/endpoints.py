"""Decides on the endpoints of a service, for the kinds that register one.

K-ORC adopts any endpoint of the service that has the child's interface and URL, and its region if it has one.
`decide_unused` shows that there is none. A write to an existing endpoint is guarded like any other
(`workflows.keystone.updates`). K-ORC never changes a region, so a moved endpoint stays where it is.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from shlex import quote

from workflows.api.child import Child
from workflows.api.kinds import KORC_ENDPOINT
from workflows.children.manifests import Manifests
from workflows.children.state import ChildState, Phase, as_declared, foreign_or_deleting
from workflows.keystone import adoption, answers, korc, updates
from workflows.keystone.child import decide_child, unlatch
from workflows.keystone.probing import Probed, Wording, is_spent, is_stale
from workflows.reconcile.decision import Act, Write, write
from workflows.reconcile.observed import Body, Seen
from workflows.reconcile.ownership import includes


def decide_endpoint(wanted: Body, children: Manifests, seen: Seen, joins: Mapping[str, Body]) -> ChildState:
    """The endpoint's state and next writes. `decide_child` describes `joins`."""
    live = seen.of(wanted)
    probed = _probed(wanted, children)
    if live is None or not live.status.id or foreign_or_deleting(live, children.marks):
        return updates.without_probe(probed, seen, decide_child(wanted, children.marks, seen, joins))
    if adoption.declares_disabled(live):
        wanted = {**wanted, "spec": {**wanted["spec"], "resource": {**wanted["spec"]["resource"], "enabled": False}}}
    state = decide_child(wanted, children.marks, seen, joins)
    if any(_wakes(each, live) for each in state.writes):
        return updates.once_found_by_id(probed, live, wanted, seen, state)
    if state.writes:
        return state
    return (
        updates.if_vanished(probed, live, wanted, seen)
        or updates.while_disabled(probed, live, wanted, seen)
        or _if_reported_elsewhere(live, wanted, children, seen)
        or updates.without_probe(probed, seen, state)
    )


def once_found_in_place(wanted: Body, live: Child, children: Manifests, seen: Seen, state: ChildState) -> ChildState:
    """Returns `state` if an import by id finds the endpoint enabled, as declared, and in no other region."""
    probed = _probed(wanted, children)
    probe = seen.of(probed.probe)
    is_imported = probe is not None and children.marks.own(probe.metadata) and probe.status.id == live.status.id
    if probe is None or not is_imported or probe.deleting or not _is_elsewhere(probe, children):
        return updates.once_found_by_id(probed, live, wanted, seen, state)
    message = (
        f"{probed.wording.subject} ({live.status.id}) is in region {region_of(probe)!r}, and is left there. The order"
        f" goes on once an administrator has run: {region_command(children.plane.region, live.status.id)}"
    )
    again = (write(Act.DELETE, probed.probe),) if is_stale(probe, seen) else ()
    return ChildState(phase=Phase.FAILED, message=message, writes=again)


def region_of(endpoint: Child) -> str:
    """The reported region, or empty. K-ORC 2.6 reports none, and later versions differ in the field's name."""
    resource = endpoint.status.resource
    return str(resource.get("region") or resource.get("regionID") or "")


def region_command(region: str, id_: str) -> str:
    return f"openstack endpoint set --region {quote(region)} {id_}"


def could_adopt(wanted: Body, seen: Seen) -> bool:
    """True if K-ORC would search for the endpoint after the child's next write."""
    live = seen.of(wanted)
    if live is None:
        return True
    same_url = (live.spec.get("resource") or {}).get("url") == wanted["spec"]["resource"]["url"]
    return not (live.status.id or live.deleting or same_url)


def decide_unused(wanted: Sequence[Body], children: Manifests, seen: Seen) -> ChildState:
    """READY once Keystone has shown that only the order's own children have endpoints like these."""
    message = "Checking whether the service has an endpoint with that interface and URL"
    own_ids = {child.status.id for child in _managed(children, seen)}
    pending: list[Body] = []
    for endpoint in wanted:
        search = _search(endpoint, children)
        live = seen.of(search)
        if live is None or live.deleting or (korc.pending_external(live) and as_declared(live, search)):
            pending.append(search)
            continue
        if obstacle := foreign_or_deleting(live, children.marks):
            return obstacle
        if not as_declared(live, search) or is_spent(live):
            return ChildState(phase=Phase.PROBING, message=f"{message}.", writes=(write(Act.DELETE, search),))
        if korc.read_probe(live) is not korc.Probe.RESOLVED:
            pending.append(search)
        elif not live.status.id or live.status.id not in own_ids:
            return _collision(endpoint, search, live, seen)
    if not pending:
        return ChildState(phase=Phase.READY)
    empty = all((live := seen.of(search)) is not None and korc.pending_external(live) for search in pending)
    state = answers.decide_absent(pending, _answer(children), message, seen, empty=empty)
    return state if state.ready else replace(state, phase=Phase.PROBING)


def searches_of(wanted: Sequence[Body], children: Manifests) -> set[str]:
    """The names of the imports that `decide_unused` needs for these endpoints."""
    imports = [*(_search(each, children) for each in wanted), _answer(children)] if wanted else []
    return {each["metadata"]["name"] for each in imports}


def _is_elsewhere(endpoint: Child, children: Manifests) -> bool:
    return region_of(endpoint) not in ("", children.plane.region)


def _if_reported_elsewhere(live: Child, wanted: Body, children: Manifests, seen: Seen) -> ChildState | None:
    """K-ORC has last seen the endpoint in another region. It is woken once an import finds the endpoint back."""
    if not (korc.up_to_date(live) and _is_elsewhere(live, children)):
        return None
    message = f"The endpoint {live.status.id} is back in its region. K-ORC reads it again."
    wake = ChildState(phase=Phase.WAITING, message=message, writes=(unlatch(live, seen.now),), child=live)
    return once_found_in_place(wanted, live, children, seen, wake)


def _managed(children: Manifests, seen: Seen) -> list[Child]:
    endpoints = seen.of_kind(KORC_ENDPOINT)
    return [each for each in endpoints if children.marks.own(each.metadata) and "resource" in each.spec]


def _wakes(due: Write, live: Child) -> bool:
    """A change of the metadata alone does not wake K-ORC."""
    return due.act in (Act.UNLATCH, Act.WAKE) or (due.act is Act.APPLY and not includes(live.spec, due.body["spec"]))


def _import(endpoint: Body, suffix: str, children: Manifests) -> Body:
    resource = endpoint["spec"]["resource"]
    filter_ = {field: resource[field] for field in (*adoption.ENDPOINT_FIELDS, "regionRef") if field in resource}
    name = endpoint["metadata"]["name"] + suffix
    body = answers.helper(KORC_ENDPOINT, name, children.plane.namespace, children.marks)
    return answers.importing(body, children.plane.cred_ref, {"filter": filter_})


def _search(endpoint: Body, children: Manifests) -> Body:
    return _import(endpoint, answers.SEARCH, children)


def _answer(children: Manifests) -> Body:
    name = children.name(f"endpoints{answers.ANSWER}")
    return answers.proof(name, KORC_ENDPOINT, children.marks, children.plane, children.plane.cred_ref)


def _probed(wanted: Body, children: Manifests) -> Probed:
    wording = Wording(
        named=f"the {wanted['spec']['resource']['interface']} endpoint",
        where="the catalog",
        recreate="Take the endpoint out of the order, wait until that is Ready, and put it back.",
    )
    probe = _import(wanted, answers.PROBE, children)
    return Probed(child=wanted, probe=probe, claim="", marks=children.marks, wording=wording)


def _collision(endpoint: Body, search: Body, found: Child, seen: Seen) -> ChildState:
    resource = endpoint["spec"]["resource"]
    which = f" ({found.status.id})" if found.status.id else ""  # K-ORC reports no id if several match
    message = (
        f"The service has a {resource['interface']} endpoint with the URL {resource['url']!r} that this order did not"
        f" create{which}. It is never taken over: declare another URL, or ask Keystone's administrator to delete it."
    )
    again = (write(Act.DELETE, search),) if is_stale(found, seen) else ()
    return ChildState(phase=Phase.COLLISION, message=message, writes=again)
