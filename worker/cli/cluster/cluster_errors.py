"""Words the failures that affect every request to an API server, with their cause and the next step."""

from activities.clients.errors import ClusterError, Overloaded

_OVERLOADED = (429, 502, 503, 504)


def describe(error: ClusterError) -> str:
    """Returns the message for the user. An error that concerns only one request keeps its own text."""
    target = error.context.partition(" on cluster ")[2]
    server = f"the API server of cluster {target}" if target else "the API server"
    source = "the Secret that registers the cluster" if target else "your kubeconfig context"
    check_address = f"Check your network, and the server address in {source}"

    if error.status == 401:
        fix = "Renew them" if target else "Log in again, or renew them"
        return f"{server} rejected the credentials (401), which are expired or invalid. {fix} in {source}"
    if error.reason in ("ClientConnectorCertificateError", "ClientConnectorSSLError"):
        return (
            f"cannot establish TLS with {server} at {error.message}. Check the server address and the certificates in"
            f" {source}"
        )
    if error.reason.startswith(("ClientConnector", "ConnectionTimeout", "ClientProxy", "ClientHttpProxy")):
        return f"cannot connect to {server} at {error.message}. {check_address}"
    # The remaining messages name the request, because the server may have acted on it.
    if error.reason == "Unreadable" and error.status not in _OVERLOADED:
        return f"{error}. {check_address}"
    if error.status == 0:
        return f"no response while {error.context}: {error.message}. {check_address}"
    if isinstance(error, Overloaded) and error.kind_fault:
        return str(error)
    if error.status in _OVERLOADED:
        return f"{error}. The API server is overloaded or unavailable, so try again later"
    return str(error)
