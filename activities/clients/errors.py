"""The errors of the clients. `activities.engine.errors` decides how Temporal treats each.

No error carries a request body, a header or a token, because its text may reach a history, a log or a condition.
"""

import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from types import MappingProxyType
from typing import Any

# Transient statuses: the same request may succeed later. Callers decide what a 409 means.
_TRANSIENT = frozenset({408, 409, 410, 429, 500, 502, 503, 504})
# An OpenBao node returns these HTTP statuses while it is a standby, so a later request may succeed.
_STANDBY = frozenset({307, 308, 412, 472, 473})
# Only the API server's wording identifies a denial, because each policy and webhook chooses its own status.
_DENIAL = re.compile(r"ValidatingAdmissionPolicy '.*' denied request|admission webhook \".*\" denied the request")


class StepError(Exception):
    """Base class of a step's errors.

    known  status fields that the step determined before it failed; they are still reported
    """

    known: Mapping[str, Any] = MappingProxyType({})


class ClusterError(StepError):
    """An API server rejected a request or was unreachable.

    status  HTTP status, or 0 without a response
    reason  the `reason` of the Kubernetes Status (`Forbidden`, `Conflict`, ...), or one of our own
    """

    def __init__(self, context: str, status: int, reason: str, message: str) -> None:
        super().__init__(f"{context}: {status or 'no response'} {reason}" + (f": {message}" if message else ""))
        self.context = context
        self.message = message
        self.status = status
        self.reason = reason

    @property
    def transient(self) -> bool:
        """True if the same request may succeed later."""
        return self.status == 0 or self.status in _TRANSIENT

    @property
    def denied(self) -> bool:
        """True if an admission policy or webhook has denied the request."""
        return _DENIAL.search(str(self)) is not None

    @property
    def absent(self) -> bool:
        """True if the server reports that the object does not exist. A 404 for the whole kind does not prove that."""
        return self.status == 404 and not isinstance(self, NotServed)


class ClusterOutage(ClusterError):
    """A target cluster has not responded for a while.

    The activity is not retried at once, because quick retries for all of the cluster's orders would load the worker.
    The workflow tries again after its back-off.
    """


class ImplausibleResponse(ClusterError):
    """The response exceeds a limit, or is a redirect. Like a missing response, it leaves the outcome unknown."""

    def __init__(self, context: str, cause: str) -> None:
        super().__init__(context, 0, "Unreadable", f"the response is not from a Kubernetes API server: {cause}")
        self.args = (f"{context}: {self.message}",)


class ListTooLarge(ClusterError):
    """A list has more objects than one response or one step may hold. The cluster is not at fault."""

    def __init__(self, context: str, cause: str) -> None:
        super().__init__(context, 413, "ListTooLarge", cause)


class Overloaded(ClusterError):
    """The API server has requested a pause, which lasts for another `seconds`.

    kind_fault  the server's message, if the pause applies to only one kind
    """

    def __init__(self, context: str, seconds: float, kind_fault: str = "") -> None:
        message = "the API server has requested a pause (Retry-After)"
        if kind_fault:
            message += f" for this kind: {kind_fault}"
        super().__init__(context, 429, "TooManyRequests", message)
        self.seconds = seconds
        self.kind_fault = kind_fault


class Conflict(ClusterError):
    """409: the object was changed or created since it was read."""


class NotServed(ClusterError):
    """The API server answered 404 because the kind's CRD is missing. This does not prove that the object is absent."""


class NamespaceGone(ClusterError):
    """A target cluster denied a request in a namespace, and then answered 404 for the namespace itself."""

    def __init__(self, context: str, namespace: str) -> None:
        super().__init__(context, 404, "NotFound", f"namespace {namespace} does not exist")


class OpenBaoError(StepError):
    """OpenBao rejected a request or was unreachable. The text quotes its message, never a token.

    status     HTTP status, or 0 without a response
    reason     the type of the transport's exception if there was no response, otherwise empty
    sql        the database's error number if it rejected OpenBao's statement, otherwise 0
    untrusted  our client certificate and OpenBao's certificate have different authorities
    closed     OpenBao's database connection does not allow the roles of orders
    transient  the same request may succeed later; by default the status decides
    """

    def __init__(
        self,
        text: str,
        status: int = 0,
        *,
        reason: str = "",
        sql: int = 0,
        untrusted: bool = False,
        closed: bool = False,
        transient: bool | None = None,
    ) -> None:
        super().__init__(text)
        self.status = status
        self.reason = reason
        self.sql = sql
        self.untrusted = untrusted
        self.closed = closed
        if transient is None:
            transient = status == 0 or status in _TRANSIENT | _STANDBY
        self.transient = transient

    @property
    def is_outage(self) -> bool:
        """True if OpenBao is sealed or has dropped the connection. A timeout may also be the MariaDB's fault."""
        return self.status == 503 or (self.reason != "" and "Timeout" not in self.reason)


class NoConnection(OpenBaoError):
    """OpenBao does not have the database connection that a role names."""


class UsersNotRevoked(OpenBaoError):
    """OpenBao cannot drop a role's users because their database does not respond."""


class OpenStackError(Exception):
    """A request to Keystone or another OpenStack service has failed. `status` is the service's HTTP status, or 0."""

    def __init__(self, text: str, status: int = 0) -> None:
        super().__init__(text)
        self.status = status


class CredentialRejected(OpenStackError):
    """Keystone has rejected the admin credential."""


@contextmanager
def error_context(purpose: str, denial_hint: str = "") -> Iterator[None]:
    """Puts the purpose, if any, before the text of a `ClusterError` raised in the block.

    denial_hint  advice to append if an admission policy has denied the request
    """
    try:
        yield
    except ClusterError as error:
        if purpose:
            error.args = (f"{purpose}: {error}",)
        if denial_hint and error.denied:
            error.args = (f"{str(error).rstrip().removesuffix('.')}. {denial_hint}",)
        raise
