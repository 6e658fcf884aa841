"""The stand-ins as parts: K-ORC's RoleAssignment, mariadb-operator's Database, and Keystone's Service.

They are apart from the parts they stand in for, so that a cluster that has the real controller leaves just them out.
"""

import base64
import hashlib
import sys
from pathlib import Path

from deploy.local import kube, pki
from deploy.local.authority import LOCAL_NAMES, Pair, issue
from deploy.local.part import Part, Process, Stack, external
from deploy.local.parts import keystone
from deploy.local.provide.given_korc import given_korc

ROOT = Path(__file__).parents[3]
SOURCES = ROOT / "deploy" / "local" / "standins"


def proxy(stack: Stack) -> str:
    """The HTTP proxy that stands in for the Service of a Managed Keystone."""
    return f"http://127.0.0.1:{stack.ports['standin-service']}"


class StandIn(Part):
    """One module below `standins/`, with the rights of an admin."""

    later = True

    def __init__(self, module: str, needs: tuple[str, ...]) -> None:
        self.module, self.name, self.needs = module, f"standin-{module}", needs
        self.port_names = (self.name,)

    async def configure(self, stack: Stack) -> None:
        """Creates a separate user, so that the audit log identifies the stand-in."""
        await kube.grant(stack, "management", self.name)

    def settings(self, stack: Stack) -> dict[str, str]:
        """Additional environment variables for the module."""
        return {}

    def process(self, stack: Stack) -> Process:
        """kopf answers on the port once it watches."""
        argv = (
            *(sys.executable, "-m", "kopf", "run", "--standalone", "--all-namespaces", "--quiet"),
            f"--liveness=http://127.0.0.1:{stack.ports[self.name]}/healthz",
            f"--module=deploy.local.standins.{self.module}",
        )
        env = {
            "PYTHONPATH": str(ROOT),
            "PYTHONUNBUFFERED": "1",
            "KUBECONFIG": str(kube.kubeconfig(stack, "management", self.name)),
            **self.settings(stack),
        }
        digest = hashlib.sha256(b"".join(file.read_bytes() for file in sorted(SOURCES.glob("*.py"))))
        return Process(argv, env, version=digest.hexdigest())

    async def ready(self, stack: Stack) -> bool:
        """Whether kopf runs."""
        return await kube.answers(f"http://127.0.0.1:{stack.ports[self.name]}/healthz")


class RoleAssignments(StandIn):
    """K-ORC's controller for RoleAssignments."""

    def __init__(self) -> None:
        super().__init__("roleassignment", ("crds", "keystone", "standin-service"))

    def why_skipped(self, stack: Stack) -> str:
        korc = given_korc(stack)
        return "this K-ORC grants roles itself" if korc and korc.has_role_assignment else ""

    def settings(self, stack: Stack) -> dict[str, str]:
        return {"STANDIN_PROXY": proxy(stack)}


class Databases(StandIn):
    """mariadb-operator, whose webhook fails closed: while this part is down, every write of a Database is refused."""

    def __init__(self) -> None:
        super().__init__("database", ("crds", "mariadb"))
        self.port_names = (self.name, "standin-webhook")

    def settings(self, stack: Stack) -> dict[str, str]:
        """Where the database and the webhook are."""
        return {
            "STANDIN_MARIADB_PORT": str(stack.ports["mariadb"]),
            "STANDIN_WEBHOOK_PORT": str(stack.ports["standin-webhook"]),
            "STANDIN_WEBHOOK_CERTIFICATE": str(self._tls(stack).certificate),
            "STANDIN_WEBHOOK_KEY": str(self._tls(stack).key),
        }

    async def bootstrap(self, stack: Stack) -> None:
        """Registers the webhook, except on an external API server, which could not reach it."""
        if external("KUBECONFIG"):
            return
        authority = pki.authority(stack, "management").certificate.read_bytes()
        asked = {"apiGroups": ["k8s.mariadb.com"], "apiVersions": ["v1alpha1"], "resources": ["databases"]}
        webhook = {
            "name": "vdatabase-v1alpha1.kb.io",
            "admissionReviewVersions": ["v1"],
            "clientConfig": {
                "url": f"https://127.0.0.1:{stack.ports['standin-webhook']}/",
                "caBundle": base64.b64encode(authority).decode(),
            },
            "failurePolicy": "Fail",
            "sideEffects": "None",
            "rules": [{**asked, "operations": ["CREATE", "UPDATE"]}],
        }
        configuration = {
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "ValidatingWebhookConfiguration",
            "metadata": {"name": "mariadb-operator-webhook"},
            "webhooks": [webhook],
        }
        await kube.apply(stack, "management", [configuration])

    def _tls(self, stack: Stack) -> Pair:
        ca = pki.authority(stack, "management")
        return issue(ca, pki.folder(stack, "management"), "mariadb-webhook", LOCAL_NAMES)


class KeystoneService(Part):
    """The Service of a Managed Keystone, which K-ORC reaches as its HTTP proxy."""

    name = "standin-service"
    port_names = (name,)

    def process(self, stack: Stack) -> Process:
        ports = (str(stack.ports[name]) for name in (self.name, "keystone"))
        trust = {"SSL_CERT_FILE": str(keystone.authority_pair(stack).certificate)}
        return Process((sys.executable, str(SOURCES / "service.py"), *ports), trust)

    async def ready(self, stack: Stack) -> bool:
        return await kube.answers(f"http://127.0.0.1:{stack.ports[self.name]}/healthz")


PARTS = (RoleAssignments(), Databases(), KeystoneService())
