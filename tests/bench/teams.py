"""The desk for teams: a project, a user, its role and an application credential, applied and deleted together."""

import asyncio
import secrets
import time
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack

from activities.api.kubernetes import kinds
from activities.api.kubernetes.kinds import Kind
from activities.clients.kube.cluster import Object
from activities.delivery.steps.secrets import with_values
from activities.keystone.children.lifecycle import import_manifest, managed_manifest
from activities.keystone.logins import clouds, passwords
from activities.kinds.keystoneproject import manifests as projects
from activities.kinds.keystoneuser import manifests as users
from tests.bench.desk import LABEL, NAMESPACE, PLANE, Desk, Snapshot, available, ready
from tests.support.things import project_manifests

ORDERS = (
    kinds.KEYSTONE_PROJECT,
    kinds.KEYSTONE_USER,
    kinds.KEYSTONE_ROLE_ASSIGNMENT,
    kinds.KEYSTONE_APPLICATION_CREDENTIAL,
)


class TeamDesk(Desk):
    """The manual method makes the same resources in Keystone. It delivers nothing, and proves no revocation."""

    kind = kinds.KEYSTONE_APPLICATION_CREDENTIAL
    ordered_kinds = ORDERS
    made = (
        kinds.KORC_APPLICATION_CREDENTIAL,
        kinds.KORC_ROLE_ASSIGNMENT,
        kinds.KORC_ROLE,
        kinds.KORC_USER,
        kinds.KORC_PROJECT,
        kinds.SECRET,
    )

    async def ordered(self, names: Sequence[str], batch: str) -> list[float]:
        async with AsyncExitStack() as stack:
            sights = {kind: await stack.enter_async_context(self.orders(batch, kind)) for kind in ORDERS}
            return list(await asyncio.gather(*(self._team(name, batch, sights) for name in names)))

    async def _team(self, name: str, batch: str, sights: Mapping[Kind, Snapshot]) -> float:
        """Writes the orders one after another, as kubectl does."""
        began = time.perf_counter()
        orders = team_orders(name, batch)
        async with self.writing:
            for kind, body in orders.items():
                await self.cluster.create(kind, body)
        for kind, body in orders.items():
            await sights[kind].until(body["metadata"]["name"], ready)
        return time.perf_counter() - began

    async def make(self, name: str, labels: Mapping[str, str], sights: Mapping[Kind, Snapshot]) -> None:
        children = project_manifests(self.reference(name), self.plane)
        password = secrets.token_urlsafe(32)

        async def secret(suffix: str, values: dict[str, str]) -> None:
            await self.wrote(with_values(children.child(kinds.SECRET, suffix), values), labels, sights, lambda _: True)

        await secret(f"{passwords.STEM}1", {"password": password})
        project, user, _ = await asyncio.gather(
            self.gated(projects.probe(children, name), projects.project(children, name), labels, sights),
            self.gated(users.probe(children, name), users.user(children, name, 1), labels, sights),
            self.wrote(
                import_manifest(children, kinds.KORC_ROLE, "role", {"name": "member"}), labels, sights, available
            ),
        )
        joined = {f"{suffix}Ref": children.name(suffix) for suffix in ("role", "user", "project")}
        login = clouds.clouds_yaml_with_ids(
            clouds.Cloud.from_plane(self.plane), user["status"]["id"], password, project["status"]["id"]
        )
        await asyncio.gather(
            self.wrote(
                managed_manifest(children, kinds.KORC_ROLE_ASSIGNMENT, "assignment", joined), labels, sights, available
            ),
            secret("login", {clouds.DOCUMENT: login}),
            secret("value", {"value": secrets.token_urlsafe(32)}),
        )
        resource = {"userRef": children.name("user"), "secretRef": children.name("value")}
        credential = managed_manifest(children, kinds.KORC_APPLICATION_CREDENTIAL, "credential", resource)
        as_user = {"secretName": children.name("login"), "cloudName": self.plane.cloud_name}
        credential["spec"]["cloudCredentialsRef"] = as_user
        await self.wrote(credential, labels, sights, available)

    async def clear(self, batch: str) -> float:
        """K-ORC deletes a credential with its user's login, so by hand it has to be gone before the role."""
        place = (kinds.KORC_APPLICATION_CREDENTIAL, self.plane.namespace)
        began = time.perf_counter()
        async with Snapshot(self.cluster, *place, {LABEL: batch}).open() as credentials:
            await asyncio.gather(*(self._delete(*place, name, uid) for name, uid in credentials.present.items()))
            await credentials.gone()
        first = time.perf_counter() - began if credentials.present else 0.0
        return first + await super().clear(batch)

    def named(self, names: Sequence[str], namespace: str = NAMESPACE) -> set[str]:
        """The names of the orders. Their children's names contain one of them."""
        return {body["metadata"]["name"] for name in names for body in team_orders(name, "").values()}


def team_orders(name: str, batch: str) -> dict[Kind, Object]:
    """The orders that `c5c3-orders new team` prints, with a project that is deleted."""
    user = f"{name}-owner"
    pair = {"userRef": {"name": user}, "projectRef": {"name": name}}
    specs = ((name, {}), (user, {}), (f"{user}-member", {**pair, "role": "member"}), (name, pair))
    return {
        kind: {
            "metadata": {"name": order_name, "namespace": NAMESPACE, "labels": {LABEL: batch}},
            "spec": {"controlPlaneRef": {"namespace": PLANE[0], "name": PLANE[1]}, **spec},
        }
        for kind, (order_name, spec) in zip(ORDERS, specs, strict=True)
    }
