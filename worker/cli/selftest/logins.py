"""Tries a delivered credential at Keystone. Of its Secret, only the login and the CA are used."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from keystoneauth1.access import AccessInfoV3

from worker.cli.keystone import login, stored_credential
from worker.cli.output.errors import CommandError

_REQUEST_SECONDS = 10
_RETRY_SECONDS = 1
_OTHER_ADDRESS = "If that address works only inside the cluster, specify a different one with --auth-url."


@dataclass(frozen=True)
class TeamLogin:
    """One generation of the team's credential.

    data      of its Secret, in base64
    auth_url  replaces the Secret's address, unless it is empty
    """

    data: Mapping[str, str] = field(repr=False)
    cloud_name: str
    auth_url: str

    async def token(self) -> AccessInfoV3:
        """Logs in.

        Raises `login.LoginRejected` if Keystone rejects the credential, and CommandError for any other failure.
        """
        with stored_credential.cloud_in(self.data, self.cloud_name) as delivered:
            cloud = replace(delivered, auth_url=self.auth_url or delivered.auth_url)
            try:
                _, token = await asyncio.to_thread(login.connect, cloud, _REQUEST_SECONDS)
            except login.KeystoneUnreachable as error:
                raise CommandError(error.message, extra_lines=[] if self.auth_url else [_OTHER_ADDRESS]) from None
        return token

    async def wait_until_rejected(self, seconds: float) -> None:
        """Raises CommandError unless Keystone itself refuses the credential in time. Its cache may delay that."""
        deadline = time.monotonic() + seconds
        while True:
            try:
                token = await self.token()
            except login.LoginRejected:
                return
            except CommandError as error:
                cause = f"revocation of the credential could not be confirmed: {error.lines[0]}"
            else:
                cause = f"Keystone still accepts the application credential {token.application_credential_id}"
            if time.monotonic() >= deadline:
                raise CommandError(f"after {seconds:g} s, {cause}")
            await asyncio.sleep(_RETRY_SECONDS)
