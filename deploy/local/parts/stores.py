"""cert-manager's issuer, the External Secrets stores, and the plane's database connection in OpenBao.

In production a plane's operators create these. Project orders need none of them.
"""

import asyncio
import base64
from typing import Any

from activities.api.planes.openbao import tenant_store
from activities.mariadb.database_engine import DatabaseTenant, ServerAddress
from deploy.local import kube, topology
from deploy.local.part import Part, PartError, Stack
from deploy.local.parts import mariadb, openbao, planes
from deploy.openbao.bootstrap import Bootstrap, BootstrapError

Object = dict[str, Any]
ESO = "external-secrets"
STORES = {
    "SecretStore": "secretstores.external-secrets.io",
    "ClusterSecretStore": "clustersecretstores.external-secrets.io",
}
AWAITED = STORES | {"Certificate": "certificates.cert-manager.io"}


def tenants(stack: Stack) -> list[str]:
    """The namespaces of the plane `cp` that get a tenant store. A served plane gets its own from the product."""
    plane = planes.managed(stack)
    return [plane.namespace, *plane.registrations]


class Stores(Part):
    name = "stores"
    needs = ("cert-manager", "external-secrets", "openbao", "planes")
    later = True

    async def bootstrap(self, stack: Stack) -> None:
        """Creates the issuer, the stores and the database connection, and waits until the stores are valid."""
        server = openbao.url(stack)
        trios = [_shared_store(server), *(tenant_store(namespace, server) for namespace in tenants(stack))]
        made = [one for trio in trios for one in trio]
        stores = [one for one in made if one["kind"] in STORES]
        await _lay(stack, [*_issuer(stack), *(one for one in made if one not in stores)])
        # Stores come last, because a store without its certificate is retried with backoff (1, 2, 4 … seconds).
        await _lay(stack, stores)
        await asyncio.to_thread(_database, stack)


async def _lay(stack: Stack, objects: list[Object]) -> None:
    """Applies the objects and waits until the stores and certificates among them are Ready."""
    await kube.apply(stack, "management", objects, 60)
    waits = [
        kube.wait(stack, "management", resource, meta.get("namespace"), meta["name"], kube.condition("Ready"), 90)
        for resource, meta in ((AWAITED.get(one["kind"]), one["metadata"]) for one in objects)
        if resource
    ]
    await asyncio.gather(*waits)


def _issuer(stack: Stack) -> list[Object]:
    """An issuer that signs with OpenBao's authority, so that OpenBao trusts its certificates."""
    pair = openbao.authority_pair(stack)
    crt, key = (base64.b64encode(file.read_bytes()).decode() for file in (pair.certificate, pair.key))
    return [
        {
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"namespace": "cert-manager", "name": "openbao-ca"},
            "type": "kubernetes.io/tls",
            "data": {"tls.crt": crt, "tls.key": key, "ca.crt": crt},
        },
        {
            "apiVersion": "cert-manager.io/v1",
            "kind": "ClusterIssuer",
            "metadata": {"name": "openbao-ca-issuer"},
            "spec": {"ca": {"secretName": "openbao-ca"}},
        },
    ]


def _shared_store(server: str) -> list[Object]:
    """A store with the name of CobaltCore's. A teardown takes OpenBao's address from it once the plane is gone."""
    trio = tenant_store(ESO, server)
    certificate = "eso-openbao-client-tls"
    account, client, store = trio
    client["metadata"]["name"] = client["spec"]["secretName"] = certificate
    client["spec"]["commonName"] = f"{certificate}.{ESO}.svc"
    vault = store["spec"]["provider"]["vault"]
    vault["auth"]["kubernetes"]["serviceAccountRef"]["namespace"] = ESO
    vault["caProvider"] |= {"name": certificate, "namespace": ESO}
    for ref in vault["tls"].values():
        ref |= {"name": certificate, "namespace": ESO}
    shared = {**store, "kind": "ClusterSecretStore", "metadata": {"name": "openbao-cluster-store"}}
    return [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": ESO}}, account, client, shared]


def _database(stack: Stack) -> None:
    """The plane's MariaDB by its address on this machine: there are no Services here."""
    replicated = topology.of_plane(stack)
    names = replicated.servers if replicated else []
    servers = tuple(ServerAddress(f"127.0.0.1:{stack.ports[name]}") for name in names)
    tenant = DatabaseTenant("openstack", "openstack", f"127.0.0.1:{topology.port_of_plane(stack)}", servers=servers)
    try:
        Bootstrap(openbao.connection(stack), minimal=True).database_tenant(tenant, mariadb.root_password(stack))
    except BootstrapError as error:
        raise PartError(str(error)) from None


PARTS = (Stores(),)
