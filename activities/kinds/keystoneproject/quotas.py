"""Decides which quotas to send to Nova, Cinder and Neutron, what to record, and what `QuotasReady` reports.

An annotation on the order's K-ORC Project records each value that a service has confirmed. Only values that differ from
this record are sent. A resync first corrects the record with the limits that the services report.

A key leaves the record before its new value is sent. Otherwise, a request whose response is lost, followed by a revert
of the edit, would leave the new value in the service and the old one in the record.

A service rejects a whole request because of one key, so the record also lists the keys that were refused. Each of them
is sent alone, after the others.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from pydantic import AwareDatetime, Field, ValidationError

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.kubernetes.meta import Model
from activities.api.orders.identity import OrderRef
from activities.api.orders.verdict import REFRESH_SECONDS, Verdict, not_ready
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.plane_spec import SERVICE_NAMES, QuotaUsage, QuotaValues, describe_quotas
from activities.api.steps.decision import Decision, Observed, Write, patch, reference_to
from activities.api.steps.payloads import StepInput
from activities.api.steps.poll_intervals import FIRST_PAUSE
from activities.keystone import projects
from activities.keystone.children import adoption
from activities.kinds.keystoneproject import manifests, reasons

RECORD = "c5c3.io/quotas"
"""Annotation of a K-ORC Project: a `_Record` as JSON."""
FIELD = "quotas"
"""The status field that mirrors the record. It is never read, because a target cluster's owner can write it."""
WAITING = not_ready(reasons.QUOTAS_READY, reasons.WAITING, "The quotas are set once ProjectReady is True.")

_MOST_ERRORS = 3
_PRECEDENCE = (reasons.ENDPOINT_MISSING, reasons.QUOTAS_REFUSED, reasons.QUOTAS_IGNORED, reasons.QUOTAS_ERROR)


class _Failure(Model):
    """The values that the last attempt has left unconfirmed.

    since    when these values first failed, which determines the pause before a retry
    refused  each service's keys that got HTTP 400. The key that was tried longest ago is first, so that each one gets
             its turn even if an attempt runs out of time
    """

    quotas: QuotaValues
    since: AwareDatetime
    refused: dict[str, list[str]]


class _Record(Model):
    project_id: str = Field(alias="projectID")
    quotas: QuotaValues
    failure: _Failure | None = None
    overridden: QuotaValues | None = None
    """The limits that a resync has found and left, because another order has other quotas for the project."""


@dataclass(frozen=True)
class Response:
    """The result of one request to a service.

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
    def may_blame_a_key(self) -> bool:
        """True if a request with other keys could succeed."""
        return self.status == 400

    @property
    def may_have_written(self) -> bool:
        return self.sent and not self.refused


Responses = Mapping[str, Mapping[str, Response]]
"""By service and key, the response to the last request that had the key."""

_UNANSWERED = Response(error="the request has no response yet")
_NOT_SENT = Response(error="the operator sends nothing while the ControlPlane is paused", sent=False)


class _Problem(NamedTuple):
    reason: str
    message: str


def missing_class(plane: ControlPlane, name: str) -> Verdict:
    message = (
        f"The namespace assignment has quotaClass {name!r}, but ControlPlane {plane.key} has no valid class of that"
        " name in spec.quotaClasses. The project keeps its current limits until the platform team corrects that."
    )
    return not_ready(reasons.QUOTAS_READY, reasons.CLASS_NOT_FOUND, message, REFRESH_SECONDS)


def desired_quotas(ref: OrderRef, children: ChildManifests, project: Child) -> QuotaValues:
    """Returns the quotas that the order's namespace assignment has for the project of this child."""
    entry = children.plane.assignment(ref.namespace, ref.cluster)
    if entry is None:
        return {}
    name = adoption.name_of(project)
    return projects.quotas_of_project(entry, name, project.status.id, existing=projects.is_import(project))


