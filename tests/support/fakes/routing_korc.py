"""A fake K-ORC that minds the address in its login: cloud name, URL, CA, region and interface."""

from base64 import b64decode
from collections.abc import Mapping

from activities.clients.kube.cluster import Object
from tests.support.clouds import clouds_in
from tests.support.fakes.keystone import FakeKeystone, Token, TokenRefused, Unreachable
from tests.support.fakes.korc import FakeKorc, Stop

REGIONS = ("RegionOne", "West")
INTERFACES = ("public", "internal")
"""Where the catalog has an identity endpoint."""
AUTHORITY = "the CA"
"""A bundle has to contain this text."""


class RoutingKorc(FakeKorc):
    """Takes the place of `former`.

    keystones       by URL without its version. Nothing listens at any other
    refuses_tokens  logins succeed, and every other request gets a 401
    """

    def __init__(self, former: FakeKorc, keystones: Mapping[str, FakeKeystone]) -> None:
        vars(self).update(vars(former))
        self.keystones = keystones
        self.refuses_tokens = False
        self._clients: set[str] = set()

    def restart(self) -> None:
        super().restart()
        self._clients.clear()

    def keystone_at(self, url: str) -> FakeKeystone | None:
        return self.keystones.get(url.rstrip("/").removesuffix("/v3"))

    async def _log_in(self, live: Object) -> dict[str, str]:
        ref = live["spec"]["cloudCredentialsRef"]
        secret = await self._dependency("Secret", ref["secretName"])
        values = {key: b64decode(value).decode() for key, value in (secret.get("data") or {}).items()}
        if "clouds.yaml" not in values:
            return await super()._log_in(live)

        cloud = clouds_in(values["clouds.yaml"]).get(ref["cloudName"])
        if cloud is None:
            raise Stop("True", "TransientError", f"no cloud named: {ref['cloudName']}, in the provided config")
        keystone = self.keystone_at(cloud["auth"]["auth_url"])
        if keystone is None:
            raise Stop("True", "TransientError", f"providerClient authentication err: {Unreachable()}")
        self.keystone = keystone

        # K-ORC caches a client by the cloud's fields, which do not include the CA (internal/scope/provider.go).
        if repr(cloud) not in self._clients and AUTHORITY not in values.get("cacert", AUTHORITY):
            raise Stop("True", "TransientError", "tls: x509: certificate signed by unknown authority")
        login = await super()._log_in(live)
        self._clients.add(repr(cloud))

        if cloud["region_name"] not in REGIONS or cloud.get("endpoint_type", "public") not in INTERFACES:
            raise Stop("True", "TransientError", "No suitable endpoint could be found in the service catalog.")
        return login

    def _token(self, login: Mapping[str, str], kind: str, id_: str = "") -> Token:
        if self.refuses_tokens:
            raise TokenRefused
        return super()._token(login, kind, id_)
