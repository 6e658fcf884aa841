"""An HTTP API server in a thread, for tests that run the CLI without a cluster."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any


class StaticApiServer(ThreadingHTTPServer):
    """Gets, lists and replaces `objects`, whose keys are a plural and a name. It ignores namespaces.

    refusal  the HTTP status and the reason with which it rejects every request
    """

    request_queue_size = 64

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.objects: dict[tuple[str, str], dict[str, Any]] = {}
        self.refusal: tuple[int, str] | None = None

    def add_order(self, plural: str, name: str) -> None:
        """Adds a Ready order in the namespace `a`."""
        self.objects[plural, name] = {
            "metadata": {"namespace": "a", "name": name, "uid": name, "resourceVersion": "1"},
            "spec": {"controlPlaneRef": {"name": "cp"}},
            "status": {"conditions": [{"type": "Ready", "status": "True", "reason": "AllReady"}]},
        }

    def add_database(self, name: str) -> None:
        """Adds a MariaDBDatabase whose Secret has the URL `mysql:`."""
        self.add_order("mariadbdatabases", name)
        secret = f"{name}-credentials"
        meta = {
            "name": secret,
            "ownerReferences": [{"kind": "MariaDBDatabase", "name": name, "uid": name, "controller": True}],
        }
        self.objects["secrets", secret] = {"metadata": meta, "data": {"url": "bXlzcWw6"}}

    def respond(self, path: str, body: bytes) -> tuple[int, object]:
        if self.refusal:
            return self.refusal[0], {"kind": "Status", "reason": self.refusal[1], "message": self.refusal[1]}
        parts = path.partition("?")[0].split("/")[4 if path.startswith("/apis/") else 3 :]
        plural, name, *_ = (*(parts[2:] or parts), "", "")
        if body:
            self.objects[plural, name] = json.loads(body)
        if (plural, name) in self.objects:
            return 200, self.objects[plural, name]
        if name:
            return 404, {"kind": "Status", "reason": "NotFound", "details": {"name": name}}
        items = [item for key, item in self.objects.items() if key[0] == plural and "labelSelector" not in path]
        return 200, {"metadata": {}, "items": items}


class _Handler(BaseHTTPRequestHandler):
    server: StaticApiServer

    def do_GET(self) -> None:
        status, body = self.server.respond(self.path, self.rfile.read(int(self.headers.get("Content-Length", 0))))
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def do_PUT(self) -> None:
        self.do_GET()

    def do_POST(self) -> None:
        self.do_GET()

    def log_message(self, *_: Any) -> None:
        pass


@contextmanager
def serving(kubeconfig: Path) -> Iterator[StaticApiServer]:
    """Starts the server, and writes a kubeconfig with the context `prod` for it."""
    with StaticApiServer() as server:
        kubeconfig.write_text(
            "{current-context: prod, contexts: [{name: prod, context: {cluster: c, user: u, namespace: a}}],"
            f" clusters: [{{name: c, cluster: {{server: 'http://127.0.0.1:{server.server_port}'}}}}],"
            " users: [{name: u, user: {token: t}}]}"
        )
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
