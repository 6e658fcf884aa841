"""The OpenBao client against a scripted server: requests, error messages and identity.

These tests cover responses that a real OpenBao would not give. tests/e2e uses the real one.
"""

import asyncio
import base64
import os
import re
import socket
import ssl
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from opentelemetry import trace
from prometheus_client.parser import text_string_to_metric_families

from activities.api.planes.openbao import OpenBaoAddress
from activities.clients.errors import OpenBaoError, UsersNotRevoked
from activities.clients.openbao.connection import _describe_cause, build_tls_context
from activities.clients.openbao.sessions import OpenBao
from activities.kinds.mariadbdatabase.sql import create_script, role
from deploy.local.authority import authority
from deploy.openbao.bootstrap import Connection
from tests.support.encodings import SAVED
from tests.support.fakes.scripted_openbao import (
    LOGIN,
    NAME,
    REVOKE_SELF,
    ROLE,
    TOKEN,
    ScriptedOpenBao,
    expired,
    proxy_without_backend,
    serving,
)
from tests.support.telemetry import Told

JWT = "eyJhbGciOi.the-jwt.signature"


@pytest.fixture
def server(tmp_path: Path) -> Iterator[ScriptedOpenBao]:
    with serving(tmp_path) as made:
        yield made


@pytest.fixture
def client(tmp_path: Path) -> OpenBao:
    file = tmp_path / "token"
    file.write_text(JWT + "\n")
    return OpenBao(file)


def soon(seconds: float = 20) -> Callable[[], float]:
    until = time.monotonic() + seconds
    return lambda: until


async def refusal(client: OpenBao, server: ScriptedOpenBao, **other: Any) -> OpenBaoError:
    """The error of reading a role."""
    with pytest.raises(OpenBaoError) as caught:
        async with client.session(other.get("bao", server.bao), other.get("pair", server.pair), other.get("until") or soon()) as session:  # noqa: E501  # fmt: skip
            await session.read_role(NAME)
    text = str(caught.value)
    assert JWT not in text
    assert TOKEN not in text
    return caught.value


async def test_requests_are_counted_by_method_and_status_code(
    server: ScriptedOpenBao, client: OpenBao, told: Told
) -> None:
    def counted() -> Counter[tuple[str, str]]:
        families = text_string_to_metric_families(told.text())
        samples = [each for family in families for each in family.samples]
        name = "c5c3_openbao_request_duration_seconds_count"
        return Counter({(s.labels["method"], s.labels["code"]): int(s.value) for s in samples if s.name == name})

    before = counted()
    server.answer(f"GET {ROLE}", 503, {"errors": ["Vault is sealed"]})
    await refusal(client, server)
    await refusal(client, server, bao=OpenBaoAddress(server="https://127.0.0.1:9"))
    assert counted() - before == Counter(
        {("POST", "200"): 1, ("GET", "503"): 1, ("POST", "204"): 1, ("POST", "none"): 1}
    )


@pytest.mark.row("O04")
async def test_requests_are_part_of_the_steps_trace(server: ScriptedOpenBao, client: OpenBao, told: Told) -> None:
    with trace.get_tracer("test").start_as_current_span("step") as step:
        async with client.session(server.bao, server.pair, soon()) as session:
            await session.read_role(NAME)
    spans = [span for span in told.exporter.get_finished_spans() if span.name != "step"]
    assert [span.name for span in spans] == ["POST auth", "GET database", "POST auth"]
    assert all(span.parent == step.get_span_context() for span in spans)


