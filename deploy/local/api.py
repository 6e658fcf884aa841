"""A small blocking Kubernetes client for the local stack. Call it in a thread.

kubectl loads the schemas of all kinds before each apply, which takes a second while programs are being built. This
client caches each kind's path and leaves validation to the server.
"""

import base64
import functools
import json
import ssl
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlencode, urlsplit

import urllib3
import yaml

from deploy.local.files import write_secret
from deploy.local.part import PartError

Object = dict[str, Any]
DISCOVERY = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
# Group, version, plural, kind, all aliases, namespaced. Cached by server address.
Resource = tuple[str, str, str, str, frozenset[str], bool]
_served: dict[str, list[Resource]] = {}


class ApiError(Exception):
    """A failed request. `code` is the HTTP status, or 0 if the server was unreachable."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code


class _Login(NamedTuple):
    """A parsed kubeconfig with its pool. Cached, because connecting costs more than most requests."""

    server: str
    ca: bytes
    headers: dict[str, str]
    pool: urllib3.HTTPSConnectionPool


class Api:
    """A client for one kubeconfig. All threads share its connections."""

    def __init__(self, kubeconfig: Path, seconds: float = 10) -> None:
        try:
            written = kubeconfig.stat().st_mtime_ns
        except OSError as error:
            raise PartError(f"{kubeconfig} cannot be read ({error.strerror}): run `up` first") from None
        self.server, self.ca, self.headers, self._pool = _login(kubeconfig, written)
        self._prefix = urlsplit(self.server).path.rstrip("/")
        self._seconds = seconds

    def call(
        self, method: str, path: str, body: Object | None = None, content: str = "application/json", accept: str = ""
    ) -> Object:
        """One request; anything but success is an ApiError."""
        headers = {**self.headers, **({"Accept": accept} if accept else {})}
        data = None
        if body is not None:
            data, headers["Content-Type"] = json.dumps(body).encode(), content
        try:
            answer = self._send(method, self._prefix + path, data, headers)
        except urllib3.exceptions.HTTPError as error:
            raise ApiError(0, f"{self.server} is unreachable: {error}") from None
        try:
            found: Object = json.loads(answer.data)
        except ValueError:
            found = {"message": answer.data.decode(errors="replace")[:300]}
        if not 200 <= answer.status < 300:
            raise ApiError(answer.status, f"{method} {path.partition('?')[0]}: {found.get('message') or answer.reason}")
        return found

    def _send(self, method: str, path: str, data: bytes | None, headers: dict[str, str]) -> urllib3.BaseHTTPResponse:
        """Sends a request, and repeats it once if the server has closed the pooled connection at that moment."""
        send = functools.partial(
            self._pool.request, method, path, data, headers=headers, retries=False, timeout=self._seconds
        )
        try:
            return send()
        except urllib3.exceptions.ProtocolError:
            if method == "POST":  # the server may have created the object
                raise
            return send()

    def apply(self, one: Object, manager: str) -> Object:
        """Forced server-side apply. Unknown fields are rejected."""
        api, kind = one["apiVersion"], one["kind"]
        group, _, version = api.rpartition("/")
        served = self._find(lambda r: r[0] == group and r[1] == version and r[3] == kind)
        if served is None:
            raise ApiError(404, f"{self.server} does not serve {api} {kind} (yet)")
        meta = one["metadata"]
        query = urlencode({"fieldManager": manager, "force": "true", "fieldValidation": "Strict"})
        path = f"{_path(served, meta.get('namespace', 'default'), meta['name'])}?{query}"
        return self.call("PATCH", path, one, "application/apply-patch+yaml")

    def path(self, resource: str, namespace: str | None, name: str = "") -> str | None:
        """The path of a resource named as in kubectl ("ns", "users.openstack.k-orc.cloud"), if served."""
        plural, _, group = resource.lower().partition(".")
        served = self._find(lambda r: plural in r[4] and (not group or r[0] == group))
        return served and _path(served, namespace or "default", name)

    def _find(self, fits: Any) -> Resource | None:
        for refresh in (False, True):
            if refresh or self.server not in _served:
                _served[self.server] = self._discover()
            if found := next((r for r in _served[self.server] if fits(r)), None):
                return found
        return None

    def _discover(self) -> list[Resource]:
        found: list[Resource] = []
        for root in ("/api", "/apis"):
            for group in self.call("GET", root, accept=DISCOVERY)["items"]:
                for version in group["versions"]:
                    for r in version.get("resources", ()):
                        kind, plural = r.get("responseKind", {}).get("kind", ""), r["resource"]
                        names = frozenset(
                            (plural, r.get("singularResource", ""), kind.lower(), *r.get("shortNames", ()))
                        )
                        namespaced = r.get("scope") == "Namespaced"
                        found.append(
                            (group["metadata"].get("name", ""), version["version"], plural, kind, names, namespaced)
                        )
        return found


@functools.lru_cache(maxsize=64)
def _login(kubeconfig: Path, _written: int) -> _Login:
    text = kubeconfig.read_text()
    config = json.loads(text) if text.startswith("{") else yaml.safe_load(text)
    context = _named(config["contexts"], config["current-context"])["context"]
    cluster = _named(config["clusters"], context["cluster"])["cluster"]
    user = _named(config["users"], context["user"])["user"]
    ca = _data(cluster, "certificate-authority", kubeconfig.parent)
    headers = {"Accept": "application/json", "User-Agent": "c5c3-stack"}
    tls = ssl.create_default_context(cadata=ca.decode() if ca else None)
    if token := user.get("token"):
        headers["Authorization"] = f"Bearer {token}"
    elif certificate := _data(user, "client-certificate", kubeconfig.parent):
        # The ssl module reads certificates from files only.
        pair = kubeconfig.parent / "pki" / f"{kubeconfig.stem}.pem"
        wanted = certificate + b"\n" + _data(user, "client-key", kubeconfig.parent)
        if not pair.exists() or pair.read_bytes() != wanted:
            write_secret(pair, wanted)
        tls.load_cert_chain(pair)
    else:
        raise PartError(f"{kubeconfig} has neither a token nor a client certificate: use a kubeconfig with one of them")
    where = urlsplit(cluster["server"])
    pool = urllib3.HTTPSConnectionPool(where.hostname or "", where.port, maxsize=20, ssl_context=tls)
    return _Login(cluster["server"], ca, headers, pool)


def _path(served: Resource, namespace: str, name: str) -> str:
    group, version, plural, _, _, namespaced = served
    root = f"/apis/{group}/{version}" if group else f"/api/{version}"
    return f"{root}{f'/namespaces/{namespace}' if namespaced else ''}/{plural}{f'/{name}' if name else ''}"


def _named(entries: list[Object], name: str) -> Object:
    return next(entry for entry in entries if entry["name"] == name)


def _data(entry: Object, key: str, beside: Path) -> bytes:
    if inline := entry.get(f"{key}-data"):
        return base64.b64decode(inline)
    file = entry.get(key)
    return (beside / file).read_bytes() if file else b""
