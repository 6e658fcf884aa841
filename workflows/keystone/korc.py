"""Interprets K-ORC's conditions, reasons and messages."""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import datetime, timedelta
from enum import Enum

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import KORC_GROUP, Kind
from workflows.api.meta import find
from workflows.children.waking import Attempts
from workflows.reconcile.observed import Seen
from workflows.reconcile.times import parsed

PENDING_EXTERNAL = "Waiting for OpenStack resource to be created externally"
AMBIGUOUS = "found more than one matching OpenStack resource during import"
REFRESHING = "Resource status will be refreshed"
VANISHED = "resource has been deleted from OpenStack"
ASSIGNED_UNSEEN = "role assignment succeeded but could not be found in OpenStack"
"""Reported on a RoleAssignment if the list after the PUT failed. K-ORC treats a failed list as empty."""

INVALID_CONFIGURATION = "InvalidConfiguration"
UNRECOVERABLE = "UnrecoverableError"

CLOUDS_YAML = "clouds.yaml"
"""The key under which K-ORC expects a login in a Secret."""
USERS_LOGIN = "mint-cloud"
"""The suffix of the Secret with a user's password login."""

STALLED_AFTER = timedelta(minutes=2)
REFUSAL_PATIENCE = timedelta(minutes=3)
"""How long Keystone may refuse a rotation before the order reports a failure. K-ORC retries most refusals forever."""
JUST = timedelta(seconds=10)
"""How long K-ORC's report that a resource exists counts as proof."""

UNLATCHED_AT = "c5c3.io/korc-transport-unlatched-at"
CLEARINGS = Attempts(UNLATCHED_AT, "c5c3.io/korc-transport-unlatches")
"""The clearings of a transport latch."""
_PAUSE_AFTER_REFUSAL = timedelta(minutes=2)


class Probe(Enum):
    """The result of a collision probe."""

    PENDING = "pending"
    ABSENT = "absent"
    RESOLVED = "resolved"


def up_to_date(child: Child) -> bool:
    """True if the child is Available with its current spec.

    `Progressing` is checked too, because K-ORC keeps `Available` True after Keystone has refused a change.
    """
    available, progressing = (find(child.status.conditions, each) for each in ("Available", "Progressing"))
    return (
        available is not None
        and available.status == "True"
        and available.observed_generation == child.metadata.generation
        and (progressing is None or (progressing.status == "False" and terminal(child) is None))
    )


def available(child: Child) -> bool:
    """True if the child is Available at any generation, as it is during an update."""
    condition = find(child.status.conditions, "Available")
    return condition is not None and condition.status == "True"


def finalizer(kind: Kind) -> str:
    """K-ORC's own finalizer on objects of the kind."""
    return f"{KORC_GROUP}/{kind.kind.lower()}"


def has_begun(child: Child) -> bool:
    """True if the child has K-ORC's finalizer. Without it, a deletion leaves the resource in Keystone."""
    return finalizer(child.kind) in child.metadata.finalizers


def terminal(child: Child) -> str | None:
    """K-ORC's message if it has stopped retrying at the current generation, else None."""
    progressing = find(child.status.conditions, "Progressing")
    if progressing is None or progressing.observed_generation != child.metadata.generation:
        return None
    return progressing.message if progressing.reason in (INVALID_CONFIGURATION, UNRECOVERABLE) else None


def http_status(message: str) -> int | None:
    """The HTTP status from Keystone in a K-ORC message; None if there was no response."""
    found = _ANSWERED.search(message)
    return int(found[1]) if found else None


_ANSWERED = re.compile(r"but got (\d{3})\b")


def login_refused(child: Child) -> bool:
    """True if Keystone has refused to issue a token. A 401 to another request concerns only that request's token."""
    return _TOKEN_REQUEST.search(words(child)) is not None


_TOKEN_REQUEST = re.compile(r"\[POST \S+/auth/tokens\], but got 401\b")


def has_users_login(child: Child) -> bool:
    """True if K-ORC logs in with a user's password for this object, and not as the plane's admin."""
    return str(child.spec["cloudCredentialsRef"]["secretName"]).endswith(USERS_LOGIN)


