"""Decides which quotas to send to Nova, Cinder and Neutron, what to record, and what `QuotasReady` reports.

An annotation on the order's K-ORC Project records each value that a service has confirmed. Only values that differ from
this record are sent, so an administrator's manual change stays until that key is edited in the ControlPlane.

A key leaves the record before its new value is sent. Otherwise, a request whose response is lost, followed by a revert
of the edit, would leave the new value in the service and the old one in the record.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from shlex import quote
from typing import Any, NamedTuple

from pydantic import Field, ValidationError

from workflows.api.child import Child
from workflows.api.meta import Model
from workflows.api.orders.keystoneproject import KeystoneProjectStatus
from workflows.api.plane_spec import QuotaValues, describe_quotas
from workflows.api.replay import replayed
from workflows.children.manifests import ChildManifests
from workflows.keystone import projects
from workflows.keystone.membership import condition_of
from workflows.keystoneproject import manifests, reasons
from workflows.reconcile.decision import Decision, Write, patch
from workflows.reconcile.observed import Observed, reference_to
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.poll_intervals import FIRST_PAUSE
from workflows.reconcile.times import parse_rfc3339
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, not_ready

RECORD = "c5c3.io/quotas"
"""Annotation of a K-ORC Project: a `_Record` as JSON."""
FIELD = "quotas"
"""The status field that mirrors the record. It is never read, because a target cluster's owner can write it."""
WAITING = not_ready(reasons.QUOTAS_READY, reasons.WAITING, "The quotas are set once ProjectReady is True.")

_NAMES = {"compute": "Nova", "volume": "Cinder", "network": "Neutron"}
_PRECEDENCE = (reasons.ENDPOINT_MISSING, reasons.QUOTAS_REFUSED, reasons.QUOTAS_IGNORED, reasons.QUOTAS_ERROR)


class _Record(Model):
    project_id: str = Field(alias="projectID")
    quotas: QuotaValues


@dataclass(frozen=True)
class Response:
    """The result of the request to one service.

    limits  the limits that the service reports after the request
    error   why the request has failed, or empty
    status  the HTTP status of a failure, or 0
    sent    False if the request was never sent
    """

    limits: Mapping[str, Any] = field(default_factory=dict)
    error: str = ""
    status: int = 0
    sent: bool = True

    @property
    def refused(self) -> bool:
        return self.status in (400, 403)

    @property
    def may_have_written(self) -> bool:
        return self.sent and not self.refused


UNANSWERED = Response(error="the request has no response yet")
_NOT_SENT = Response(error="the operator sends nothing while the order or its ControlPlane is paused", sent=False)


class _Problem(NamedTuple):
    reason: str
    message: str


@replayed
def desired_quotas(inputs: StepInput) -> QuotaValues:
    """Returns the quotas of the order's namespace assignment. They never apply to an existing project."""
    if inputs.plane is None or inputs.order.spec.get("existing"):
        return {}
    entry = inputs.plane.assignment(inputs.ref.namespace, inputs.ref.cluster)
    return entry.quotas.by_service if entry else {}


def provisioned_project(inputs: StepInput, children: ChildManifests, observed: Observed) -> Child | None:
    """Returns the order's K-ORC Project, if it still manages the project that the previous step has reported."""
    live = manifests.live_project(children, observed)
    if live is None or live.deleting or projects.is_import(live):
        return None
    reported_id = KeystoneProjectStatus.read(inputs.order.status).project_id
    return live if reported_id and live.status.id == reported_id else None


def decide_without_quotas(children: ChildManifests, verdict: Verdict, observed: Observed) -> Decision:
    """Returns the write that removes the record, so that quotas which are added again later are sent again."""
    project = manifests.live_project(children, observed)
    return Decision(verdict=verdict, writes=_record_writes(project, {}) if project else ())


def _record_writes(project: Child, confirmed: QuotaValues) -> tuple[Write, ...]:
    """Returns the write, if any, after which the Project records exactly these values."""
    text = None
    if confirmed:
        text = _Record(project_id=project.status.id, quotas=confirmed).model_dump_json(by_alias=True)
    if project.metadata.annotations.get(RECORD) == text:
        return ()
    return (patch(reference_to(project), {"metadata": {"annotations": {RECORD: text}}}),)


