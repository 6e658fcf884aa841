"""An administrator of the stack's Keystone who is not called admin, and the files that such a person has."""

import secrets
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path

import yaml

from deploy.local.parts import keystone
from tests.support.stack.stage import Object, Stage, unique

ODD = """ "a" 'b' $c #d"""
"""The end of a name or a password that needs quoting in every format."""


@dataclass
class Admin:
    """`user` and `project` are Keystone's rows."""

    stage: Stage = field(repr=False)
    user: Object
    project: Object
    password: str = field(repr=False)

    def cloud(self, **settings: object) -> Object:
        """An entry of clouds.yaml with the password."""
        auth = {
            "auth_url": keystone.auth_url(self.stage.stack),
            "username": self.user["name"],
            "password": self.password,
            "project_name": self.project["name"],
            "user_domain_name": "Default",
            "project_domain_name": "Default",
        }
        authority = str(keystone.authority_pair(self.stage.stack).certificate)
        return {"auth": auth, "region_name": keystone.REGION, "cacert": authority, **settings}

    async def cloud_with_credential(self, *, unrestricted: bool = False, **settings: object) -> Object:
        """The same with a new application credential. By default it is restricted, as Horizon's are."""
        url = keystone.auth_url(self.stage.stack)
        made = await self.stage.keystone.application_credential(
            self.user["id"], self.password, self.project["id"], name=unique("orders"), unrestricted=unrestricted
        )
        self.stage.secrets.add(made["secret"])
        auth = {
            "auth_url": url,
            "application_credential_id": made["id"],
            "application_credential_secret": made["secret"],
        }
        return self.cloud(auth=auth, auth_type="v3applicationcredential", **settings)

    async def change_password(self) -> None:
        self.password = _password(self.stage)
        await self.stage.keystone.request("PATCH", f"/users/{self.user['id']}", {"user": {"password": self.password}})


@asynccontextmanager
async def administrator(stage: Stage, role: str = "admin", domain: str = "default") -> AsyncIterator[Admin]:
    """`domain` is the id of the user's. The project is in the default domain."""
    api, password = stage.keystone, _password(stage)
    project = await api.create("projects", name=unique("ops"), domain_id="default")
    user = await api.create("users", name=unique("root") + ODD, domain_id=domain, password=password)
    try:
        await api.assign(user["id"], project["id"], (await api.roles(role))[0]["id"])
        yield Admin(stage, user, project, password)
    finally:
        await api.delete("users", user["id"])
        await api.delete("projects", project["id"])


def for_keystone(stage: Stage) -> dict[str, str]:
    """The variables with which the manual's `curl` commands reach Keystone."""
    authority = keystone.authority_pair(stage.stack).certificate
    return {"KEYSTONE": keystone.auth_url(stage.stack), "CURL_CA_BUNDLE": str(authority)}


def saved(folder: Path, name: str = "clouds.yaml", **clouds: Object) -> str:
    """Writes the clouds, and returns the file's path."""
    (folder / name).write_text(yaml.safe_dump({"clouds": clouds}))
    return str(folder / name)


def _password(stage: Stage) -> str:
    stem = secrets.token_urlsafe(18)
    stage.secrets.add(stem)
    return stem + ODD
