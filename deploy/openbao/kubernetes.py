"""The bootstrap's access to the management cluster: a plane, its MariaDB, and tenant stores.

It runs kubectl with an explicit kubeconfig, so every authentication method works.
"""

from __future__ import annotations

import base64
import json
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from deploy.openbao.bootstrap import BootstrapError
from workflows.api.controlplane import ControlPlane
from workflows.delivery.database_connections import Tenant, ca_secret_name, managed_database, tenant_of

Object = dict[str, Any]


@dataclass(frozen=True)
class Cluster:
    """A cluster by its kubeconfig. Without `context`, the kubeconfig's current context is used."""

    kubeconfig: str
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

    def _run(self, *args: str, stdin: str | None = None) -> str:
        argv = [self.kubectl, f"--kubeconfig={self.kubeconfig}", "--request-timeout=30s", *args]
        if self.context:
            argv.append(f"--context={self.context}")
        try:
            done = subprocess.run(argv, input=stdin, capture_output=True, text=True, timeout=60, check=False)
        except (OSError, subprocess.TimeoutExpired) as error:
            raise BootstrapError(f"{self.kubectl} {args[0]} could not be run: {error}") from None
        if done.returncode:
            raise BootstrapError(f"kubectl {' '.join(args[:3])} failed: {done.stderr.strip()[-500:]}")
        return done.stdout


def tenant(
    cluster: Cluster, namespace: str, name: str, address: str | None, server_addresses: Sequence[str] = ()
) -> tuple[Tenant, str]:
    """The database of a plane and its root password. The addresses override the MariaDB's Service and pods."""
    plane = ControlPlane.model_validate(cluster.get("controlplanes.c5c3.io", namespace, name))
    database = managed_database(plane)
    mariadb = database.cluster_ref.name
    spec = cluster.get("mariadbs.k8s.mariadb.com", plane.keystone_namespace, mariadb).get("spec") or {}
    password = _root_password(cluster, plane.keystone_namespace, mariadb, spec)
    ca_name = ca_secret_name(database)
    ca_secret = cluster.get("secrets", plane.keystone_namespace, ca_name) if ca_name else None
    return tenant_of(plane, spec, ca_secret, address, server_addresses), password


def _root_password(cluster: Cluster, namespace: str, mariadb: str, spec: Object) -> str:
    ref = spec.get("rootPasswordSecretKeyRef") or {}
    if not ref.get("name"):
        raise BootstrapError(f"MariaDB {namespace}/{mariadb} has no spec.rootPasswordSecretKeyRef")
    secret = cluster.get("secrets", namespace, ref["name"])
    key = ref.get("key") or "password"
    if key not in (secret.get("data") or {}):
        raise BootstrapError(f"Secret {namespace}/{ref['name']} has no key {key}")
    return base64.b64decode(secret["data"][key]).decode()
