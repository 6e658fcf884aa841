"""A real RabbitMQ and the real Messaging Topology Operator with its webhooks.

The bootstrap stands in for RabbitMQ's cluster operator. It writes the RabbitmqCluster's status and its default user's
Secret. An annotation gives the topology operator the management address, so no pod and no Service is needed.
"""

import base64
import os
import secrets
from pathlib import Path
from typing import Any

import aiohttp

from deploy.local import kube, pki
from deploy.local.authority import LOCAL_NAMES, issue
from deploy.local.files import write_secret
from deploy.local.part import Part, Process, Stack, external
from deploy.local.parts import is_left_out, planes
from deploy.local.parts.operators import Operator
from deploy.local.ports import listens
from deploy.local.provide import rabbitmq

ADMIN = "default-user"
CLUSTERS = "rabbitmqclusters.rabbitmq.com"
SINGLE_NODE = "rabbitmq"
CLUSTERED_NODES = ("rabbitmq-0", "rabbitmq-1", "rabbitmq-2")
_KINDS = ("vhost", "user", "permission")


def has_broker(home: Path) -> bool:
    return rabbitmq.is_obtainable(home) and not is_left_out("rabbitmq")


def folder(stack: Stack) -> Path:
    return stack.folder / "rabbitmq"


def settings_file(stack: Stack) -> Path:
    """Further lines of `rabbitmq.conf`, for the next start of the broker."""
    return folder(stack) / "additional.conf"


def trusted_file(stack: Stack) -> Path:
    """The CAs that the topology operator trusts from its next start on. It reads none from a RabbitmqCluster."""
    return folder(stack) / "trusted.crt"


def admin_password(stack: Stack) -> str:
    file = folder(stack) / "password"
    if not file.exists():
        write_secret(file, secrets.token_urlsafe(24).encode())
    return file.read_text()


def management_url(stack: Stack) -> str:
    return f"http://127.0.0.1:{stack.ports['rabbitmq-management']}"


async def request(stack: Stack, method: str, path: str, body: object = None) -> Any:
    """A request below /api as the default user. Returns None for a 404, and for a response without content."""
    login = base64.b64encode(f"{ADMIN}:{admin_password(stack)}".encode()).decode()
    url, headers = f"{management_url(stack)}/api{path}", {"Authorization": f"Basic {login}"}
    async with aiohttp.request(method, url, json=body, headers=headers) as response:
        if response.status == 404:
            return None
        response.raise_for_status()
        return await response.json(content_type=None)


def nodes(stack: Stack) -> tuple[str, ...]:
    return CLUSTERED_NODES if stack.is_clustered else (SINGLE_NODE,)


def erlang_name(node: str) -> str:
    return "stack@localhost" if node == SINGLE_NODE else f"{node}@localhost"


def environment(stack: Stack, node: str) -> dict[str, str]:
    """For the server and for `rabbitmqctl`. Everything of an instance is in its folder and on loopback."""
    here = stack.folder / node
    installed = rabbitmq.installation(stack.home)
    return {
        **installed.variables,
        "PATH": os.pathsep.join([str(installed.erlang), "/usr/bin", "/bin"]),
        "HOME": str(folder(stack)),
        "LANG": "C.UTF-8",
        "ERL_EPMD_ADDRESS": "127.0.0.1",
        "ERL_EPMD_PORT": str(stack.ports["epmd"]),
        "RABBITMQ_NODENAME": erlang_name(node),
        "RABBITMQ_DIST_PORT": str(stack.ports[f"{node}-distribution"]),
        "RABBITMQ_CONFIG_FILE": str(here / "rabbitmq.conf"),
        "RABBITMQ_CONF_ENV_FILE": str(here / "rabbitmq-env.conf"),
        "RABBITMQ_ENABLED_PLUGINS_FILE": str(here / "enabled_plugins"),
        "RABBITMQ_MNESIA_BASE": str(here / "data"),
        "RABBITMQ_LOG_BASE": str(here),
        "RABBITMQ_LOGS": "-",
        # Idle schedulers would otherwise spin.
        "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "+sbwt none +sbwtdcpu none +sbwtdio none"
        " -kernel inet_dist_use_interface {127,0,0,1}",
    }


async def describe_cluster(stack: Stack, namespace: str, name: str = planes.RABBITMQ) -> None:
    """Makes a RabbitmqCluster that stands for the stack's broker."""
    login = {"username": ADMIN, "password": admin_password(stack)}
    secret = planes.secret(
        namespace, f"{name}-default-user", **login, host="127.0.0.1", port=str(stack.ports["rabbitmq"])
    )
    annotations = {"rabbitmq.com/operator-connection-uri": management_url(stack)}
    cluster = {
        "apiVersion": "rabbitmq.com/v1beta1",
        "kind": "RabbitmqCluster",
        "metadata": {"name": name, "namespace": namespace, "annotations": annotations},
        "spec": {"replicas": len(nodes(stack))},
    }
    await kube.apply(stack, "management", [secret, cluster])
    keys = {key: key for key in login}
    status = {
        "binding": {"name": secret["metadata"]["name"]},
        "defaultUser": {
            "secretReference": {**secret["metadata"], "keys": keys},
            "serviceReference": {"name": name, "namespace": namespace},
        },
        "conditions": [
            {"type": type_, "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"}
            for type_ in ("AllReplicasReady", "ClusterAvailable")
        ],
    }
    await kube.patch(stack, "management", CLUSTERS, namespace, name, {"status": status}, "status")