def conflicts(child: Child) -> bool:
    """Whether K-ORC has stopped because Keystone has the name already."""
    return http_status(terminal(child) or "") == 409


def idle(child: Child) -> bool:
    """True if K-ORC will not reconcile the object until its spec changes or `Progressing` is removed."""
    progressing = find(child.status.conditions, "Progressing")
    return (
        progressing is not None
        and progressing.status == "False"
        and progressing.observed_generation == child.metadata.generation
    )


def is_reported(child: Child) -> bool:
    """True if K-ORC's latest message is about the child's current spec."""
    progressing = find(child.status.conditions, "Progressing")
    return progressing is not None and progressing.observed_generation == child.metadata.generation


def retries(child: Child) -> bool:
    """True if K-ORC's last attempt has failed, and another follows."""
    progressing = find(child.status.conditions, "Progressing")
    return progressing is not None and progressing.reason == "TransientError"


def refresh_overdue(child: Child, now: datetime) -> bool:
    """True if K-ORC has announced a refresh and has not made it.

    After an update K-ORC relies on its own status write to reconcile again. If Keystone's cache returns the old
    resource once, the second status equals the first and causes no event.
    """
    progressing, since = find(child.status.conditions, "Progressing"), latched_since(child)
    announced = progressing is not None and progressing.status == "True" and progressing.message == REFRESHING
    return announced and since is not None and now - since > JUST


def just_fetched(child: Child, now: datetime) -> bool:
    """Whether K-ORC has read or made the resource in Keystone within the last seconds."""
    condition = find(child.status.conditions, "Available")
    since = condition.last_transition_time if condition and condition.status == "True" else None
    return since is not None and now - since < JUST


def vanished(child: Child) -> bool:
    """True if K-ORC has stopped because the resource was deleted in Keystone."""
    message = terminal(child)
    return bool(child.status.id) and message is not None and VANISHED in message


def read_probe(probe: Child) -> Probe:
    """The probe's result.

    Several matches count as resolved. So does an id alone, because K-ORC cannot report a resource whose description is
    longer than its CRD allows.
    """
    message = terminal(probe)
    if up_to_date(probe) or (probe.status.id and message is None):
        return Probe.RESOLVED
    if message is not None and AMBIGUOUS in message:
        return Probe.RESOLVED
    # An import by id stops at once if there is no such resource.
    by_id = "id" in (probe.spec.get("import") or {})
    gone = message is not None and by_id and not probe.status.id
    return Probe.ABSENT if gone or pending_external(probe) else Probe.PENDING


def pending_external(child: Child) -> bool:
    """True if an import has searched and found nothing."""
    available = find(child.status.conditions, "Available")
    return available is not None and available.status == "False" and PENDING_EXTERNAL in available.message


def stalled(child: Child, now: datetime) -> bool:
    """Whether an import has waited for its resource for longer than two minutes."""
    available = find(child.status.conditions, "Available")
    if available is None or not pending_external(child):
        return False
    since = available.last_transition_time
    return since is not None and now - since > STALLED_AFTER


def words(child: Child) -> str:
    """K-ORC's latest message on an object that is not Available, or a placeholder."""
    progressing = find(child.status.conditions, "Progressing")
    if progressing is not None and progressing.reason == "Success" and not idle(child):
        return "K-ORC has not reported on its latest change yet"
    for type_ in ("Progressing", "Available"):
        condition = find(child.status.conditions, type_)
        if condition is not None and condition.message:
            return condition.message
    return "K-ORC has not reported on it yet"


def quoted(child: Child) -> str:
    """The words, with K-ORC named once."""
    return f"K-ORC: {words(child)}".replace("K-ORC: K-ORC", "K-ORC")


AUTHENTICATION_FAILED = "AuthenticationFailed"
CREDENTIAL_DRIFT = "CredentialDrift"

