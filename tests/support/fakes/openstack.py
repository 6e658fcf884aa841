"""Keystone's authentication and the quota APIs of Nova, Cinder and Neutron, on one HTTPS server.

`tests/e2e/outages/test_quotas.py` shows the same responses from the real services.
"""

import http.server
import json
import re
import secrets
import ssl
import threading
from base64 import b64encode
from collections import defaultdict
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

import yaml

from activities.api.kubernetes.kinds import SECRET
from deploy.local.authority import authority, issue
from tests.support.fakes.keystone import ADMIN_CREDENTIAL, ADMIN_PASSWORD

DEFAULTS = {
    "compute": {"instances": 10, "cores": 20, "ram": 51200},
    "volume": {"volumes": 10, "gigabytes": 1000},
    "network": {"network": 100, "floatingip": 50},
}
_PATHS = {
    "compute": "/compute/v2.1/os-quota-sets/",
    "volume": "/volume/v3/os-quota-sets/",
    "network": "/network/v2.0/quotas/",
}
_USAGE_PATHS = {"compute": "/detail", "volume": "?usage=true", "network": "/details"}
_SKIPPED = {"compute": ("force",), "volume": ("id", "tenant_id"), "network": ("force", "check_limit")}
_UNAUTHORIZED = {"error": {"code": 401, "title": "Unauthorized", "message": "The request requires authentication."}}


class FakeOpenStack:
    """limits    the stored limits, by service and project ID
    usage     what each project uses, by service and key
    puts      the service, project ID and values of each request for quotas, without `force`
    answers   a status, body and headers, or raw bytes, that replace the response of `identity` or of a service
    lost      the services that store the values, and then close the connection
    held      the servers that do not respond until `release`
    """

    def __init__(self, url, ca):
        self.url, self.ca = url, ca
        self.urls = {"compute": f"{url}/compute/v2.1", "volume": f"{url}/volume/v3", "network": f"{url}/network/"}
        self.password = ADMIN_PASSWORD["password"]
        self.tokens = set()
        self.token_lifetime = timedelta(hours=1)
        self.logins = self.failed_logins = 0
        self.limits = defaultdict(dict)
        self.usage = {}
        self.unified_limits = False
        self.puts = []
        self.paths = []
        self.answers = {}
        self.lost = set()
        self.held = set()
        self._released = threading.Event()

    def clouds_yaml(self, auth=ADMIN_PASSWORD, **changes):
        return yaml.safe_dump({"clouds": {"admin": {"auth": {"auth_url": f"{self.url}/identity", **auth, **changes}}}})

    def change_password(self, password):
        self.password = password
        self.tokens.clear()

    def release(self):
        self.held.clear()
        self._released.set()

    def respond(self, method, path, headers, body):
        """Returns status, body and headers, or None to close the connection."""
        server = path.split("/")[1]
        self.paths.append(path)
        if server in self.held:
            self._released.wait()
        if server in self.answers:
            return self.answers[server]
        if (method, path) == ("POST", "/identity/v3/auth/tokens"):
            return self._authenticate(body["auth"])
        suffix = re.escape(_USAGE_PATHS.get(server, "")) if method == "GET" else ""
        match = re.fullmatch(f"{_PATHS.get(server)}([^/?]+){suffix}", path)
        if method not in ("GET", "PUT") or not match:
            return 404, {"itemNotFound": {"code": 404, "message": "The resource could not be found."}}, {}
        if headers["X-Auth-Token"] not in self.tokens:
            return 401, _UNAUTHORIZED, {}
        if method == "GET":
            return self._read(server, match[1])
        response = self._update(server, match[1], headers, body)
        return None if server in self.lost else response

    def _authenticate(self, auth):
        self.logins += 1
        if credential := auth["identity"].get("application_credential"):
            if credential["id"] != ADMIN_CREDENTIAL["application_credential_id"]:
                self.failed_logins += 1
                message = f"Could not find Application Credential: {credential['id']}."
                return 404, {"error": {"code": 404, "title": "Not Found", "message": message}}, {}
            is_valid = credential["secret"] == ADMIN_CREDENTIAL["application_credential_secret"] and "scope" not in auth
        else:
            user, project = auth["identity"]["password"]["user"], auth["scope"]["project"]
            domains = ({"name": "Default"}, {"id": "default"})
            is_valid = user["password"] == self.password and user["domain"] in domains and project["domain"] in domains
        if not is_valid:
            self.failed_logins += 1
            return 401, _UNAUTHORIZED, {}
        token = f"gAAAAA{secrets.token_hex(16)}"
        self.tokens.add(token)
        # Every entry of the catalog belongs to a tenant.
        endpoint = {"interface": "public", "region": "RegionOne", "url": f"{self.url}/tenant"}
        catalog = [{"type": type_, "endpoints": [endpoint]} for type_ in ("compute", "block-storage", "network")]
        expiry = (datetime.now(UTC) + self.token_lifetime).isoformat()
        return 201, {"token": {"expires_at": expiry, "catalog": catalog}}, {"X-Subject-Token": token}

    def _read(self, service, project):
        envelope, used = ("quota", "used") if service == "network" else ("quota_set", "in_use")
        limits = {key: 10 for each, key in self.usage if each == service}
        limits |= DEFAULTS[service] | self.limits.get((service, project), {})
        rows = {
            key: {"limit": limit, used: self.usage.get((service, key), 0), "reserved": 0}
            for key, limit in limits.items()
        }
        return 200, {envelope: rows if service == "network" else {"id": project, **rows}}, {}

    def _update(self, service, project, headers, body):
        envelope, fault = ("quota", "NeutronError") if service == "network" else ("quota_set", "badRequest")
        self.puts.append((service, project, {key: value for key, value in body[envelope].items() if key != "force"}))
        known = dict(DEFAULTS[service])
        if service == "compute" and headers["OpenStack-API-Version"] != "compute 2.57":
            known["floating_ips"] = 10
        values = {key: value for key, value in body[envelope].items() if key not in _SKIPPED[service]}
        for key, value in values.items():
            if key not in known:
                return 400, {fault: {"message": f"Unknown quota resource {key!r}"}}, {}
            # Cinder checks the usage only if the project already has a value of its own.
            checks_usage = (
                key in self.limits[service, project] if service == "volume" else "force" not in body[envelope]
            )
            if checks_usage and 0 <= value < self.usage.get((service, key), 0):
                return 400, {fault: {"message": f"Quota limit {value} for {key} is below the usage"}}, {}
        if not (service == "compute" and self.unified_limits):
            self.limits[service, project].update(values)
        return 200, {envelope: known | self.limits[service, project]}, {}


