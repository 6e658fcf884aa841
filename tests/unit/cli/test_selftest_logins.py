"""The selftest counts a credential as ended only if Keystone itself refuses it."""

import json
import threading
from base64 import b64encode
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from worker.cli.output.errors import CommandError
from worker.cli.selftest.team import TeamLogin


@contextmanager
def login_answered_with(status, body):
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        auth = {
            "auth_url": f"http://127.0.0.1:{server.server_port}/v3",
            "application_credential_id": "id",
            "application_credential_secret": "secret",
        }
        clouds = {"clouds": {"team": {"auth_type": "v3applicationcredential", "auth": auth}}}
        yield TeamLogin({"clouds.yaml": b64encode(json.dumps(clouds).encode()).decode()}, "team", "")


async def test_keystones_refusal_confirms_the_end_of_a_credential():
    with login_answered_with(401, {"error": {"code": 401, "title": "Unauthorized", "message": "no"}}) as login:
        assert await login.wait_until_rejected(0) is None


@pytest.mark.parametrize("status", [401, 404, 503])
async def test_error_of_a_gateway_confirms_nothing(status):
    with (
        login_answered_with(status, {}) as login,
        pytest.raises(CommandError, match=f"could not be confirmed: .* {status}"),
    ):
        await login.wait_until_rejected(0)
