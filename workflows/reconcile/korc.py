"""What K-ORC's conditions mean (contracts 4.1, 4.14, 5). The only place that knows K-ORC's words."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable
from datetime import datetime, timedelta
from enum import Enum

from workflows.api.controlplane import ControlPlane
from workflows.api.korc import GROUP, KorcObject
from workflows.api.meta import find

PENDING_EXTERNAL = "Waiting for OpenStack resource to be created externally"
AMBIGUOUS = "found more than one matching OpenStack resource during import"
VANISHED = "resource has been deleted from OpenStack"
ASSIGNED_UNSEEN = "role assignment succeeded but could not be found in OpenStack"
"""Of a RoleAssignment: the list that follows the PUT failed, which K-ORC takes for an empty one."""

INVALID_CONFIGURATION = "InvalidConfiguration"
UNRECOVERABLE = "UnrecoverableError"

STALLED_AFTER = timedelta(minutes=2)
JUST = timedelta(seconds=10)
"""How long K-ORC's word that a resource exists counts as proof that it still does."""

UNLATCHED_AT = "c5c3.io/korc-transport-unlatched-at"
"""Annotation with the time of the last clearing of a transport latch, RFC 3339 in UTC."""
UNLATCHES = "c5c3.io/korc-transport-unlatches"
"""Annotation with the number of clearings that have followed each other."""
UNLATCH_BACKOFF = timedelta(seconds=30)
UNLATCH_LONGEST = timedelta(minutes=2)


class Probe(Enum):
    """What a collision probe says."""

    PENDING = "pending"
    ABSENT = "absent"
    RESOLVED = "resolved"


def up_to_date(child: KorcObject) -> bool:
    """Available as it is declared now. K-ORC keeps `Available` True for a change that Keystone has refused; then it is
    `Progressing`, or has stopped.
    """
    available, progressing = (find(child.status.conditions, each) for each in ("Available", "Progressing"))
    return (
        available is not None
        and available.status == "True"
        and available.observed_generation == child.metadata.generation
        and (progressing is None or (progressing.status == "False" and terminal(child) is None))
    )


def available(child: KorcObject) -> bool:
    """Available, for whatever generation: what a child is that is being changed meanwhile."""
    condition = find(child.status.conditions, "Available")
    return condition is not None and condition.status == "True"


def finalizer(kind: str) -> str:
    """K-ORC's own finalizer on objects of the kind; without it K-ORC has not begun with the object."""
    return f"{GROUP}/{kind.lower()}"


def terminal(child: KorcObject) -> str | None:
    """K-ORC's words when it has stopped retrying at the current generation, else None."""
    progressing = find(child.status.conditions, "Progressing")
    if progressing is None or progressing.observed_generation != child.metadata.generation:
        return None
    return progressing.message if progressing.reason in (INVALID_CONFIGURATION, UNRECOVERABLE) else None


def http_status(message: str) -> int | None:
    """The status of Keystone's answer that K-ORC relays, or None: then there was no answer."""
    found = _ANSWERED.search(message)
    return int(found[1]) if found else None


_ANSWERED = re.compile(r"but got (\d{3})\b")


def conflicts(child: KorcObject) -> bool:
    """Whether K-ORC has stopped because Keystone has the name already."""
    return http_status(terminal(child) or "") == 409


def idle(child: KorcObject) -> bool:
    """Whether K-ORC looks at the object again only after a change of its spec, or without a word on progress."""
    progressing = find(child.status.conditions, "Progressing")
    return (
        progressing is not None
        and progressing.status == "False"
        and progressing.observed_generation == child.metadata.generation
    )


def just_fetched(child: KorcObject, now: datetime) -> bool:
    """Whether K-ORC has read or made the resource in Keystone within the last seconds."""
    condition = find(child.status.conditions, "Available")
    since = condition.last_transition_time if condition and condition.status == "True" else None
    return since is not None and now - since < JUST


def vanished(child: KorcObject) -> bool:
    """Whether what it had found in Keystone is no more, and K-ORC has given it up for that."""
    words = terminal(child)
    return bool(child.status.id) and words is not None and VANISHED in words


def read_probe(probe: KorcObject) -> Probe:
    """The probe's verdict. Several matches are a match: something exists (doubt 12.16). So is an id alone, because
    K-ORC cannot report a resource whose description is longer than its own kind admits.
    """
    words = terminal(probe)
    if up_to_date(probe) or (probe.status.id and words is None):
        return Probe.RESOLVED
    if words is not None and AMBIGUOUS in words:
        return Probe.RESOLVED
    # An import by id stops at once if there is no such resource.
    by_id = "id" in (probe.spec.get("import") or {})
    gone = words is not None and by_id and not probe.status.id
    return Probe.ABSENT if gone or pending_external(probe) else Probe.PENDING


def pending_external(child: KorcObject) -> bool:
    """Whether an import has looked and found nothing."""
    available = find(child.status.conditions, "Available")
    return available is not None and available.status == "False" and PENDING_EXTERNAL in available.message


