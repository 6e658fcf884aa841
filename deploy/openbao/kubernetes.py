"""The bootstrap's access to the management cluster: a ControlPlane, its MariaDB, stores, and a tunnel to OpenBao.

It runs kubectl, so every authentication method works.
"""

import base64
import json
import re
import subprocess
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from activities.api.planes.controlplane import ControlPlane
from activities.mariadb.database_engine import DatabaseTenant, build_database_tenant, ca_secret_name, managed_database
from deploy.openbao.bootstrap import BootstrapError

Object = dict[str, Any]
_SECONDS = 60


@dataclass(frozen=True)
class Cluster:
    """A cluster by its kubeconfig. Without `kubeconfig` or `context`, kubectl uses its defaults."""

    kubeconfig: str | None
    kubectl: str = "kubectl"
    context: str | None = None

    def get(self, resource: str, namespace: str, name: str) -> Object:
        """One object; absent is an error."""
        return dict(json.loads(self._run("get", resource, name, "-n", namespace, "-o", "json")))

    def apply(self, objects: list[Object]) -> None:
        """Server-side apply."""
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        flags = ("--server-side", "--force-conflicts", "--field-manager=c5c3-openbao-bootstrap", "-f", "-")
        self._run("apply", *flags, stdin=text)

    @contextmanager
    def port_forward(self, namespace: str, service: str, port: int) -> Iterator[int]:
        """Yields a port on 127.0.0.1 that leads to a pod of the Service."""
        argv = self._argv("port-forward", "-n", namespace, f"service/{service}", f":{port}", "--address=127.0.0.1")
        with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as kubectl:
            try:
                yield _local_port(kubectl)
            finally:
                kubectl.kill()

    def _argv(self, *args: str) -> list[str]:
        options = {"kubeconfig": self.kubeconfig, "context": self.context}
        return [self.kubectl, *args, *(f"--{name}={value}" for name, value in options.items() if value)]

    def _run(self, *args: str, stdin: str | None = None) -> str:
        argv = self._argv("--request-timeout=30s", *args)
        try:
            done = subprocess.run(argv, input=stdin, capture_output=True, text=True, timeout=_SECONDS, check=False)
        except (OSError, subprocess.TimeoutExpired) as error:
            raise BootstrapError(f"{self.kubectl} {args[0]} could not be run: {error}") from None
        if done.returncode:
            raise BootstrapError(f"kubectl {' '.join(args[:5])} failed: {done.stderr.strip()[-500:]}")
        return done.stdout


def _local_port(kubectl: subprocess.Popen[str]) -> int:
    """Waits until `kubectl port-forward` prints the port that it has chosen."""
    timer = threading.Timer(_SECONDS, kubectl.kill)
    timer.start()
    line = "it did not respond"
    try:
        for line in kubectl.stdout or ():
            if forwarding := re.match(r"Forwarding from 127\.0\.0\.1:(\d+)", line):
                return int(forwarding[1])
    finally:
        timer.cancel()
    raise BootstrapError(f"kubectl port-forward failed: {line.strip()}")


def read_database_tenant(
    cluster: Cluster, namespace: str, name: str, address: str | None, server_addresses: Sequence[str] = ()
) -> tuple[DatabaseTenant, str]:
    """The database of a plane and its root password. The addresses override the MariaDB's Service and pods."""
    plane = ControlPlane.model_validate(cluster.get("controlplanes.c5c3.io", namespace, name))
    database = managed_database(plane)
    mariadb = database.cluster_ref.name
    spec = cluster.get("mariadbs.k8s.mariadb.com", plane.keystone_namespace, mariadb).get("spec") or {}
    password = _root_password(cluster, plane.keystone_namespace, mariadb, spec)
    ca_name = ca_secret_name(database)
    ca_secret = cluster.get("secrets", plane.keystone_namespace, ca_name) if ca_name else None
    return build_database_tenant(plane, spec, ca_secret, address, server_addresses), password


def _root_password(cluster: Cluster, namespace: str, mariadb: str, spec: Object) -> str:
    ref = spec.get("rootPasswordSecretKeyRef") or {}
    if not ref.get("name"):
        raise BootstrapError(f"MariaDB {namespace}/{mariadb} has no spec.rootPasswordSecretKeyRef")
    secret = cluster.get("secrets", namespace, ref["name"])
    key = ref.get("key") or "password"
    if key not in (secret.get("data") or {}):
        raise BootstrapError(f"Secret {namespace}/{ref['name']} has no key {key}")
    return base64.b64decode(secret["data"][key]).decode()
