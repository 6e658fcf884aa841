"""A ControlPlane whose credential, URL and CA a test can change."""

from contextlib import asynccontextmanager

from deploy.local import kube
from tests.support.stack.admins import administrator, saved
from tests.support.stack.bystander import credentials_when_ready
from tests.support.stack.shell import Shell
from tests.support.stack.stage import PLANES, Plane, condition, unique, until
from tests.support.stack.tenants import Tenant


class Site:
    """A ControlPlane with a Ready tenant, and its administrator's shell."""

    def __init__(self, stage, admin, home):
        self.stage, self.admin, self.home = stage, admin, home
        self.plane = Plane(unique("mine"), "my-cloud")
        self.key = f"{self.plane.namespace}/{self.plane.name}"
        self.tenant = Tenant(stage, unique("tenant"), plane=self.plane)
        self.shell = Shell(stage, home, OS_CLIENT_CONFIG_FILE=str(home / "clouds.yaml"))

    async def live(self):
        return await kube.get(self.stage.stack, "management", PLANES, self.plane.namespace, self.plane.name)

    async def message(self):
        return condition(await self.live(), "AdminCredentialReady").get("message", "")

    async def follow(self, commands):
        """Runs a procedure's commands, and waits until the ControlPlane uses the new values."""
        before = await self.message()
        output = await self.shell.run("cd\n" + commands.replace("openstack-ext/cp-ext", self.key))
        await until(
            self.message,
            lambda now: (
                now != before
                and "Orders use the verified admin credential" in now
                and "updated admin credential" not in now
            ),
        )
        return output

    @asynccontextmanager
    async def team(self, namespace="team-a", cluster="management"):
        """Yields another tenant, whose orders are not placed yet, and removes them after the block."""
        tenant = Tenant(self.stage, unique("team"), namespace, cluster, self.plane)
        try:
            yield tenant
        finally:
            await tenant.remove()

    async def rotates(self):
        """K-ORC needs both the admin's and the user's access to Keystone for this."""
        before = await self.tenant.credential.delivered()
        for order in (self.tenant.user, self.tenant.credential):
            await self.shell.run(f"c5c3-orders rotate --now {order.workflow_id}")
        assert (await self.tenant.credential.delivered())["clouds.yaml"] != before["clouds.yaml"]


@asynccontextmanager
async def site_with(stage, home, credential):
    async with administrator(stage) as admin:
        site = Site(stage, admin, home)
        is_password = credential == "password"
        saved(home, admin=admin.cloud() if is_password else await admin.cloud_with_credential(unrestricted=True))
        async with stage.served_namespace(site.plane):
            await site.shell.run(
                f"c5c3-orders plane init {site.plane.name} -n my-cloud --assign team-a=member | kubectl apply -f -"
            )
            try:
                site.credentials = await credentials_when_ready(site.tenant.orders)
                yield site
            finally:
                await site.tenant.remove()