def stalled(child: KorcObject, now: datetime) -> bool:
    """Whether an import has waited for its resource for longer than two minutes."""
    available = find(child.status.conditions, "Available")
    if available is None or not pending_external(child):
        return False
    since = available.last_transition_time
    return since is not None and now - since > STALLED_AFTER


def words(child: KorcObject) -> str:
    """K-ORC's last words on an object that is not Available, or that there are none yet."""
    for type_ in ("Progressing", "Available"):
        condition = find(child.status.conditions, type_)
        if condition is not None and condition.message:
            return condition.message
    return "K-ORC has not reported on it yet"


_CLASSES = (
    (("No suitable endpoint could be found in the service catalog",), "CatalogEndpointMismatch"),
    (("identity:create_application_credential",), "CredentialDrift"),
    (("x509",), "TLSVerificationFailed"),
    (("but got 401", "Unauthorized"), "AuthenticationFailed"),
    (("no such host", "connection refused", "dial tcp", "i/o timeout", '"": '), "EndpointUnreachable"),
)
"""The last signal is what is left of any failed request, which Go reports as `Post "https://…": EOF`."""
CLASSES = tuple(reason for _, reason in _CLASSES)
"""The reasons by which an External plane's waits are told apart."""


def classify(message: str) -> str | None:
    """The class of a K-ORC message by contracts 5: first row that matches wins, case-sensitive. What stands in a URL
    does not count, because an id can read as anything.
    """
    said = _URL.sub("", message)
    return next((reason for signals, reason in _CLASSES if any(signal in said for signal in signals)), None)


_URL = re.compile(r"https?://[^\s\"\]]*")


def temporary(child: KorcObject | None) -> bool:
    """True if what keeps the child from being Available can end without a change of the order."""
    return child is not None and (terminal(child) is None or transport_latched(child))


def classify_wait(plane: ControlPlane, waited_on: Iterable[KorcObject]) -> tuple[str, str] | None:
    """(reason, message) for a wait on an External plane whose cause K-ORC names, else None.

    Objects in the order given, their conditions as stored; K-ORC's text is relayed verbatim.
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


def transport_latched(child: KorcObject) -> bool:
    """True if K-ORC has stopped for something else than an answer to its request (contracts 14.16): a connection broke,
    or a login was refused. It also stops if it cannot find the role that it has just assigned, and that is ours.
    """
    progressing = find(child.status.conditions, "Progressing")
    if progressing is None or progressing.observed_generation != child.metadata.generation:
        return False
    if progressing.reason == UNRECOVERABLE:
        return ASSIGNED_UNSEEN in progressing.message
    status = http_status(progressing.message)
    answered = status is not None and status not in _PASSING and (status < 500 or status == 501)
    return progressing.reason == INVALID_CONFIGURATION and not answered


_PASSING = (401, 408, 429)
"""Of a login, or of a server that is busy: the request itself was not judged."""


def unlatch_due(child: KorcObject, now: datetime) -> bool:
    """Whether the pause since the last clearing is over. It doubles, and is spread per child by its uid."""
    stamp = _time(child.metadata.annotations.get(UNLATCHED_AT, ""))
    if stamp is None or stamp > now:
        return True
    share = int.from_bytes(hashlib.sha256(child.metadata.uid.encode()).digest()[:4], "big") / 2**32
    pause = UNLATCH_BACKOFF * (1 + share) * (1 << min(_unlatches(child) - 1, 8))
    return now - stamp > min(pause, UNLATCH_LONGEST)


def unlatched(child: KorcObject, now: datetime) -> dict[str, str]:
    """The annotations of a child that is cleared now. After a while without trouble the pauses begin anew."""
    stamp = _time(child.metadata.annotations.get(UNLATCHED_AT, ""))
    again = stamp is not None and now - stamp < 3 * UNLATCH_LONGEST
    count = _unlatches(child) + 1 if again else 1
    return {UNLATCHED_AT: now.strftime("%Y-%m-%dT%H:%M:%SZ"), UNLATCHES: str(count)}


def _unlatches(child: KorcObject) -> int:
    count = child.metadata.annotations.get(UNLATCHES, "")
    return max(int(count), 1) if re.fullmatch("[0-9]{1,6}", count) else 1


def latched_since(child: KorcObject) -> datetime | None:
    """When K-ORC latched it."""
    progressing = find(child.status.conditions, "Progressing")
    return progressing.last_transition_time if progressing else None


def password_expiry(user: KorcObject) -> datetime | None:
    """When Keystone stops accepting the user's password, as K-ORC has read it; None if it never does."""
    return _time(str(user.status.resource.get("passwordExpiresAt") or ""))


def _time(text: str) -> datetime | None:
    try:
        stamp = datetime.fromisoformat(text)
    except ValueError:
        return None
    return stamp if stamp.tzinfo else None  # without a zone it is not RFC 3339