async def test_session_logs_in_sends_its_token_and_revokes_it_at_the_end(
    server: ScriptedOpenBao, client: OpenBao
) -> None:
    wanted = role("a", "openstack")
    server.answer(f"GET {ROLE}", 200, {"data": {**wanted, "default_ttl": 172800}})
    server.answer(f"POST {ROLE}", 204, b"")
    async with client.session(server.bao, server.pair, soon()) as session:
        assert await session.read_role(NAME) == wanted
        await session.write_role(NAME, wanted)
    assert server.calls == [f"POST {LOGIN}", f"GET {ROLE}", f"POST {ROLE}", f"POST {REVOKE_SELF}"]
    login, read, write, _ = server.asked
    assert login.body == {"role": "c5c3-operator", "jwt": JWT}
    assert "X-Vault-Token" not in login.headers
    assert read.headers["X-Vault-Token"] == write.headers["X-Vault-Token"] == TOKEN
    assert read.headers["X-Vault-Request"] == "true"
    assert "X-Vault-Namespace" not in read.headers
    assert write.body == wanted


@pytest.mark.parametrize("mount", ["k", "k/", "/k"])
async def test_auth_mount_and_namespace_come_from_the_secret_store(
    server: ScriptedOpenBao, client: OpenBao, mount: str
) -> None:
    server.answer("POST /v1/auth/k/login", 200, {"auth": {"client_token": TOKEN}})
    store = {"mount": mount, "namespace": "ns", "server": f"{server.bao.server}/"}
    async with client.session(server.bao.model_copy(update=store), server.pair, soon()):
        pass
    assert [one.headers["X-Vault-Namespace"] for one in server.asked] == ["ns", "ns"]


@pytest.mark.parametrize("login", ["admin", ""])
async def test_login_may_use_another_openbao_namespace_than_the_requests(
    server: ScriptedOpenBao, client: OpenBao, login: str
) -> None:
    bao = server.bao.model_copy(update={"namespace": "ns", "auth_namespace": login})
    async with client.session(bao, server.pair, soon()) as session:
        await session.read_role(NAME)
    assert [one.headers.get("X-Vault-Namespace") for one in server.asked] == [login or None, "ns", login or None]


async def test_token_and_certificates_work_however_an_editor_saved_them(
    server: ScriptedOpenBao, client: OpenBao, tmp_path: Path
) -> None:
    for save in SAVED.values():
        (tmp_path / "token").write_bytes(save(JWT + "\n"))
        async with client.session(server.bao, {key: save(pem.decode()) for key, pem in server.pair.items()}, soon()):
            assert server.asked[-1].body["jwt"] == JWT


async def test_a_refused_login_names_role_and_audience(
    server: ScriptedOpenBao, client: OpenBao, tmp_path: Path
) -> None:
    claims = base64.urlsafe_b64encode(b'{"sub": "system:serviceaccount:a:b", "aud": ["vault"]}').decode().rstrip("=")
    (tmp_path / "token").write_text(f"head.{claims}.signature")
    server.answer(f"POST {LOGIN}", 403, {"errors": ["permission denied"]})
    text = str(await refusal(client, server))
    assert "c5c3-operator must accept the worker's token (subject system:serviceaccount:a:b, audience vault)" in text


async def test_revocation_is_synchronous_and_a_missing_role_is_not_an_error(
    server: ScriptedOpenBao, client: OpenBao
) -> None:
    async with client.session(server.bao, server.pair, soon()) as session:
        assert await session.read_role(NAME) is None
        await session.revoke(NAME)
        await session.delete_role(NAME)
    revoked = server.asked[2]
    assert (revoked.method, revoked.path) == ("POST", f"/v1/sys/leases/revoke-prefix/database/mariadb/creds/{NAME}")
    assert revoked.body == {"sync": True}


CREDS = f"/v1/database/mariadb/creds/{NAME}"