_CLASSES = (
    (("No suitable endpoint could be found in the service catalog",), "CatalogEndpointMismatch"),
    (("identity:create_application_credential",), CREDENTIAL_DRIFT),
    (("x509",), "TLSVerificationFailed"),
    (("but got 401", "Unauthorized"), AUTHENTICATION_FAILED),
    (("no such host", "connection refused", "dial tcp", "i/o timeout", '"": '), "EndpointUnreachable"),
)
"""The last pattern matches any failed request once its URL is removed. Go reports `Post "https://…": EOF`."""
CLASSES = tuple(reason for _, reason in _CLASSES)
"""The reasons that classify waits on an External plane."""


def classify(message: str) -> str | None:
    """The first matching class of a K-ORC message, case-sensitive.

    URLs are ignored, because an id in them can contain any text.
    """
    without_urls = _URL.sub("", message)
    return next((reason for signals, reason in _CLASSES if any(signal in without_urls for signal in signals)), None)


_URL = re.compile(r"https?://[^\s\"\]]*")


def reports_outage(message: str) -> bool:
    """True if the message quotes a request that got no response, or a server's error."""
    status = http_status(message)
    if status is None:
        return classify(message) == "EndpointUnreachable"
    return status >= 500


def temporary(child: Child | None) -> bool:
    """True if the child can become Available without a change of the order."""
    return child is not None and (terminal(child) is None or transport_latched(child))


def classify_wait(plane: ControlPlane, waited_on: Iterable[Child]) -> tuple[str, str] | None:
    """Reason and message for a wait on an External plane, if K-ORC reports a known cause.

    The first match wins, in the given order of objects and the stored order of conditions. K-ORC's text is relayed
    verbatim.
    """
    if not plane.external:
        return None
    for child in waited_on:
        if up_to_date(child):
            continue
        for condition in child.status.conditions:
            reason = classify(condition.message)
            if reason is not None:
                hint = _MISMATCH_HINT.format(plane.endpoint_type, plane.spec.region) if reason == _MISMATCH else ""
                return reason, f"{plane.auth_url}: {condition.message}{hint}"
    return None


_MISMATCH = "CatalogEndpointMismatch"
_MISMATCH_HINT = (
    " (the catalog must publish an identity endpoint of interface {0!r} in region {1!r}: see the ControlPlane's"
    " spec.services.keystone.external.endpointType and spec.region)"
)


def transport_latched(child: Child) -> bool:
    """True if K-ORC has stopped although Keystone did not reject the request itself.

    The causes are a broken connection, a refused login, a busy or failing server, and a role assignment that K-ORC
    cannot find right after creating it.
    """
    progressing = find(child.status.conditions, "Progressing")
    if progressing is None or progressing.observed_generation != child.metadata.generation:
        return False
    if progressing.reason == UNRECOVERABLE:
        return ASSIGNED_UNSEEN in progressing.message
    status = http_status(progressing.message)
    answered = status is not None and status not in _TRANSIENT and (status < 500 or status == 501)
    return progressing.reason == INVALID_CONFIGURATION and not answered


_TRANSIENT = (401, 408, 429)
"""A refused login or a busy server. The request itself was not evaluated."""


def unlatch_due(child: Child, seen: Seen) -> bool:
    """True if the pause since the last clearing is over."""
    last = CLEARINGS.last(child, seen.now)
    if last is not None and login_refused(child):
        return seen.now - last > _PAUSE_AFTER_REFUSAL  # also on `resync`, because each attempt counts towards a lockout
    return CLEARINGS.is_due(child, seen)


def latched_since(child: Child) -> datetime | None:
    """When K-ORC latched it."""
    progressing = find(child.status.conditions, "Progressing")
    return progressing.last_transition_time if progressing else None


def password_expiry(user: Child) -> datetime | None:
    """When Keystone stops accepting the user's password, as K-ORC has read it; None if it never does."""
    return parse_time(str(user.status.resource.get("passwordExpiresAt") or ""))


def credential_expiry(credential: Child) -> datetime | None:
    """When an application credential expires, as K-ORC reports it or else as it was requested."""
    requested = (credential.spec.get("resource") or {}).get("expiresAt")
    return parse_time(str(credential.status.resource.get("expiresAt") or requested or ""))


parse_time = parsed
