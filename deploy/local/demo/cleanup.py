"""The end of `make demo ARGS=--once`: deletes the samples, and looks for their leftovers in every system."""

import asyncio
import time
from collections.abc import Sequence

from rich.console import Console

from deploy.local import kube
from deploy.local.demo.orders import ALL, SERVICE, VHOST, Sample, condition, orders_that_refer_to
from deploy.local.demo.proofs import Surprise
from deploy.local.keystone_api import KeystoneAPI
from deploy.local.part import Stack
from deploy.local.parts import mariadb, openbao, rabbitmq
from deploy.local.topology import port_of_plane

PATIENCE = 120.0
_KORCS = "projects users groups domains services endpoints roles roleassignments applicationcredentials"
_CHILDREN = (
    *(f"{kind}.openstack.k-orc.cloud" for kind in _KORCS.split()),
    *("secrets", "pushsecrets.external-secrets.io", "externalsecrets.external-secrets.io"),
    *("databases.k8s.mariadb.com", "vaultdynamicsecrets.generators.external-secrets.io"),
    *(f"{kind}.rabbitmq.com" for kind in ("vhosts", "users", "permissions")),
)
_OPENBAO_FOLDERS = (
    "database/mariadb/roles",
    "kv-v2/metadata/openstack/keystone/openstack-ext",
    "kv-v2/metadata/openstack/rabbitmq/openstack",
)


async def take_back(console: Console, here: Stack, samples: Sequence[Sample]) -> None:
    """Raises Surprise if anything is left. A namespace keeps its samples if the user's own orders need one of them."""
    ours = {sample.ref for sample in ALL}
    for holder in await orders_that_refer_to(here, samples):
        if holder not in ours:
            console.print(f"\nKeeping the samples in {holder.namespace}, because your {holder.workflow_id} uses them.")
            samples = [sample for sample in samples if sample.namespace != holder.namespace]

    schemas = {sample.schema for sample in samples if sample.kind == "MariaDBDatabase"}
    grants = await _sql(here, "SELECT user, db FROM mysql.db")
    sql_users = {user for user, pattern in grants if pattern.replace("\\", "") in schemas}
    await delete(here, samples)

    # The garbage collector deletes the Secrets that External Secrets has made, shortly after their owners.
    deadline = time.monotonic() + PATIENCE
    left = await _left_in_kubernetes(here, samples)
    while left and time.monotonic() < deadline:
        await asyncio.sleep(0.5)
        left = await _left_in_kubernetes(here, samples)
    left += await _left_in_keystone(here, samples)
    left += await asyncio.to_thread(_left_in_openbao, here, samples)
    left += [f"schema {name}" for (name,) in await _sql(here, "SHOW DATABASES") if name in schemas]
    left += [f"SQL user {name}" for (name,) in await _sql(here, "SELECT user FROM mysql.user") if name in sql_users]
    if VHOST in samples:
        left += await _left_in_broker(here)
    if left:
        raise Surprise(f"resources left behind: {', '.join(left)}")
    console.print(f"\nDeleted {len(samples)} samples. None of their resources remain in any system.")


async def delete(here: Stack, samples: Sequence[Sample]) -> None:
    """Deletes the samples, and waits until they are gone."""
    for sample in samples:
        await sample.delete(here)
    deadline = time.monotonic() + PATIENCE
    for sample in samples:
        while live := await sample.read(here):
            if time.monotonic() > deadline:
                raise Surprise(
                    f"{sample.ref.workflow_id} is still being deleted: {condition(live, 'Ready').get('message')}"
                )
            await asyncio.sleep(0.25)


async def _sql(here: Stack, query: str) -> list[tuple[str, ...]]:
    return await asyncio.to_thread(mariadb.execute, here, (query, ()), port=port_of_plane(here))


async def _left_in_kubernetes(here: Stack, samples: Sequence[Sample]) -> list[str]:
    return [
        f"{resource} {child['metadata']['namespace']}/{child['metadata']['name']}"
        for resource in _CHILDREN
        for child in await kube.items(here, "management", resource)
        if any(sample.owns(child) for sample in samples)
    ]


async def _left_in_keystone(here: Stack, samples: Sequence[Sample]) -> list[str]:
    left = []
    async with KeystoneAPI(here) as keystone:
        for sample in samples:
            has_project = sample.kind in ("KeystoneProject", "KeystoneService") and not sample.refusal
            if has_project and await keystone.projects(sample.project_name, "default"):
                left.append(f"project {sample.project_name}")
            if sample.kind in ("KeystoneUser", "KeystoneService") and await keystone.users(sample.name, "default"):
                left.append(f"user {sample.name}")
            if sample.kind == "KeystoneService" and await keystone.services(sample.name):
                left.append(f"service {sample.name}")
    return left


def _left_in_openbao(here: Stack, samples: Sequence[Sample]) -> list[str]:
    bao = openbao.connection(here).client()
    left = []
    for folder in _OPENBAO_FOLDERS:
        names = (bao.list(folder) or {}).get("data", {}).get("keys", [])
        left += [f"{folder}/{name}" for name in names if any(sample.stem in name for sample in samples)]
    backup = f"kv-v2/metadata/openstack/keystone/{SERVICE.namespace}/{SERVICE.name}/service-accounts/credentials"
    if SERVICE in samples and bao.read(backup):
        left.append(backup)
    return [f"OpenBao entry {path}" for path in left]


async def _left_in_broker(here: Stack) -> list[str]:
    return [
        f"{kind} {entry['name']}"
        for kind in ("vhost", "user")
        for entry in await rabbitmq.request(here, "GET", f"/{kind}s")
        if entry["name"].startswith(VHOST.stem)
    ]
