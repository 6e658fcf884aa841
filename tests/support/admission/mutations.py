"""Orders that differ from a complete, valid one in a single value. They compare the models with the CRDs."""

import random
from collections.abc import Iterator
from typing import Any

from activities.clients.kube.cluster import Object
from tests.support.admission.corpus import look, mutated

_METADATA = {"labels": {"team": "a"}, "annotations": {"note": "a"}}
_LOGIN = {**_METADATA, "cloudName": "a", "formats": ["Env"], "caFile": "/ca"}
_ROTATION = {"interval": "48h", "gracePeriod": "1h"}
_REFS = {"userRef": {"name": "a"}, "projectRef": {"name": "a"}}
SPECS: dict[str, list[Object]] = {
    "KeystoneProject": [
        {"projectName": "a", "description": "a", "deletionPolicy": "Delete", "existing": False},
        {"existing": True, "domainName": "a"},
    ],
    "KeystoneUser": [
        {
            "userName": "a",
            "passwordGeneration": 1,
            "rotation": {"interval": "48h"},
            "secret": {**_LOGIN, "projectRef": {"name": "a"}},
        }
    ],
    "KeystoneRoleAssignment": [
        {**_REFS, "role": "a"},
        {"group": {"name": "a", "domainName": "a"}, "projectRef": {"name": "a"}, "role": "a"},
        {"user": {"name": "a", "domainName": "a"}, "projectRef": {"name": "a"}, "role": "a"},
    ],
    "KeystoneApplicationCredential": [
        {
            **_REFS,
            "roles": ["a"],
            "accessRules": [{"service": "a", "method": "GET", "path": "/a"}],
            "credentialGeneration": 1,
            "rotation": _ROTATION,
            "secret": _LOGIN,
        }
    ],
    "KeystoneCatalogEntry": [
        {"serviceType": "a", "serviceName": "a", "endpoints": [{"interface": "public", "url": "https://a"}]}
    ],
    "MariaDBDatabase": [
        {"databaseName": "a", "deletionPolicy": "Delete", "secret": {**_METADATA, "formats": ["URL"], "caFile": "/ca"}}
    ],
    "RabbitMQVhost": [
        {
            "passwordGeneration": 1,
            "rotation": _ROTATION,
            "managementAccess": True,
            "deletionPolicy": "Delete",
            "secret": _METADATA,
        }
    ],
}
"""Valid specs that together set every field of their kind, apart from `controlPlaneRef`."""

_OTHER_TYPES = (None, True, "true", 1, "1", 1.5, "", [], [None], {}, {"unknown_key": "a"})
_NUMBERS = (-1, 0, 10**9, 10**9 + 1, 2**63)
_LENGTHS = (63, 64, 128, 225, 253, 255, 1024, 8188)
_CHARACTERS = "aZ0-_./,:@ \t\n\v\x00\x7f\xa0'%$(?#é٣\u212a😀"
_DURATION_PARTS = ("0", "1m", "59s", "1h", "47h", "87552h", ".5h", "1.h", "1ns", "0.1ns", "1µs", "0000001h", "1d", "1")
_URL_PARTS = ("/", "/v3", ":80", ":x", "@", "b", "?", "#", "%%", "%20", "%(", "%(user_id)s", "$(project_id)s", "$(x)s",
              "$", " ", "\\", "{", "é", "\n")  # fmt: skip
_KEYS = ("", "a.b/c", "A.b/c", "a/b/c", "a\n", "-a", "c5c3.io/a", "x.external-secrets.io/a", "xc5c3.io/a", "a" * 63,
         "a" * 64, "a" * 253 + "/a", "a" * 254 + "/a")  # fmt: skip


def complete_orders(kind: str) -> list[Object]:
    plane = {"controlPlaneRef": {"name": "cp", "namespace": "openstack"}}
    head = {"apiVersion": "c5c3.io/v1alpha1", "kind": kind, "metadata": {"name": "a"}}
    return [{**head, "spec": plane | spec} for spec in SPECS[kind]]


def mutations(kind: str, seed: int, count: int) -> Iterator[tuple[str, Object]]:
    """Yields orders with a description of their change. Each text gets `count` random values, beside fixed ones."""
    chance = random.Random(seed)
    for order in complete_orders(kind):
        for path in paths_in(order["spec"], "spec"):
            yield f"without {path}", mutated(order, {}, (path,))
            for value in (*_OTHER_TYPES, *_similar_values(path, look(order, path), chance, count)):
                yield f"{path} = {value!r:.100}", mutated(order, {path: value}, ())


def paths_in(value: Any, path: str) -> Iterator[str]:
    yield path
    if isinstance(value, dict | list):
        for key, part in value.items() if isinstance(value, dict) else enumerate(value):
            yield from paths_in(part, f"{path}.{key}")


def _similar_values(path: str, valid: Any, chance: random.Random, count: int) -> Iterator[Any]:
    if isinstance(valid, list):
        yield valid * 2
    elif type(valid) is int:
        yield from _NUMBERS
    elif path.endswith(("labels", "annotations")):
        yield from ({key: "a"} for key in _KEYS)
    elif isinstance(valid, str):
        yield f"{valid}\n"
        yield from (valid.ljust(length + more, "a") for length in _LENGTHS for more in (0, 1))
        for _ in range(count):
            yield _random_text(path, valid, chance)


def _random_text(path: str, valid: str, chance: random.Random) -> str:
    if "rotation" in path:
        return chance.choice(("", "", "+", "-")) + "".join(chance.choices(_DURATION_PARTS, k=chance.randint(1, 2)))
    if path.endswith("url"):
        # A host with a second colon is left out, because Go versions differ in that.
        parts = chance.sample(_URL_PARTS, k=chance.randint(1, 4))
        parts = [part for part in parts if part != ":x" or ":80" not in parts]
        return chance.choice((valid, f"{valid}/", f"{valid}/?", "http://")) + "".join(parts)
    characters = list(valid)
    for _ in range(chance.randint(1, 2)):
        characters.insert(chance.randint(0, len(characters)), chance.choice(_CHARACTERS))
    return "".join(characters)