class QuotaPlan:
    """Compares the wanted quotas with the record that a Project had when the step began.

    unconfirmed  the wanted values that differ from the record
    urls         the URL of each service that has such values, unless the ControlPlane lacks it
    """

    def __init__(self, inputs: StepInput, children: ChildManifests, project: Child) -> None:
        self._inputs = inputs
        self._children = children
        self._wanted = desired_quotas(inputs)
        self._recorded = _recorded_quotas(project)
        self.project_id = project.status.id
        self.unconfirmed: QuotaValues = {}
        for service, limits in self._wanted.items():
            if differing := _differing_limits(limits, self._recorded.get(service, {})):
                self.unconfirmed[service] = differing
        endpoints = children.plane.spec.quota_endpoints
        self.urls: dict[str, str] = {service: url for service, url in endpoints if url and service in self.unconfirmed}

    def decide(self, responses: Mapping[str, Response], observed: Observed) -> Decision:
        """Returns the condition, and the write that updates the record. A service without a response got no request."""
        project = provisioned_project(self._inputs, self._children, observed)
        if project is None:
            return Decision(verdict=WAITING)
        confirmed = {}
        for service in self._wanted:
            if limits := self._confirmed_limits(service, responses.get(service, _NOT_SENT)):
                confirmed[service] = limits
        problems = [self._problem(service, responses.get(service, _NOT_SENT)) for service in self.unconfirmed]
        verdict = self._verdict([problem for problem in problems if problem], observed.now, has_tried=bool(responses))
        return Decision(verdict=verdict, writes=_record_writes(project, confirmed), fields={FIELD: confirmed or None})

    def _confirmed_limits(self, service: str, response: Response) -> dict[str, int]:
        """Returns the values that one service is known to have, for the keys that are still wanted."""
        recorded = self._recorded.get(service, {})
        limits = {}
        for key, value in sorted(self._wanted[service].items()):
            if value in (recorded.get(key), response.limits.get(key)):
                limits[key] = value
            elif key in recorded and not response.may_have_written:
                limits[key] = recorded[key]
        return limits

    def _problem(self, service: str, response: Response) -> _Problem | None:
        name = _NAMES[service]
        limits = _differing_limits(self.unconfirmed[service], response.limits)
        if not limits:
            return None
        listed = describe_quotas({service: limits})
        if service not in self.urls:
            return _Problem(
                reasons.ENDPOINT_MISSING,
                f"Cannot set {listed}, because the ControlPlane has no URL for {name} in spec.quotaEndpoints.{service}."
                f" Ask the platform team to run `{self._assign_command(service)}`.",
            )
        if response.refused:
            return _Problem(reasons.QUOTAS_REFUSED, f"{name} rejected {listed}: {response.error}.")
        if response.error:
            return _Problem(reasons.QUOTAS_ERROR, f"Cannot set {listed} in {name}: {response.error}.")
        return _Problem(
            reasons.QUOTAS_IGNORED,
            f"{name} accepted {listed} but did not apply it. Either {name} has no such quota, or it does not use its"
            " own quotas, as with unified limits.",
        )

    def _assign_command(self, service: str) -> str:
        """Returns a command that only adds the service's URL, because it repeats a value that the entry has."""
        ref = self._inputs.ref
        plane = self._children.plane
        entry = plane.assignment(ref.namespace, ref.cluster)
        assert entry is not None, "the quotas come from it"
        place = f"{entry.namespace}@{ref.cluster}" if ref.cluster else entry.namespace
        key, value = min(self._wanted[service].items())
        return f"c5c3-orders plane assign {plane.key} {quote(place)} --quota {quote(f'{service}.{key}={value}')}"

    def _verdict(self, problems: list[_Problem], now: datetime, *, has_tried: bool) -> Verdict:
        if not problems:
            message = f"The project's quotas were set to {describe_quotas(self._wanted)}."
            return Verdict(type=reasons.QUOTAS_READY, status=True, reason=reasons.QUOTAS_SET, message=message)
        problems.sort(key=lambda problem: _PRECEDENCE.index(problem.reason))
        reason = problems[0].reason
        message = " ".join(problem.message for problem in problems)
        if not has_tried:
            return not_ready(reasons.QUOTAS_READY, reason, message, REFRESH_SECONDS)
        # A date schedules the retry, because a poll does not contact the services.
        return Verdict(
            type=reasons.QUOTAS_READY, status=False, reason=reason, message=message, until=now + self._pause(now)
        )

    def _pause(self, now: datetime) -> timedelta:
        """Returns half of the time for which the condition has been False, from ten seconds to ten minutes."""
        condition = condition_of({"status": self._inputs.order.status}, reasons.QUOTAS_READY)
        since = parse_rfc3339(str(condition.get("lastTransitionTime"))) if condition.get("status") == "False" else None
        lasted = (now - (since or now)).total_seconds()
        return timedelta(seconds=min(max(FIRST_PAUSE, lasted / 2), REFRESH_SECONDS))


def _recorded_quotas(project: Child) -> QuotaValues:
    """Returns the recorded values. A record that is unreadable, or about another project, confirms nothing."""
    try:
        record = _Record.model_validate_json(project.metadata.annotations.get(RECORD, ""))
    except ValidationError:
        return {}
    return record.quotas if record.project_id == project.status.id else {}


def _differing_limits(limits: Mapping[str, int], others: Mapping[str, Any]) -> dict[str, int]:
    return {key: value for key, value in limits.items() if others.get(key) != value}
