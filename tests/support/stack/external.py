"""External planes with a broken credential, one for each of the four classes of K-ORC error."""

import asyncio
import secrets
import socket
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from pathlib import Path

import yaml

from activities.api.text.response_bodies import simplify_bodies
from deploy.local import kube
from deploy.local.authority import authority
from deploy.local.parts import keystone, planes
from tests.support.stack.stage import Object, Plane, Stage, condition, unique

HINTS = ("'public'", "'RegionOne'", "spec.region", "external.endpointType")
"""The values that the message about a catalog mismatch must name."""


@dataclass
class Failing:
    """A test's own plane that fails for one reason until it is repaired."""

    stage: Stage
    reason: str
    clouds: str = field(repr=False)
    ca: str
    words: str
    plane: Plane = field(default_factory=lambda: Plane(unique("ext"), unique("ext")))

    @property
    def url(self) -> str:
        return keystone.auth_url(self.stage.stack)

    async def spoil(self) -> None:
        """Breaks the credential after the imports have resolved, so that they do not fail."""
        external = {"mode": "External", "external": {"authURL": self.url, "endpointType": "public"}}
        await self.stage.plane(self.plane, {"services": {"keystone": external}}, "team-b")
        await self._credential(self.clouds, self.ca)

    async def mend(self) -> None:
        await self._credential(planes.clouds_yaml(self.stage.stack), _authority(self.stage))

    def is_said(self, said: Object, probe: Object | None) -> None:
        """Checks that a condition reports the failure with K-ORC's message from the probe."""
        assert said["status"] == "False"
        assert said["message"].startswith(f"{self.url}: ")
        assert self.words in said["message"]
        quoted = simplify_bodies(condition(probe, "Progressing")["message"])
        assert quoted in said["message"], "K-ORC's message is relayed, with Keystone's JSON as text"
        for hint in HINTS if self.reason == "CatalogEndpointMismatch" else ():
            assert hint in said["message"]

    async def _credential(self, clouds: str, ca: str) -> None:
        secret = planes.secret(self.plane.namespace, "k-orc-clouds-yaml", clouds_yaml=clouds, cacert=ca)
        await kube.apply(self.stage.stack, "management", [secret])


async def each_failure(stage: Stage, folder: Path, act: Callable[[Failing], Awaitable[None]]) -> None:
    """Runs the test concurrently on four planes, one per failure."""
    wrong = secrets.token_urlsafe(24)
    stage.secrets.add(wrong)
    good, ca = planes.clouds_yaml(stage.stack), _authority(stage)
    other = authority(folder, "another-ca").certificate.read_text()
    every = (
        Failing(stage, "AuthenticationFailed", planes.clouds_yaml(stage.stack, password=wrong), ca, "401"),
        Failing(
            stage, "EndpointUnreachable", planes.clouds_yaml(stage.stack, auth_url=nowhere()), ca, "connection refused"
        ),
        Failing(stage, "TLSVerificationFailed", varied(good, interface="public"), other, "x509"),
        Failing(stage, "CatalogEndpointMismatch", varied(good, region_name="Nowhere"), ca, "No suitable endpoint"),
    )

    async def one(failing: Failing) -> None:
        await failing.spoil()
        try:
            await act(failing)
        finally:
            await stage.drop_plane(failing.plane)

    await asyncio.gather(*(one(failing) for failing in every))


def nowhere() -> str:
    """An address with no listener."""
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        return f"https://127.0.0.1:{free.getsockname()[1]}/v3"


def varied(clouds: str, **fields: str) -> str:
    """The same cloud with changed fields. K-ORC caches clients by this text, so a new CA alone has no effect."""
    found = yaml.safe_load(clouds)
    found["clouds"]["admin"].update(fields)
    return yaml.safe_dump(found, sort_keys=False)


def _authority(stage: Stage) -> str:
    return keystone.authority_pair(stage.stack).certificate.read_text()