class _BrokerPart(Part):
    def why_skipped(self, stack: Stack) -> str:
        return "" if has_broker(stack.home) else "the stack has no RabbitMQ"


class Epmd(_BrokerPart):
    """Erlang's port mapper. Without one of its own, the broker would start the machine's, on all interfaces."""

    name = "epmd"
    port_names = (name,)
    later = True

    async def prepare(self, stack: Stack) -> None:
        await rabbitmq.provide(stack.home)

    def process(self, stack: Stack) -> Process:
        installed = rabbitmq.installation(stack.home)
        argv = (str(installed.erlang / "epmd"), "-address", "127.0.0.1", "-port", str(stack.ports["epmd"]))
        return Process(argv, installed.variables)

    async def ready(self, stack: Stack) -> bool:
        return await listens(stack.ports["epmd"])


class RabbitMQ(_BrokerPart):
    needs = ("epmd",)

    def __init__(self, name: str = SINGLE_NODE) -> None:
        self.name = name
        self.port_names = (name, f"{name}-management", f"{name}-distribution")

    def settings(self, stack: Stack) -> dict[str, object]:
        settings = {
            "listeners.tcp.1": f"127.0.0.1:{stack.ports[self.name]}",
            "management.tcp.ip": "127.0.0.1",
            "management.tcp.port": stack.ports[f"{self.name}-management"],
            "distribution.listener.interface": "127.0.0.1",
            "default_user": ADMIN,
            "default_pass": admin_password(stack),  # RabbitMQ 3 would take quotes for a part of it
        }
        if rabbitmq.is_pinned(stack.home):
            # The default from RabbitMQ 4.3 on. Debian 12's version does not know the setting.
            settings["deprecated_features.permit.transient_nonexcl_queues"] = "false"
        return settings

    async def configure(self, stack: Stack) -> None:
        text = "".join(f"{key} = {value}\n" for key, value in self.settings(stack).items())
        if settings_file(stack).exists():
            text += settings_file(stack).read_text()
        write_secret(stack.folder / self.name / "rabbitmq.conf", text.encode())
        write_secret(stack.folder / self.name / "enabled_plugins", b"[rabbitmq_management].\n")

    def process(self, stack: Stack) -> Process:
        server = rabbitmq.installation(stack.home).scripts / "rabbitmq-server"
        return Process((str(server),), environment(stack, self.name), stack.folder / self.name)

    async def ready(self, stack: Stack) -> bool:
        return await listens(stack.ports[f"{self.name}-management"]) and await listens(stack.ports[self.name])


class TopologyOperator(Operator):
    """Its webhooks fail closed: while this part is down, every write of its kinds is refused."""

    name = "topology-operator"
    needs = (*Operator.needs, "planes")
    port_names = (name, "topology-webhook")
    later = True

    async def configure(self, stack: Stack) -> None:
        await super().configure(stack)
        issue(pki.authority(stack, "management"), pki.folder(stack, "management"), "topology-webhook", LOCAL_NAMES)

    def process(self, stack: Stack) -> Process:
        plain = super().process(stack)
        return Process(plain.argv, {**plain.env, "SSL_CERT_FILE": str(trusted_file(stack))})

    def flags(self, stack: Stack, address: str) -> tuple[str, ...]:
        port, certificates = stack.ports["topology-webhook"], pki.folder(stack, "management")
        return (f"--probes={address}", f"--webhook-port={port}", f"--certificates={certificates}")

    async def bootstrap(self, stack: Stack) -> None:
        """Registers the webhooks, except on an external API server, which could not reach them."""
        await describe_cluster(stack, "openstack")
        if external("KUBECONFIG"):
            return
        authority = base64.b64encode(pki.authority(stack, "management").certificate.read_bytes()).decode()
        url = f"https://127.0.0.1:{stack.ports['topology-webhook']}/validate-rabbitmq-com-v1beta1-"
        scope = {"apiGroups": ["rabbitmq.com"], "apiVersions": ["v1beta1"], "operations": ["CREATE", "UPDATE"]}
        webhooks = [
            {
                "name": f"v{kind}.kb.io",
                "admissionReviewVersions": ["v1"],
                "clientConfig": {"url": url + kind, "caBundle": authority},
                "failurePolicy": "Fail",
                "sideEffects": "None",
                "rules": [{**scope, "resources": [f"{kind}s"]}],
            }
            for kind in _KINDS
        ]
        configuration = {
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "ValidatingWebhookConfiguration",
            "metadata": {"name": "topology-operator-webhook"},
            "webhooks": webhooks,
        }
        await kube.apply(stack, "management", [configuration])


PARTS = (Epmd(), RabbitMQ(), TopologyOperator())
