"""Temporal behind TLS, client certificates and API keys: access, error messages and rotation."""

import asyncio
import uuid
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from temporalio.client import Client
from temporalio.testing import WorkflowEnvironment

from deploy.local import authority
from deploy.local.authority import LOCAL_NAMES, Pair
from tests.support.encodings import SAVED
from tests.support.temporal import temporal_program
from tests.support.waiting import until
from tests.support.worker.connecting import KEY, ca, client, first_hint, front, other
from tests.support.worker.front import Front, picky
from tests.support.worker.slow_worker import touch
from tests.support.worker.toy import Toy
from worker import assembly
from worker.runtime import temporal
from worker.runtime.temporal import TemporalUnusable, connect
from worker.settings import ConnectionSettings, WorkerSettings

__all__ = ["ca", "client", "front", "other"]  # fixtures

NAMESPACE = "orders.a1b2c"


def settings(front: Front, ca: Pair, **more: Any) -> ConnectionSettings:
    return ConnectionSettings(temporal_address=front.address, temporal_tls_ca=ca.certificate, **more)


def pair(one: Pair) -> dict[str, Any]:
    return {"temporal_tls_cert": one.certificate, "temporal_tls_key": one.key}


async def refusal(wanted: ConnectionSettings) -> str:
    with pytest.raises(TemporalUnusable) as error:
        await asyncio.wait_for(connect(wanted, identity="test"), 30)
    assert "\n" not in str(error.value)
    assert KEY not in str(error.value)
    return str(error.value)


async def test_server_certificate_is_verified_against_a_private_ca_and_the_server_name(
    front: Front, ca: Pair, other: Pair, tmp_path: Path
) -> None:
    async with front.up():
        found = await connect(settings(front, ca), identity="test")
        assert (await found.count_workflows()).count >= 0
        assert await refusal(settings(front, other)) == (
            f"the certificate of Temporal at {front.address} failed verification (UnknownIssuer): set"
            " C5C3_TEMPORAL_TLS_CA to its CA's PEM file"
        )
    elsewhere = replace(front, serving=authority.issue(ca, tmp_path, "elsewhere", ("temporal.example.org",)))
    async with elsewhere.up():
        assert (
            "does not match the host name: use a name from the certificate in C5C3_TEMPORAL_ADDRESS"
            in await refusal(settings(elsewhere, ca))
        )
        await connect(settings(elsewhere, ca, temporal_tls_server_name="temporal.example.org"), identity="test")