@pytest.mark.parametrize(
    ("error", "beginning", "needs_setup"),
    [
        ("invalid connection", "MariaDB is unreachable", False),
        ("dial tcp: lookup mariadb: no such host", "MariaDB is unreachable", False),
        ("Error 1231 (42000): Variable can't be set to 'server is read-only'", "The MariaDB Service points", False),
        ("Error 1040: Too many connections", "MariaDB returned an error", False),
        ("Error 1045 (28000): Access denied for user 'root'", "MariaDB denied access to OpenBao", True),
        ("tls: x509: certificate signed by unknown authority", "MariaDB's certificate", True),
        ("local node not active but active cluster node not found", "OpenBao returned", False),
    ],
)
async def test_error_begins_with_the_system_at_fault_and_is_retried(server, client, error, beginning, needs_setup):
    server.answer(f"POST {ROLE}", 204, b"")
    server.answer(f"GET {CREDS}", 500, {"errors": [error]})
    server.answer(f"POST /v1/sys/leases/revoke-prefix/database/mariadb/creds/{NAME}", 400, {"errors": [error]})
    async with client.session(server.bao, server.pair, soon()) as session:
        for request in (session.run(NAME, create_script("a", "key", "openstack")), session.revoke(NAME)):
            with pytest.raises(OpenBaoError, match=f"^{beginning}") as caught:
                await request
            assert ("setup-database-tenant" in str(caught.value), caught.value.transient) == (needs_setup, True)


@pytest.mark.row("M09")
@pytest.mark.parametrize("words", ["Error 1242 (21000): Subquery returns more than 1 row", "Error 1242: Subquery"])
async def test_foreign_schema_is_recognized_from_the_servers_error_message(
    server: ScriptedOpenBao, client: OpenBao, words: str
) -> None:
    asking = create_script("a", "key", "openstack")
    for method in ("POST", "DELETE"):
        server.answer(f"{method} {ROLE}", 204, b"")
    async with client.session(server.bao, server.pair, soon()) as session:
        server.answer(f"GET {CREDS}", 200, {"data": {"username": "v-none", "password": "none"}})
        assert await session.run(NAME, asking)
        server.answer(f"GET {CREDS}", 500, {"errors": [f"1 error occurred:\n\t* {words}\n\n"]})
        assert not await session.run(NAME, asking)
    assert server.calls[1:-1] == [f"POST {ROLE}", f"GET {CREDS}", f"DELETE {ROLE}"] * 2
    assert server.asked[1].body == asking


@pytest.mark.row("M09")
@pytest.mark.parametrize(
    ("status", "words", "said", "transient"),
    [
        (500, "dial tcp 10.0.0.1:3306: connect: connection refused", "connection refused", True),
        (500, "Error 1290 (HY000): The MariaDB server is running with the --read-only option", "read-only", True),
        (403, "permission denied", "c5c3-orders openbao setup-policies", False),
        (500, '"order.openstack.x" is not an allowed role', "c5c3-orders openbao setup-database-tenant", True),
    ],
)
async def test_unexpected_response_to_a_schema_claim_raises_an_error(
    server: ScriptedOpenBao, client: OpenBao, status: int, words: str, said: str, transient: bool
) -> None:
    for method in ("POST", "DELETE"):
        server.answer(f"{method} {ROLE}", 204, b"")
    server.answer(f"GET {CREDS}", status, {"errors": [words]})
    async with client.session(server.bao, server.pair, soon()) as session:
        with pytest.raises(OpenBaoError, match=said) as caught:
            await session.run(NAME, create_script("a", "key", "openstack"))
    assert caught.value.transient == transient
    assert server.calls[-2] == f"DELETE {ROLE}"


@pytest.mark.row("M25")
async def test_failed_revocation_raises_a_transient_error(server: ScriptedOpenBao, client: OpenBao) -> None:
    path = f"/v1/sys/leases/revoke-prefix/database/mariadb/creds/{NAME}"
    server.answer(f"POST {path}", 400, {"errors": ["failed to revoke: dial tcp: connect: connection refused"]})
    async with client.session(server.bao, server.pair, soon()) as session:
        with pytest.raises(UsersNotRevoked, match="connection refused") as caught:
            await session.revoke(NAME)
    assert caught.value.transient