def provisioned_project(inputs: StepInput, children: ChildManifests, observed: Observed) -> Child | None:
    """Returns the order's K-ORC Project, if it has quotas, and its ID is known to be that of the order's project."""
    live = manifests.confirmed_project(children, observed)
    return live if live is not None and desired_quotas(inputs.ref, children, live) else None


def decide_without_quotas(ref: OrderRef, children: ChildManifests, verdict: Verdict, observed: Observed) -> Decision:
    """Removes the record of a project without quotas, so that quotas which are added again later are sent again."""
    project = manifests.live_project(children, observed)
    if project is None or desired_quotas(ref, children, project):
        return Decision(verdict=verdict)
    return Decision(verdict=verdict, writes=_record_writes(project, {}, None))


def _record_writes(
    project: Child, confirmed: QuotaValues, failure: _Failure | None, overridden: QuotaValues | None = None
) -> tuple[Write, ...]:
    """Returns the write, if any, after which the Project has exactly this record."""
    text = None
    if confirmed or failure:
        record = _Record(project_id=project.status.id, quotas=confirmed, failure=failure, overridden=overridden)
        text = record.model_dump_json(by_alias=True, exclude_none=True)
    if project.metadata.annotations.get(RECORD) == text:
        return ()
    return (patch(reference_to(project), {"metadata": {"annotations": {RECORD: text}}}),)


