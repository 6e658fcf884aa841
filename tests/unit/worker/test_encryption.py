"""Keys and payload encryption. If a payload cannot be decrypted, the error names the key file needed."""

import base64
import os
from pathlib import Path

import pytest
from temporalio.api.common.v1 import Payload
from temporalio.api.failure.v1 import Failure
from temporalio.converter import DataConverter
from temporalio.exceptions import ApplicationError

from worker.encryption import NONE, CannotOpen, Sealed
from worker.runtime.temporal import data_converter
from worker.settings import BadSettings, ConnectionSettings, load

PLAIN = Payload(metadata={"encoding": b"json/plain"}, data=b'{"project": "reporting"}')


@pytest.fixture
def keys(tmp_path: Path) -> Path:
    """A folder as the kubelet mounts a Secret: each file a link through links with a dot in front."""
    real = tmp_path / "keys" / "..2026_12_01"
    real.mkdir(parents=True)
    (real.parent / "..data").symlink_to(real.name)
    put(real.parent, "key-1", os.urandom(32))
    return real.parent


def put(folder: Path, name: str, content: bytes) -> None:
    (folder / "..data" / name).write_bytes(content)
    (folder / name).unlink(missing_ok=True)
    (folder / name).symlink_to(f"..data/{name}")


async def sealed(codec: Sealed) -> Payload:
    (one,) = await codec.encode([PLAIN])
    return one


async def test_encrypted_payload_hides_its_content_and_can_be_decrypted(keys: Path) -> None:
    codec = Sealed(keys)
    one, other = await sealed(codec), await sealed(codec)
    assert dict(one.metadata) == {"encoding": b"binary/encrypted", "encryption-key-id": b"key-1"}
    assert b"reporting" not in one.data
    assert b"json" not in one.data
    assert one.data != other.data
    assert await codec.decode([one, PLAIN, other]) == [PLAIN, PLAIN, PLAIN]


async def test_key_file_may_be_base64_encoded(keys: Path) -> None:
    one = await sealed(Sealed(keys))
    put(keys, "key-1", base64.b64encode((keys / "key-1").read_bytes()) + b"\n")
    assert await Sealed(keys).decode([one]) == [PLAIN]


async def test_old_payloads_stay_readable_after_a_key_rotation(keys: Path) -> None:
    running = Sealed(keys)
    old = await sealed(running)
    put(keys, "key-2", os.urandom(32))
    new = await sealed(Sealed(keys, "key-2"))
    assert new.metadata["encryption-key-id"] == b"key-2"
    assert await Sealed(keys, "key-2").decode([old, new]) == [PLAIN, PLAIN]
    # A program that runs on finds the new file by itself.
    assert await running.decode([new]) == [PLAIN]
    assert (await sealed(running)).metadata["encryption-key-id"] == b"key-1"


async def test_disabled_encryption_still_decrypts_but_writes_plaintext(keys: Path) -> None:
    old = await sealed(Sealed(keys))
    off = Sealed(keys, NONE)
    assert await off.encode([PLAIN]) == [PLAIN]
    assert await off.decode([old, PLAIN]) == [PLAIN, PLAIN]


async def test_missing_or_replaced_key_raises_an_error_that_names_the_file(keys: Path) -> None:
    old = await sealed(Sealed(keys))
    put(keys, "key-1", os.urandom(32))
    with pytest.raises(
        CannotOpen, match=f"cannot be decrypted with the current key in {keys}/key-1: restore the previous key"
    ):
        await Sealed(keys).decode([old])
    put(keys, "key-2", os.urandom(32))
    (keys / "key-1").unlink()
    with pytest.raises(CannotOpen, match=f"encrypted with key 'key-1', but {keys} has no file with that name: restore"):
        await Sealed(keys).decode([old])


async def test_payload_with_a_swapped_key_id_cannot_be_decrypted(keys: Path) -> None:
    put(keys, "key-2", (keys / "key-1").read_bytes())
    one = await sealed(Sealed(keys, "key-1"))
    one.metadata["encryption-key-id"] = b"key-2"
    with pytest.raises(CannotOpen):
        await Sealed(keys, "key-1").decode([one])


async def test_failure_messages_and_details_are_encrypted(keys: Path) -> None:
    failure = Failure()
    converter = converter_of(keys)
    await converter.encode_failure(
        ApplicationError("no project reporting", {"id": "d0c5e7a14b"}, type="Refused"), failure
    )
    assert failure.message == "Encoded failure"
    assert b"reporting" not in failure.SerializeToString()
    assert b"d0c5e7a14b" not in failure.SerializeToString()
    again = await converter_of(keys, NONE).decode_failure(failure)
    assert str(again) == "Refused: no project reporting"


def converter_of(folder: Path, key: str | None = None) -> DataConverter:
    return data_converter(ConnectionSettings(payload_keys_dir=folder, payload_key=key))


@pytest.fixture
def environment(monkeypatch: pytest.MonkeyPatch, keys: Path) -> pytest.MonkeyPatch:
    for name in [name for name in os.environ if name.upper().startswith("C5C3_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("C5C3_PAYLOAD_KEYS_DIR", str(keys))
    return monkeypatch


def refusal() -> str:
    with pytest.raises(BadSettings) as error:
        load(ConnectionSettings)
    assert "\n" not in str(error.value)
    return str(error.value)


def test_unusable_keys_are_reported_at_startup(environment: pytest.MonkeyPatch, keys: Path) -> None:
    load(ConnectionSettings)
    environment.setenv("C5C3_PAYLOAD_KEY", "key-7")
    assert refusal() == (
        f"{keys} has no key key-7, only key-1: set C5C3_PAYLOAD_KEY to one of them or add it."
    )  # fmt: skip
    environment.delenv("C5C3_PAYLOAD_KEY")
    put(keys, "key-2", b"k" * 32)
    assert refusal().startswith(f"{keys} has the keys key-1, key-2: set C5C3_PAYLOAD_KEY to the key for new payloads")
    for content in (b"s3cret", b"k" * 31, base64.b64encode(b"k" * 31), b""):
        put(keys, "key-2", content)
        assert refusal().startswith(f"{keys}/key-2 is not a valid key: a key is 32 bytes, raw or in base64")
    put(keys, "none", b"k" * 32)
    (keys / "key-2").unlink()
    assert refusal().startswith(f"{keys}/none is not a valid key")
    (keys / "none").unlink()
    (keys / "key-1").unlink()
    assert refusal().startswith(
        f"{keys} has no key: create one, for example with `openssl rand -base64 32 > {keys}/key-1`"
    )


def test_missing_key_folder_and_a_key_without_a_folder_are_refused(environment: pytest.MonkeyPatch, keys: Path) -> None:
    environment.setenv("C5C3_PAYLOAD_KEYS_DIR", "/nowhere/keys")
    assert refusal().startswith("C5C3_PAYLOAD_KEYS_DIR '/nowhere/keys' is invalid (path does not point to a direc")
    environment.delenv("C5C3_PAYLOAD_KEYS_DIR")
    environment.setenv("C5C3_PAYLOAD_KEY", "key-1")
    assert (
        refusal() == "C5C3_PAYLOAD_KEY requires C5C3_PAYLOAD_KEYS_DIR: set it to the directory that contains the key."
    )