@pytest.mark.row("B02")
async def test_response_404_for_an_unmounted_path_is_an_error(server: ScriptedOpenBao, client: OpenBao) -> None:
    server.answer(f"GET {ROLE}", 404, {"errors": ["no handler for route 'database/mariadb/roles/x'"]})
    error = await refusal(client, server)
    assert error.status == 404
    assert not error.transient
    assert "no handler for route" in str(error)


@pytest.mark.row("B02")
@pytest.mark.parametrize(
    ("status", "body", "words", "transient"),
    [
        (500, {"errors": ["one", "1 error occurred:\n\t* two\n"]}, "one; 1 error occurred: * two", True),
        (503, {"errors": ["Vault is sealed"]}, "Vault is sealed", True),
        (400, {"errors": ["no"]}, "no", False),
        (502, b"<html>bad gateway</html>", "<html>bad gateway</html>", True),
        (500, b"", "(empty response)", True),
        (429, {"errors": ["rate limit quota exceeded"]}, "rate limit quota exceeded", True),
        (472, {"errors": ["disaster recovery mode"]}, "disaster recovery mode", True),
        (473, b"", "(empty response)", True),
        (307, b"", "(empty response)", True),
    ],
)
async def test_error_names_status_method_path_and_openbaos_message(
    server: ScriptedOpenBao, client: OpenBao, status: int, body: Any, words: str, transient: bool
) -> None:
    server.answer(f"GET {ROLE}", status, body)
    error = await refusal(client, server)
    assert str(error) == f"OpenBao returned {status} for GET database/mariadb/roles/{NAME}: {words}"
    assert (error.status, error.transient) == (status, transient)
    assert server.calls[-1] == f"POST {REVOKE_SELF}", "the token is given back after a failure"


@pytest.mark.row("B01")
@pytest.mark.parametrize("status", [307, 308])
async def test_redirect_of_a_standby_is_followed_once_and_only_over_trusted_tls(
    server: ScriptedOpenBao, client: OpenBao, tmp_path: Path, status: int
) -> None:
    """One redirect is followed, with the same method, body, token, CA and certificate, and only over TLS."""
    with serving(tmp_path) as active:  # of the same authority, which is in the folder
        server.answer(f"POST {ROLE}", status, location=f"{active.bao.server}{ROLE}")
        active.answer(f"POST {ROLE}", 204, b"")
        active.answer(f"POST {REVOKE_SELF}", 204, b"")
        async with client.session(server.bao, server.pair, soon()) as session:
            await session.write_role(NAME, role("a", "openstack"))
        assert active.calls == [f"POST {ROLE}", f"POST {REVOKE_SELF}"], "and whoever answered is asked on"
        asked = active.asked[0]
        assert (asked.method, asked.body) == ("POST", role("a", "openstack"))
        assert asked.headers["X-Vault-Token"] == TOKEN
        active.answer(f"GET {ROLE}", status, location=f"{server.bao.server}{ROLE}")
        server.answer(f"GET {ROLE}", status, location=f"{active.bao.server}{ROLE}")
        error = await refusal(client, server)
        assert (error.status, error.transient) == (status, True)
        assert active.calls.count(f"GET {ROLE}") == 1
    for elsewhere in (f"http://127.0.0.1:{server.port}{ROLE}", "ftp://x", "https://[", "//", ""):
        server.answer(f"GET {ROLE}", status, location=elsewhere)
        assert (await refusal(client, server)).transient
    other = authority(tmp_path / "other", "ca")
    with serving(tmp_path / "other") as stranger:
        assert stranger.ca == other
        server.answer(f"GET {ROLE}", status, location=f"{stranger.bao.server}{ROLE}")
        assert "certificate verify failed" in str(await refusal(client, server))
        assert stranger.asked == []