class QuotaPlan:
    """Compares the wanted quotas with the record that a Project had when the step began."""

    def __init__(self, inputs: StepInput, children: ChildManifests, project: Child, now: datetime) -> None:
        self._inputs = inputs
        self._children = children
        self._started_at = now
        self._wanted = desired_quotas(inputs.ref, children, project)
        self._record = _read_record(project)
        self.project_id = project.status.id

    @property
    def unconfirmed(self) -> QuotaValues:
        """The wanted values that differ from the record."""
        return _differing_quotas(self._wanted, self._record.quotas)

    @property
    def all_urls(self) -> dict[str, str]:
        """The URL of each service with wanted values, unless the ControlPlane lacks it."""
        endpoints = self._children.plane.spec.quota_endpoints.by_service
        return {service: url for service, url in endpoints.items() if service in self._wanted}

    @property
    def urls(self) -> dict[str, str]:
        """The URLs of the services with unconfirmed values."""
        unconfirmed = self.unconfirmed
        return {service: url for service, url in self.all_urls.items() if service in unconfirmed}

    def differences(self, reported: Mapping[str, Mapping[str, QuotaUsage] | str]) -> QuotaValues:
        """Returns the reported limits of the wanted keys that differ from the record. An error reports nothing."""
        limits = {
            service: {key: quota.limit for key, quota in quotas.items() if key in self._wanted[service]}
            for service, quotas in reported.items()
            if not isinstance(quotas, str)
        }
        return _differing_quotas(limits, self._record.quotas)

    def correct_record(self, differences: QuotaValues, sharing: Iterable[Child]) -> None:
        """Records what the services have reported, so that the wanted values are sent again.

        sharing  the Projects of other orders with the same ID. If one has another value for a key, nothing is sent,
                 because the two orders would overwrite each other at every resync
        """
        theirs = (_read_record(project).quotas for project in sharing)
        if any(_has_conflict(quotas, self._wanted) for quotas in theirs):
            self._record = self._record.model_copy(update={"overridden": differences})
        else:
            quotas = _merged(self._record.quotas, differences)
            self._record = self._record.model_copy(update={"quotas": quotas, "overridden": None})

    def requests(self, service: str) -> list[dict[str, int]]:
        """Returns the limits of each request to this service, in order."""
        limits = self.unconfirmed[service]
        refused = self._refused_before(service)
        others = {key: value for key, value in limits.items() if key not in refused}
        alone = [{key: limits[key]} for key in refused]
        return [others, *alone] if others else alone

    def same_response(self, response: Response) -> Responses:
        """Returns this response for every key that is to be sent."""
        return {service: dict.fromkeys(self.unconfirmed[service], response) for service in self.urls}

    def decide_before_sending(self, observed: Observed) -> Decision:
        """Returns the write that removes the previous values from the record, because a response can be lost."""
        project = provisioned_project(self._inputs, self._children, observed)
        confirmed = self._confirmed_quotas(self.same_response(_UNANSWERED))
        writes = _record_writes(project, confirmed, self._record.failure) if project else ()
        return Decision(verdict=WAITING, writes=writes)

    def decide(self, responses: Responses, observed: Observed) -> Decision:
        """Returns the condition, and the write that updates the record. A key without a response was not sent."""
        project = provisioned_project(self._inputs, self._children, observed)
        if project is None:
            return Decision(verdict=WAITING)
        confirmed = self._confirmed_quotas(responses)
        failed = _differing_quotas(self._wanted, confirmed)
        failure = None
        overridden = None if responses or failed else self._overridden
        if not failed:
            message = f"The project's quotas were set to {describe_quotas(self._wanted)}."
            if overridden:
                message += (
                    f" It now has {describe_quotas(overridden)}, which is not corrected, because another namespace"
                    " assignment has other quotas for the same project."
                )
            verdict = Verdict(type=reasons.QUOTAS_READY, status=True, reason=reasons.QUOTAS_SET, message=message)
        elif responses:
            failure = self._next_failure(failed, responses)
            reason, message = self._summarize_problems(failed, responses)
            # A date schedules the retry, because a poll does not contact the services.
            retry = observed.now + _pause(observed.now - failure.since)
            verdict = Verdict(type=reasons.QUOTAS_READY, status=False, reason=reason, message=message, until=retry)
        else:
            failure = self._record.failure
            reason, message = self._summarize_problems(failed, responses)
            verdict = not_ready(reasons.QUOTAS_READY, reason, message, REFRESH_SECONDS)
        writes = _record_writes(project, confirmed, failure, overridden)
        return Decision(verdict=verdict, writes=writes, fields={FIELD: _merged(confirmed, overridden or {}) or None})

    @property
    def _overridden(self) -> QuotaValues | None:
        found = (self._record.overridden or {}).items()
        wanted = {
            service: {key: limits[key] for key in limits if key in self._wanted.get(service, ())}
            for service, limits in found
        }
        return _differing_quotas(wanted, self._wanted) or None

    def _confirmed_quotas(self, responses: Responses) -> QuotaValues:
        """Returns the values that the services are known to have, for the keys that are still wanted."""
        confirmed: QuotaValues = {}
        for service, limits in self._wanted.items():
            recorded = self._record.quotas.get(service, {})
            for key, value in sorted(limits.items()):
                response = responses.get(service, {}).get(key, _NOT_SENT)
                if value in (recorded.get(key), response.limits.get(key)):
                    confirmed.setdefault(service, {})[key] = value
                elif response.refused and key in response.limits:
                    confirmed.setdefault(service, {})[key] = response.limits[key]
                elif key in recorded and not response.may_have_written:
                    confirmed.setdefault(service, {})[key] = recorded[key]
        return confirmed

    def _refused_before(self, service: str) -> list[str]:
        keys = self._record.failure.refused.get(service, []) if self._record.failure else []
        return [key for key in keys if key in self.unconfirmed[service]]

    def _next_failure(self, failed: QuotaValues, responses: Responses) -> _Failure:
        refused = {}
        for service, limits in failed.items():
            just_now = [key for key, response in responses.get(service, {}).items() if response.may_blame_a_key]
            earlier = [key for key in self._refused_before(service) if key in limits and key not in just_now]
            refused[service] = earlier + just_now
        previous = self._record.failure
        # After an edit or any progress, start again with short pauses.
        since = previous.since if previous and previous.quotas == failed else self._started_at
        return _Failure(quotas=failed, since=since, refused=refused)

    def _summarize_problems(self, failed: QuotaValues, responses: Responses) -> _Problem:
        """Returns the first reason that applies, and a message with one sentence for each service and error."""
        problems = []
        for service, limits in failed.items():
            by_error: dict[tuple[str, bool], dict[str, int]] = {}
            for key, value in sorted(limits.items()):
                response = responses.get(service, {}).get(key, _NOT_SENT)
                by_error.setdefault((response.error, response.refused), {})[key] = value
            groups = list(by_error.items())
            if len(groups) > _MOST_ERRORS:
                # Quote only the first errors, because a service has another one for each key that it rejects.
                rest = {key: value for _, affected in groups[_MOST_ERRORS - 1 :] for key, value in affected.items()}
                groups[_MOST_ERRORS - 1 :] = [(("the errors are not shown", groups[-1][0][1]), rest)]
            for (error, refused), affected in groups:
                problems.append(self._problem(service, affected, error, refused=refused))
        problems.sort(key=lambda problem: _PRECEDENCE.index(problem.reason))
        return _Problem(problems[0].reason, " ".join(problem.message for problem in problems))

    def _problem(self, service: str, limits: dict[str, int], error: str, *, refused: bool) -> _Problem:
        name = SERVICE_NAMES[service]
        listed = describe_quotas({service: limits})
        if service not in self.urls:
            return _Problem(
                reasons.ENDPOINT_MISSING,
                f"Cannot set {listed}, because the ControlPlane has no URL for {name} in spec.quotaEndpoints.{service}."
                f" Ask the platform team to run `{self._assign_command(service)}`.",
            )
        if refused:
            return _Problem(reasons.QUOTAS_REFUSED, f"{name} rejected {listed}: {error}.")
        if error:
            return _Problem(reasons.QUOTAS_ERROR, f"Cannot set {listed} in {name}: {error}.")
        return _Problem(
            reasons.QUOTAS_IGNORED,
            f"{name} accepted {listed} but did not apply it. Either {name} has no such quota, or it does not use its"
            " own quotas, as with unified limits.",
        )

    def _assign_command(self, service: str) -> str:
        ref = self._inputs.ref
        plane = self._children.plane
        entry = plane.assignment(ref.namespace, ref.cluster)
        assert entry is not None, "the quotas come from it"
        return projects.command_to_add_quota_url(plane, entry, service)