@contextmanager
def serving(folder):
    """Yields a running fake, whose certificate is from a new CA in the folder."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def handle_request(self):
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"] or 0)) or "null")
            if (response := fake.respond(self.command, self.path, self.headers, body)) is None:
                return
            if isinstance(response, bytes):
                self.wfile.write(response)
                return
            status, content, headers = response
            data = content if isinstance(content, bytes) else json.dumps(content).encode()
            self.send_response(status)
            for name, value in {"Content-Type": "application/json", "Content-Length": len(data), **headers}.items():
                self.send_header(name, str(value))
            self.end_headers()
            self.wfile.write(data)

        do_GET = do_POST = do_PUT = handle_request

        def log_message(self, *_):
            pass

    class Server(http.server.ThreadingHTTPServer):
        request_queue_size = 64

        def handle_error(self, *_):
            """Ignores a client that has left."""

    ca = authority(folder, "openstack")
    pair = issue(ca, folder, "server", ("127.0.0.1",))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pair.certificate, pair.key)
    with Server(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        fake = FakeOpenStack(f"https://127.0.0.1:{server.server_port}", ca.certificate.read_text())
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield fake
        finally:
            fake.release()
            server.shutdown()


async def store_credential(world, clouds_yaml, ca):
    data = {key: b64encode(text.encode()).decode() for key, text in (("clouds.yaml", clouds_yaml), ("cacert", ca))}
    await world.admin.patch(SECRET, world.plane_ns, "cp-admin-password-cloud", {"data": data})