async def test_expired_server_certificate_is_reported_with_a_remedy(
    front: Front, ca: Pair, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(authority, "_YEAR", timedelta(minutes=-1))
    async with replace(front, serving=authority.issue(ca, tmp_path, "expired", LOCAL_NAMES)).up() as expired:
        said = await refusal(settings(expired, ca))
    assert said == f"the certificate of Temporal at {front.address} has expired: renew it on the server"


async def test_tls_to_a_plaintext_server_is_reported_with_a_remedy(
    temporal_env: WorkflowEnvironment, front: Front, ca: Pair
) -> None:
    wanted = settings(front, ca).model_copy(update={"temporal_address": front.target})
    assert (await refusal(wanted)).startswith(f"Temporal at {front.target} does not use TLS: unset C5C3_TEMPORAL_TLS")


async def test_plaintext_to_a_tls_server_logs_a_hint_to_enable_tls(
    front: Front, caplog: pytest.LogCaptureFixture
) -> None:
    """This looks like a server that is still starting, so the client waits and logs a hint."""
    async with front.up():
        hint = await first_hint(ConnectionSettings(temporal_address=front.address), caplog)
    assert "(if it uses TLS, set C5C3_TEMPORAL_TLS=true)" in hint


async def test_client_certificate_is_accepted_and_its_absence_logs_a_hint(
    front: Front, ca: Pair, client: Pair, caplog: pytest.LogCaptureFixture
) -> None:
    """Without a certificate this proxy closes the connection silently, so the client waits and logs a hint."""
    front.accepts = ca
    async with front.up():
        found = await connect(settings(front, ca, **pair(client)), identity="test")
        assert (await found.count_workflows()).count >= 0
        hint = await first_hint(settings(front, ca), caplog)
    assert "(if it requires a client certificate, check C5C3_TEMPORAL_TLS_CERT)" in hint


async def test_missing_wrong_or_expired_client_certificate_is_reported_with_a_remedy(
    front: Front, ca: Pair, other: Pair, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    wrong = authority.issue(other, tmp_path, "wrong")
    with monkeypatch.context() as past:
        past.setattr(authority, "_YEAR", timedelta(minutes=-1))
        expired = authority.issue(ca, tmp_path, "past")
    with picky(front.serving, ca) as address:
        for shown, alert in (
            ({}, "CertificateRequired"),
            (pair(wrong), "UnknownCA"),
            (pair(expired), "CertificateExp"),
        ):
            wanted = settings(front, ca, **shown).model_copy(update={"temporal_address": address})
            said = await refusal(wanted)
            assert said.startswith(f"Temporal at {address} rejected the client certificate ({alert}")
            assert said.endswith("set C5C3_TEMPORAL_TLS_CERT and C5C3_TEMPORAL_TLS_KEY to a pair that it accepts")


async def test_credential_files_work_however_an_editor_saved_them(
    front: Front, ca: Pair, client: Pair, tmp_path: Path
) -> None:
    front.accepts, front.api_key = ca, KEY
    texts = {name: file.read_text() for name, file in {**pair(client), "temporal_tls_ca": ca.certificate}.items()}
    texts["temporal_api_key_file"] = f"{KEY}\n"
    files: dict[str, Any] = {name: tmp_path / name for name in texts}
    async with front.up():
        for save in SAVED.values():
            for name, text in texts.items():
                files[name].write_bytes(save(text))
            await connect(ConnectionSettings(temporal_address=front.address, **files), identity="test", wait=False)
    assert set(front.shown) == {f"Bearer {KEY}"}


async def test_unusable_credential_files_are_reported_before_connecting(
    front: Front, ca: Pair, other: Pair, client: Pair
) -> None:
    """Reported before connecting. No proxy is running."""
    mixed = {"temporal_tls_cert": client.certificate, "temporal_tls_key": other.key}
    assert (await refusal(settings(front, ca, **mixed))).endswith(
        "are not a valid key pair: use PEM files with a certificate and its private key"
    )
    empty = ca.certificate.with_name("api-key")
    empty.write_text("\n")
    assert (await refusal(settings(front, ca, temporal_api_key_file=empty))).endswith(
        "is empty: it must contain the API key"
    )
    ca.certificate.write_text("no certificate")
    assert (await refusal(settings(front, ca))).endswith(
        "contains no certificate: use a PEM file with the CA certificate"
    )
    wanted = settings(front, ca)
    ca.certificate.unlink()
    assert (await refusal(wanted)).endswith("(No such file or directory): mount the Secret that contains it")


async def test_api_key_is_sent_and_a_wrong_key_is_reported(
    front: Front, ca: Pair, temporal_env: WorkflowEnvironment
) -> None:
    front.api_key = KEY
    command = ("operator", "namespace", "create", "--address", front.target, "--namespace", NAMESPACE)
    process = await asyncio.create_subprocess_exec(temporal_program(), *command)
    assert await process.wait() == 0
    keyed = settings(front, ca, temporal_api_key=KEY, temporal_namespace=NAMESPACE)
    async with front.up():
        found = await connect(keyed, identity="test")
        assert found.namespace == NAMESPACE
        assert set(front.shown) == {f"Bearer {KEY}"}
        said = await refusal(keyed.model_copy(update={"temporal_namespace": "orders.elsewhere"}))
        assert "has no namespace 'orders.elsewhere': set C5C3_TEMPORAL_NAMESPACE" in said
        said = await refusal(settings(front, ca, temporal_api_key="wrong", temporal_namespace=NAMESPACE))
        assert said.startswith(
            f"Temporal at {front.address} denies access to namespace {NAMESPACE!r}: check C5C3_TEMPORAL_NAMESPACE"
        )


async def test_running_worker_picks_up_a_rotated_key_and_certificate(
    front: Front, ca: Pair, other: Pair, client: Pair, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its next step is taken with the new key, and the one after with the new certificate."""
    monkeypatch.setattr(temporal, "_POLL_SECONDS", 0.2)
    monkeypatch.setenv("TOY_FOLDER", str(tmp_path))
    monkeypatch.setenv("TOY_SECONDS", "0")
    key = tmp_path / "api-key"
    key.write_text(KEY)
    front.accepts, front.api_key = ca, KEY
    wanted = settings(front, ca, **pair(client), temporal_api_key_file=key)
    queue = f"rotation-{uuid.uuid4().hex[:8]}"
    async with front.up():
        found = await connect(wanted, identity="test")
        worker = assembly.build(found, WorkerSettings(task_queue=queue), (Toy,), [touch])
        running = asyncio.create_task(worker.run())

        def use(renewed: Client) -> None:
            worker.client = renewed

        following = asyncio.create_task(temporal.follow_credentials(wanted, found, use))
        handle = await found.start_workflow(Toy.run, args=[2], id=f"Toy:{queue}", task_queue=queue)
        front.api_key = None  # both keys are valid for a while, because a refused poll pauses the SDK for 10 s
        key.write_text("rotated")
        await until(lambda: found.api_key == "rotated")
        front.api_key = "rotated"
        await handle.signal("changed")
        await until((tmp_path / "ended").exists)
        renewed = authority.issue(other, tmp_path, "renewed")
        client.key.write_bytes(renewed.key.read_bytes())
        client.certificate.write_bytes(renewed.certificate.read_bytes())
    front.accepts = other
    (tmp_path / "ended").unlink()
    async with front.up():
        await until(lambda: worker.client is not found)
        await worker.client.get_workflow_handle(handle.id).signal("changed")
        await asyncio.wait_for(worker.client.get_workflow_handle(handle.id).result(), 60)
        assert (tmp_path / "ended").exists()
        following.cancel()
        await worker.shutdown()
        await running