def _pause(failing_for: timedelta) -> timedelta:
    """Returns half of the time since the first failure, from ten seconds to ten minutes."""
    return timedelta(seconds=min(max(FIRST_PAUSE, failing_for.total_seconds() / 2), REFRESH_SECONDS))


def _read_record(project: Child) -> _Record:
    """Returns the Project's record. One that is unreadable, or about another project, confirms nothing."""
    empty = _Record(project_id=project.status.id, quotas={})
    try:
        record = _Record.model_validate_json(project.metadata.annotations.get(RECORD, ""))
    except ValidationError:
        return empty
    return record if record.project_id == project.status.id else empty


def _differing_quotas(wanted: QuotaValues, others: QuotaValues) -> QuotaValues:
    """Returns the wanted values that `others` lacks."""
    differing: QuotaValues = {}
    for service, limits in wanted.items():
        for key, value in limits.items():
            if others.get(service, {}).get(key) != value:
                differing.setdefault(service, {})[key] = value
    return differing


def _has_conflict(first: QuotaValues, second: QuotaValues) -> bool:
    """True if the two have different values for the same key."""
    return any(
        key in second.get(service, ()) for service, limits in _differing_quotas(first, second).items() for key in limits
    )


def _merged(quotas: QuotaValues, overrides: QuotaValues) -> QuotaValues:
    return {service: quotas.get(service, {}) | overrides.get(service, {}) for service in quotas | overrides}
