"""The plane `cp-ext`, made as a platform team makes one: by `plane init`, from the admin's clouds.yaml.

It becomes Ready once worker and watcher run. They also serve the namespace `my-cloud`, for docs/tutorials/platform.md.
"""

from __future__ import annotations

import asyncio
import os
import sys
from pathlib import Path

import yaml

from deploy.local import kube
from deploy.local.files import write_secret
from deploy.local.part import Part, PartError, Stack
from deploy.local.parts import keystone, planes
from deploy.local.provide import venvs

NAME, NAMESPACE = "cp-ext", "openstack-ext"
SERVED = (NAMESPACE, "my-cloud")
REGISTRATIONS = ("team-ext", "team-b")

_REPOSITORY = Path(__file__).parents[3]


def admin_file(stack: Stack) -> Path:
    """The clouds.yaml of Keystone's administrator, with the cloud `admin`."""
    return stack.folder / "keystone" / "clouds.yaml"


async def provide_client(stack: Stack) -> None:
    """Puts `openstack` where `python -m deploy.local env` adds it to the PATH."""
    link = stack.folder / "bin" / "openstack"
    link.parent.mkdir(exist_ok=True)
    link.unlink(missing_ok=True)
    link.symlink_to(await venvs.provide(stack.home, "openstack") / "bin" / "openstack")


class ExternalPlane(Part):
    name = "external-plane"
    needs = ("planes",)
    later = True

    async def configure(self, stack: Stack) -> None:
        await provide_client(stack)

    async def bootstrap(self, stack: Stack) -> None:
        clouds = yaml.safe_load(planes.clouds_yaml(stack))
        clouds["clouds"]["admin"]["cacert"] = str(keystone.authority_pair(stack).certificate)
        write_secret(admin_file(stack), yaml.safe_dump(clouds).encode())
        inherited = {key: value for key, value in os.environ.items() if not key.startswith("OS_")}
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "worker.cli", "plane", "init", NAME, "-n", NAMESPACE, "--os-cloud", "admin"),
            *("--assign", "team-ext=member,reader", *(f"--allow-services={each}" for each in REGISTRATIONS)),
            env={**inherited, "OS_CLIENT_CONFIG_FILE": str(admin_file(stack))},
            cwd=_REPOSITORY,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
        )
        manifests, error = await process.communicate()
        if process.returncode:
            raise PartError(f"`c5c3-orders plane init` has failed: {error.decode(errors='replace').strip()}")
        await kube.apply(stack, "management", list(yaml.safe_load_all(manifests)))

    def exports(self, stack: Stack) -> dict[str, str]:
        """With OS_CACERT, a delivered clouds.yaml works too."""
        authority = str(keystone.authority_pair(stack).certificate)
        return {"OS_CLIENT_CONFIG_FILE": str(admin_file(stack)), "OS_CLOUD": "admin", "OS_CACERT": authority}


PARTS = (ExternalPlane(),)
