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
from deploy.openbao.layout import PREFERRED, Encryption, ServerAddress, Tenant
from workflows.delivery.address import Address
from workflows.mariadbdatabase import delivery
from workflows.mariadbdatabase.servers import servers_of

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


def _encryption(cluster: Cluster, namespace: str, server: str, tls: Object) -> Encryption | None:
    """The encryption that the plane's services use for the database, from the ControlPlane's `tls`."""
    mode = tls.get("mode")
    name = (tls.get("caBundleSecretRef") or {}).get("name")
    if not mode:
        return PREFERRED
    if mode == "disabled":
        return None
    if not name:
        if mode.startswith("verify"):
            raise BootstrapError(
                f"spec.infrastructure.database.tls of the ControlPlane has the mode {mode} and no caBundleSecretRef, so"
                " OpenBao could not check the database's certificate: name the Secret with its authority there"
            )
        return Encryption(needed=mode != "prefer")
    data = cluster.get("secrets", namespace, name).get("data") or {}
    if not data.get("ca.crt"):
        raise BootstrapError(f"Secret {namespace}/{name} has no key ca.crt")
    return Encryption(base64.b64decode(data["ca.crt"]).decode(), server)


def _servers(name: str, namespace: str, spec: Object, addresses: Sequence[str]) -> tuple[ServerAddress, ...]:
    """The servers of the MariaDB with this spec. `addresses` replace the names of its pods."""
    hosts = [server.host(namespace) for server in servers_of(name, spec)]
    if not addresses:
        port = delivery.service(name, namespace, spec).port
        addresses = [f"{host}:{port}" for host in hosts]
    elif not hosts:
        raise BootstrapError(f"MariaDB {namespace}/{name} has neither replication nor Galera: omit --server-address")
    for address in addresses:
        if Address.parse(address) is None:
            raise BootstrapError(f"--server-address {address!r} is not HOST:PORT; repeat the option for each server")
    # With one address twice, a server would confirm in the place of another.
    if not len(hosts) == len(addresses) == len(set(addresses)):
        raise BootstrapError(
            f"MariaDB {namespace}/{name} has {len(hosts)} servers: give --server-address {len(hosts)} times, with"
            " different addresses, in the order of the pods"
        )
    return tuple(map(ServerAddress, addresses, hosts))


def tenant(
    cluster: Cluster, namespace: str, plane: str, address: str | None, server_addresses: Sequence[str] = ()
) -> tuple[Tenant, str]:
    """The database of a plane and its root password. The addresses override the MariaDB's Service and pods."""
    found = cluster.get("controlplanes.c5c3.io", namespace, plane)
    spec = found["spec"]
    keystone = (spec.get("services") or {}).get("keystone") or {}
    keystone_namespace = (keystone.get("namespace") or {}).get("name") or namespace
    database = (spec.get("infrastructure") or {}).get("database") or {}
    mariadb = (database.get("clusterRef") or {}).get("name")
    if not mariadb:
        raise BootstrapError(
            f"ControlPlane {namespace}/{plane} has no spec.infrastructure.database.clusterRef: "
            "credentials are issued for managed databases only"
        )
    server = cluster.get("mariadbs.k8s.mariadb.com", keystone_namespace, mariadb)
    ref = (server.get("spec") or {}).get("rootPasswordSecretKeyRef") or {}
    if not ref.get("name"):
        raise BootstrapError(f"MariaDB {keystone_namespace}/{mariadb} has no spec.rootPasswordSecretKeyRef")
    secret = cluster.get("secrets", keystone_namespace, ref["name"])
    key = ref.get("key") or "password"
    if key not in (secret.get("data") or {}):
        raise BootstrapError(f"Secret {keystone_namespace}/{ref['name']} has no key {key}")
    service = delivery.service(mariadb, keystone_namespace, server.get("spec") or {})
    encryption = _encryption(cluster, keystone_namespace, service.host, database.get("tls") or {})
    schema = database.get("database") or "keystone"
    servers = _servers(mariadb, keystone_namespace, server.get("spec") or {}, server_addresses)
    made = Tenant(namespace, keystone_namespace, address or str(service), schema, encryption, servers)
    return made, base64.b64decode(secret["data"][key]).decode()