@pytest.mark.row("B02")
@pytest.mark.parametrize("status", [301, 302, 303])
async def test_a_redirect_that_would_turn_a_write_into_a_read_is_not_followed(
    server: ScriptedOpenBao, client: OpenBao, status: int
) -> None:
    server.answer(f"POST {ROLE}", status, location=f"{server.bao.server}{ROLE}")
    async with client.session(server.bao, server.pair, soon()) as session:
        with pytest.raises(OpenBaoError, match=f"returned {status} for POST"):
            await session.write_role(NAME, role("a", "openstack"))
    assert f"GET {ROLE}" not in server.calls


async def test_wrong_audience_names_the_chart_value(server: ScriptedOpenBao, client: OpenBao) -> None:
    denial = "invalid audience (aud) claim: audience claim does not match any expected audience"
    server.answer(f"POST {LOGIN}", 403, {"errors": [denial]})
    text = str(await refusal(client, server))
    assert "worker.openBaoTokenAudience" in text
    assert "reviewer" not in text


@pytest.mark.row("B02")
async def test_errors_name_the_setup_scripts_and_redact_our_tokens(server: ScriptedOpenBao, client: OpenBao) -> None:
    server.answer(f"POST {LOGIN}", 403, {"errors": [f"permission denied for {JWT}"]})
    error = await refusal(client, server)
    assert error.transient, "OpenBao answers so, too, while it cannot reach the API server"
    text = str(error)
    for word in (
        "reviewer token",
        "setup-auth",
        "setup-policies",
        "setup-database-tenant",
        "403",
        "permission denied for …",
    ):
        assert word in text
    assert server.calls == [f"POST {LOGIN}"], "there was no token to give back"
    server.answer(f"POST {LOGIN}", 400, {"errors": ['invalid role name "c5c3-operator"']})
    assert "setup-auth" in str(await refusal(client, server)), "so OpenBao says that the role is missing"
    server.answer(f"POST {LOGIN}", 404, {"errors": ["no handler for route 'auth/kubernetes/management/login'"]})
    assert "setup-auth" in str(await refusal(client, server)), "and so, that the mount is"
    server.answer(f"POST {LOGIN}", 200, {"auth": {"client_token": TOKEN}})
    server.answer(f"GET {ROLE}", 500, f"the token {TOKEN} is odd".encode())
    assert "the token … is odd" in str(await refusal(client, server))


@pytest.mark.row("B02")
@pytest.mark.parametrize("answer", [{"auth": {}}, {"auth": None}, {}, [], b"not json"])
async def test_a_login_without_a_token_is_an_error(server: ScriptedOpenBao, client: OpenBao, answer: Any) -> None:
    server.answer(f"POST {LOGIN}", 200, answer)
    assert "returned no token" in str(await refusal(client, server))


async def test_failure_to_revoke_the_token_is_only_logged(
    server: ScriptedOpenBao, client: OpenBao, caplog: pytest.LogCaptureFixture
) -> None:
    server.answer(f"POST {REVOKE_SELF}", 500, {"errors": ["busy"]})
    async with client.session(server.bao, server.pair, soon()):
        pass
    assert "could not be revoked" in caplog.text
    assert TOKEN not in caplog.text


@pytest.mark.row("B03")
@pytest.mark.parametrize("lacking", ["ca.crt", "tls.crt", "tls.key"])
async def test_incomplete_or_invalid_client_certificate_is_refused_before_any_request(
    server: ScriptedOpenBao, client: OpenBao, lacking: str
) -> None:
    for pair in ({k: v for k, v in server.pair.items() if k != lacking}, {**server.pair, lacking: b""}):
        assert lacking in str(await refusal(client, server, pair=pair))
    assert "cannot be used" in str(await refusal(client, server, pair={**server.pair, lacking: b"rubbish"}))
    assert server.asked == []


