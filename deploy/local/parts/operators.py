"""The three operators that act on the children of orders: K-ORC, cert-manager and External Secrets.

Each is the real program under a user of its own. K-ORC has exactly the rights its module ships; the other two publish
theirs only as Helm templates and are cluster-admin here. So is a K-ORC from C5C3_STACK_KORC, unless its ClusterRole is
among its CRDs.
"""

from deploy.local import kube
from deploy.local.kube import answers
from deploy.local.part import Part, Process, Stack
from deploy.local.parts import standins
from deploy.local.parts.crds import load
from deploy.local.provide import programs
from deploy.local.provide.given_korc import given_korc

_ALL_RIGHTS = [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]


class Operator(Part):
    """An operator with its program, user, port and probe path."""

    needs: tuple[str, ...] = ("crds", "controllers-management")
    probe = "/readyz"

    async def prepare(self, stack: Stack) -> None:
        await programs.provide(stack.home, self.name)

    async def configure(self, stack: Stack) -> None:
        await kube.grant(stack, "management", self.name)

    def process(self, stack: Stack) -> Process:
        argv = (str(programs.path(stack.home, self.name)), *self.flags(stack, f"127.0.0.1:{stack.ports[self.name]}"))
        return Process(argv, {"KUBECONFIG": str(kube.kubeconfig(stack, "management", self.name))})

    def flags(self, stack: Stack, address: str) -> tuple[str, ...]:
        raise NotImplementedError

    async def ready(self, stack: Stack) -> bool:
        return await answers(f"http://127.0.0.1:{stack.ports[self.name]}{self.probe}")


class Korc(Operator):
    """The OpenStack resource controller: projects, users, roles and the rest in Keystone."""

    name = "korc"
    needs = (*Operator.needs, "standin-service")
    port_names = ("korc",)

    async def prepare(self, stack: Stack) -> None:
        if not given_korc(stack):
            await super().prepare(stack)

    def process(self, stack: Stack) -> Process:
        """A login for a Managed Keystone names its Service. Keystone's CA comes only from a Secret's `cacert`."""
        plain = super().process(stack)
        program, *flags = plain.argv
        if given := given_korc(stack):
            program = str(given.program)
        return Process((program, *flags), {**plain.env, "HTTP_PROXY": standins.proxy(stack)})

    async def configure(self, stack: Stack) -> None:
        if given := given_korc(stack):
            await kube.grant(stack, "management", self.name, role="korc", rules=given.rules or _ALL_RIGHTS)
            return
        source = await programs.module_folder(stack.home, "operators", programs.KORC)
        (role,) = load(source / "config" / "rbac" / "role.yaml")
        await kube.grant(stack, "management", self.name, role="korc", rules=role["rules"])

    def flags(self, stack: Stack, address: str) -> tuple[str, ...]:
        return (f"--health-probe-bind-address={address}",)


class CertManager(Operator):
    """Certificates, from self-signed and CA issuers only."""

    name = "cert-manager"
    port_names = ("cert-manager",)
    probe = "/livez"
    later = True

    async def configure(self, stack: Stack) -> None:
        await super().configure(stack)
        await kube.apply(
            stack, "management", [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "cert-manager"}}]
        )

    def flags(self, stack: Stack, address: str) -> tuple[str, ...]:
        return (f"--healthz-listen-address={address}",)


class ExternalSecrets(Operator):
    """Secrets from and to OpenBao. This version has no probe: its metrics answer instead."""

    name = "external-secrets"
    port_names = ("external-secrets",)
    probe = "/metrics"
    later = True

    def flags(self, stack: Stack, address: str) -> tuple[str, ...]:
        return (
            f"--metrics-addr={address}",
            "--enable-leader-election=false",
            # Limits how long a store stays valid while OpenBao is down. The default is five minutes.
            "--store-requeue-interval=30s",
            "--concurrent=2",
            "--zap-time-encoding=iso8601",
        )


PARTS = (Korc(), CertManager(), ExternalSecrets())