@pytest.mark.row("B03")
async def test_unknown_ca_wrong_host_name_and_plain_http_are_refused(
    server: ScriptedOpenBao, client: OpenBao, tmp_path: Path
) -> None:
    other = authority(tmp_path / "other", "ca")
    error = await refusal(client, server, pair={**server.pair, "ca.crt": other.certificate.read_bytes()})
    assert "certificate verify failed" in str(error)
    assert error.untrusted
    assert "0x" not in str(error)
    with serving(tmp_path, "elsewhere.example.org") as other_host:
        error = await refusal(client, other_host)
        assert "certificate verify failed" in str(error)
        assert not error.untrusted, "another certificate of the authority's would not help"
        assert other_host.asked == []
    error = await refusal(client, server, bao=OpenBaoAddress(server=f"http://127.0.0.1:{server.port}"))
    assert "must use https://" in str(error)
    assert server.asked == []


@pytest.mark.row("B03")
async def test_renewed_ca_with_the_same_name_counts_as_untrusted(
    server: ScriptedOpenBao, client: OpenBao, tmp_path: Path
) -> None:
    renewed = authority(tmp_path / "renewed", "ca")
    assert (await refusal(client, server, pair={**server.pair, "ca.crt": renewed.certificate.read_bytes()})).untrusted


@pytest.mark.row("B03")
async def test_intermediate_ca_without_its_root_is_trusted(client: OpenBao, tmp_path: Path) -> None:
    """cert-manager writes the authority that has signed into ca.crt, with or without the root above it."""
    with serving(tmp_path, intermediate=True) as server:
        async with client.session(server.bao, server.pair, soon()):
            pass
    assert server.calls == [f"POST {LOGIN}", f"POST {REVOKE_SELF}"]


@pytest.mark.row("B03")
async def test_refused_connection_and_unresponsive_server_fail_within_the_deadline(
    server: ScriptedOpenBao, client: OpenBao
) -> None:
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        nobody = OpenBaoAddress(server=f"https://127.0.0.1:{free.getsockname()[1]}")
    error = await refusal(client, server, bao=nobody)
    assert "Connection refused" in str(error)
    assert error.transient
    server.delay = 20  # less than a request's own limit, so only the step's deadline can cause the error
    error = await refusal(client, server, until=soon(1))
    assert error.transient
    assert "did not respond" in str(error)
    assert "timed out before sending" in str(await refusal(client, server, until=soon(-1)))


@pytest.mark.row("B03")
async def test_slowly_trickling_response_fails_at_the_deadline(server: ScriptedOpenBao, client: OpenBao) -> None:
    """Each byte arrives within the socket timeout, but the whole response is too slow."""
    server.answer(f"POST {LOGIN}", 200, {"auth": {"client_token": TOKEN}})
    server.drip = 0.4  # twenty seconds in all, less than a request's own limit
    error = await refusal(client, server, until=soon(1))
    assert error.transient
    assert "did not respond" in str(error)


@pytest.mark.row("B03")
async def test_expired_client_certificate_is_reported_as_a_transient_error(
    server: ScriptedOpenBao, client: OpenBao, tmp_path: Path
) -> None:
    ended = expired(server.ca)
    error = await refusal(client, server, pair={**server.pair, "tls.crt": ended[0], "tls.key": ended[1]})
    assert re.search("client certificate(, which| that) has expired", str(error)) or "certificate expired" in str(error)
    assert error.transient, "cert-manager makes a new one, and each login reads it anew"
    assert server.asked == []


async def test_connection_closed_during_the_handshake_names_the_seal(server: ScriptedOpenBao, client: OpenBao) -> None:
    async with proxy_without_backend() as url:
        error = await refusal(client, server, bao=OpenBaoAddress(server=url))
    assert "sealed or down behind a proxy" in str(error)
    assert (error.transient, error.untrusted) == (True, False)


@pytest.mark.parametrize("status_page", [b"<h1>503 Service Unavailable</h1>", b"", b'{"message": "no upstream"}'])
async def test_503_of_a_proxy_names_the_seal(server: ScriptedOpenBao, client: OpenBao, status_page: bytes) -> None:
    server.answer(f"POST {LOGIN}", 503, status_page)
    assert "sealed or down" in str(await refusal(client, server))


@pytest.mark.parametrize("alert", ["SSLV3_ALERT_CERTIFICATE_EXPIRED", "TLSV1_ALERT_UNKNOWN_CA"])
def test_tls_alert_about_the_certificate_does_not_name_the_seal(alert: str) -> None:
    """The error is built directly, because a real server's alert is sometimes lost."""
    error = ssl.SSLError()
    error.reason = alert
    assert "client certificate" in _describe_cause(error)
    assert "sealed" not in _describe_cause(error)


@pytest.mark.row("B03")
async def test_response_over_1_mib_is_refused(server: ScriptedOpenBao, client: OpenBao) -> None:
    server.answer(f"GET {ROLE}", 200, b"x" * (2 << 20))
    assert "larger than 1 MiB" in str(await refusal(client, server))


@pytest.mark.row("B03")
async def test_environment_and_home_folder_do_not_change_the_clients_identity(
    server: ScriptedOpenBao, client: OpenBao, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Environment, home folder, proxies and trust stores could redirect a request or change its identity."""
    home = tmp_path / "home"
    home.mkdir()
    (home / ".vault-token").write_text("s.of-the-home")
    (home / ".netrc").write_text("machine 127.0.0.1 login netrc password netrc\n")
    bad = str(tmp_path / "nothing-here")
    surroundings = {
        "HOME": str(home),
        "NETRC": str(home / ".netrc"),
        "SSLKEYLOGFILE": str(tmp_path / "keys"),
        **dict.fromkeys(("HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY", "https_proxy", "all_proxy"), "http://127.0.0.1:1"),
        **dict.fromkeys(("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE", "SSL_CERT_FILE", "VAULT_CACERT", "BAO_CACERT"), bad),
        **dict.fromkeys(("VAULT_ADDR", "BAO_ADDR"), "https://127.0.0.1:1"),
        **dict.fromkeys(("VAULT_TOKEN", "BAO_TOKEN"), "s.of-the-environment"),
        **dict.fromkeys(("VAULT_CLIENT_CERT", "VAULT_CLIENT_KEY", "VAULT_NAMESPACE", "VAULT_SKIP_VERIFY"), "1"),
    }
    for name, value in surroundings.items():
        monkeypatch.setenv(name, value)
    async with client.session(server.bao, server.pair, soon()) as session:
        assert await session.read_role(NAME) is None
    assert len(server.asked) == 3
    for one in server.asked:
        assert one.headers.get("X-Vault-Token", TOKEN) == TOKEN
        assert "Authorization" not in one.headers
        assert "X-Vault-Namespace" not in one.headers
    assert not (tmp_path / "keys").exists()


@pytest.mark.row("B03")
def test_private_key_exists_only_in_an_unnamed_file_while_it_is_loaded(
    server: ScriptedOpenBao, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The file never has a name, so a killed process leaves nothing behind."""
    seen: list[tuple[str, int, int]] = []
    real = ssl.SSLContext.load_cert_chain

    def watched(self: ssl.SSLContext, certfile: str, *rest: Any) -> None:
        found = os.stat(certfile)
        seen.append((os.readlink(certfile), found.st_nlink, found.st_uid))
        real(self, certfile, *rest)

    monkeypatch.setattr(ssl.SSLContext, "load_cert_chain", watched)
    before = set(os.listdir("/proc/self/fd"))
    context = build_tls_context(server.pair)
    assert context.minimum_version >= ssl.TLSVersion.TLSv1_2
    ((link, names, owner),) = seen
    assert link.startswith("/memfd:")
    assert names == 0
    assert owner == os.getuid()
    assert link not in [os.path.realpath(each) for each in Path("/proc/self/fd").iterdir()], "it is closed"
    assert set(os.listdir("/proc/self/fd")) <= before
    with pytest.raises(OpenBaoError):
        build_tls_context({**server.pair, "tls.key": b"rubbish"})
    assert link not in [os.path.realpath(each) for each in Path("/proc/self/fd").iterdir()], "it is closed"
    assert set(os.listdir("/proc/self/fd")) <= before


@pytest.mark.row("B02")
@pytest.mark.parametrize("content", [None, b"", b"\n", b"\xff\xfe"])
async def test_a_token_that_cannot_be_read_is_an_error(
    server: ScriptedOpenBao, tmp_path: Path, content: bytes | None
) -> None:
    file = tmp_path / "jwt"
    if content is not None:
        file.write_bytes(content)
    error = await refusal(OpenBao(file), server)
    assert str(file) in str(error)
    assert not error.transient
    assert server.asked == []


async def test_the_token_is_read_for_each_login(server: ScriptedOpenBao, tmp_path: Path) -> None:
    file = tmp_path / "jwt"
    client = OpenBao(file)
    for each in ("one", "two"):
        file.write_text(each)
        async with client.session(server.bao, server.pair, soon()):
            pass
    assert [one.body["jwt"] for one in server.asked if one.path == LOGIN] == ["one", "two"]


@pytest.mark.parametrize("where", ["login", "read"])
async def test_cancelled_session_still_revokes_its_token(server: ScriptedOpenBao, client: OpenBao, where: str) -> None:
    server.delay = 0.4

    async def work() -> None:
        async with client.session(server.bao, server.pair, soon()) as session:
            await session.read_role(NAME)

    task = asyncio.create_task(work())
    await _until(lambda: len(server.asked) >= (1 if where == "login" else 2))
    task.cancel()
    with suppress(asyncio.CancelledError):
        await task
    await _until(lambda: server.calls[-1] == f"POST {REVOKE_SELF}")
    assert server.calls.count(f"POST {REVOKE_SELF}") == 1
    assert server.asked[-1].at - server.asked[-2].at >= server.delay, "not while a request that carries it goes on"


async def _until(holds: Callable[[], bool]) -> None:
    end = time.monotonic() + 60
    while not holds():
        assert time.monotonic() < end
        await asyncio.sleep(0.02)


async def test_each_request_asks_a_standby_for_the_sessions_latest_write(server, client):
    server.answer(f"POST {ROLE}", 204, b"")
    async with client.session(server.bao, server.pair, soon()) as session:
        await session.read_role(NAME)
        await session.write_role(NAME, role("a", "openstack"))
        await session.read_role(NAME)
    assert [request.headers.get("X-Vault-Index") for request in server.asked] == [None, "1", "1", "3", "3"]
    assert {request.headers["X-Vault-Inconsistent"] for request in server.asked[1:]} == {"forward-active-node"}


def test_setup_asks_a_standby_for_its_latest_write(server):
    server.answer(f"POST {ROLE}", 204, b"")
    pair = (str(server.client.certificate), str(server.client.key))
    setup = Connection(server.bao.server, str(server.ca.certificate), pair, TOKEN).client()
    setup.write_data(ROLE.removeprefix("/v1/"), data={})
    setup.read(ROLE.removeprefix("/v1/"))
    assert server.asked[-1].headers["X-Vault-Index"] == "1"


async def test_role_that_an_older_standby_does_not_have_yet_names_the_remedy(server, client):
    server.answer(f"POST {ROLE}", 204, b"")
    server.answer(f"GET {ROLE.replace('roles', 'creds')}", 400, {"errors": [f"unknown role: {NAME}"]})
    async with client.session(server.bao, server.pair, soon()) as session:
        with pytest.raises(OpenBaoError, match="disable_standby_reads"):
            await session.run(NAME, role("a", "openstack"))
