"""The control plane `cp`, whose Keystone is Managed. `external_plane` has the plane that the product serves.

The bootstrap stands in for the plane's operator. It writes the objects that a plane supplies and the conditions that
orders wait for. Correct conditions are not rewritten, so `up` changes nothing on a running stack.
"""

import asyncio
import base64
import datetime
import json
import secrets
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from deploy.local import kube, services, topology
from deploy.local.files import write_secret
from deploy.local.keystone_api import KeystoneAPI
from deploy.local.part import Part, Stack
from deploy.local.parts import keystone, mariadb

Object = dict[str, Any]
TARGET = "edge-1"  # the name that the target cluster is registered under
MARIADB = services.MARIADB
RABBITMQ = "rabbitmq"
GROUP = "developers"  # in Keystone's default domain; both planes allow it
PERSON = "auditor"  # an account in that domain, without a password
NAMESPACES = ("openstack", "openstack-ext", "my-cloud", "team-a", "team-b", "team-ext")


@dataclass(frozen=True)
class Plane:
    """A control plane. `registrations` are the namespaces that may register services."""

    name: str
    namespace: str
    spec: Object
    registrations: tuple[str, ...] = ()


def managed(stack: Stack) -> Plane:
    """The plane `cp`."""
    allowed = {"allowedRoles": ["member", "reader"], "allowedGroups": [{"name": GROUP}], "allowCatalogEntries": True}
    spec = {
        "infrastructure": {
            "database": {"clusterRef": {"name": MARIADB}, "credentialsMode": "Dynamic"},
            "publishedDatabaseEndpoint": f"127.0.0.1:{topology.port_of_plane(stack)}",
            "messaging": {"clusterRef": {"name": RABBITMQ}},
            "publishedMessagingEndpoint": f"127.0.0.1:{stack.ports['rabbitmq']}",
        },
        "services": {"keystone": {"mode": "Managed", "publicEndpoint": keystone.auth_url(stack)}},
        "namespaceAssignments": [
            {"namespace": "team-a", **allowed},
            {"namespace": "team-b", **allowed},
            {"namespace": "team-a", "targetClusterRef": {"name": TARGET}, **allowed},
        ],
    }
    return Plane(services.PLANE, services.PLANE_NAMESPACE, spec, ("team-a", "team-b"))


def clouds_yaml(stack: Stack, *, password: str | None = None, auth_url: str | None = None) -> str:
    """The admin's clouds.yaml. K-ORC keeps clients by this text alone: tests that vary the CA must vary it too."""
    auth = {
        "auth_url": auth_url or keystone.auth_url(stack),
        "username": "admin",
        "password": password or keystone.admin_password(stack),
        "project_name": "admin",
        "user_domain_name": "Default",
        "project_domain_name": "Default",
    }
    return _document(auth)


def admin_credential(stack: Stack) -> dict[str, str]:
    """Id and secret of the admin's application credential, as a clouds.yaml names them."""
    return dict(json.loads(_credential_file(stack).read_text()))


def _document(auth: Object, **settings: str) -> str:
    cloud = {"auth": auth, "region_name": keystone.REGION, "endpoint_type": "public", "identity_api_version": 3}
    return yaml.safe_dump({"clouds": {"admin": cloud | settings}}, sort_keys=False)


def _credential_file(stack: Stack) -> Path:
    return stack.folder / "keystone" / "admin-credential.json"


async def _provide_credential(stack: Stack) -> None:
    """Creates the admin's application credential once."""
    if _credential_file(stack).exists():
        return
    async with KeystoneAPI(stack) as api:
        (admin,) = await api.users(name="admin", domain="default")
        body = {"application_credential": {"name": f"k-orc-{secrets.token_hex(4)}"}}
        response = await api.request("POST", f"/users/{admin['id']}/application_credentials", body)
    made = response["application_credential"]
    login = {"application_credential_id": made["id"], "application_credential_secret": made["secret"]}
    write_secret(_credential_file(stack), json.dumps(login).encode())


async def _provide_group_and_person(stack: Stack) -> None:
    async with KeystoneAPI(stack) as api:
        if not await api.groups(GROUP, "default"):
            await api.create("groups", name=GROUP, domain_id="default")
        if not await api.users(name=PERSON):
            await api.create("users", name=PERSON, domain_id="default")


def secret(namespace: str, name: str, **data: str) -> Object:
    """A Secret. Keys are given with a `_` for their dot."""
    encoded = {key.replace("_", "."): base64.b64encode(value.encode()).decode() for key, value in data.items()}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": namespace, "name": name}, "data": encoded}


def supplied(stack: Stack, plane: Plane) -> list[Object]:
    """The objects that a plane's operator supplies: credentials, and the imports that children refer to.

    As in a real plane, imports log in with an application credential and managed resources with the password.
    """
    clouds, authority = clouds_yaml(stack), keystone.authority_pair(stack).certificate.read_text()
    reading = clouds
    if _credential_file(stack).exists():  # `make scale` runs without Keystone
        auth = {"auth_url": keystone.auth_url(stack), **admin_credential(stack)}
        reading = _document(auth, auth_type="v3applicationcredential")
    where = {"namespace": plane.namespace}
    credentials = {"secretName": "k-orc-clouds-yaml", "cloudName": "admin"}
    unmanaged = {"cloudCredentialsRef": credentials, "managementPolicy": "unmanaged"}
    domain = f"{plane.name}-domain-default"
    return [
        secret(plane.namespace, "k-orc-clouds-yaml", clouds_yaml=reading, cacert=authority),
        secret(plane.namespace, f"{plane.name}-admin-password-cloud", clouds_yaml=clouds, cacert=authority),
        secret(plane.namespace, "keystone-admin", password=keystone.admin_password(stack)),
        secret(plane.namespace, "keystone-ca", ca_crt=authority),
        {
            "apiVersion": "openstack.k-orc.cloud/v1alpha1",
            "kind": "Domain",
            "metadata": {**where, "name": domain},
            "spec": {**unmanaged, "import": {"filter": {"name": "Default"}}},
        },
        {
            "apiVersion": "openstack.k-orc.cloud/v1alpha1",
            "kind": "User",
            "metadata": {**where, "name": f"{plane.name}-user-admin"},
            "spec": {**unmanaged, "import": {"filter": {"name": "admin", "domainRef": domain}}},
        },
        {
            "apiVersion": "c5c3.io/v1alpha1",
            "kind": "ControlPlane",
            "metadata": {**where, "name": plane.name},
            "spec": {
                "openStackRelease": "2026.2",
                "region": keystone.REGION,
                **plane.spec,
                "korc": {
                    "adminCredential": {"cloudCredentialsRef": credentials},
                    "serviceRegistrations": {"allowedNamespaces": list(plane.registrations)},
                },
            },
        },
    ]


def mariadb_objects(stack: Stack, namespace: str, replicated: topology.Topology | None) -> list[Object]:
    """A MariaDB object for these servers or for the ordinary one, and the Secret with its root password."""
    spec: Object = {"rootPasswordSecretKeyRef": {"name": f"{MARIADB}-root", "key": "password"}}
    meta: Object = {"namespace": namespace, "name": MARIADB}
    if replicated:
        spec |= {replicated.name: {"enabled": True}, "replicas": replicated.size}
        meta["annotations"] = {topology.PORT: str(stack.ports[replicated.name])}
    return [
        secret(namespace, f"{MARIADB}-root", password=mariadb.root_password(stack)),
        {"apiVersion": "k8s.mariadb.com/v1alpha1", "kind": "MariaDB", "metadata": meta, "spec": spec},
    ]


class Planes(Part):
    name = "planes"
    needs = ("crds", "korc", "mariadb", "keystone")

    async def bootstrap(self, stack: Stack) -> None:
        """Namespaces, objects, imports resolved, conditions."""
        namespaces = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for name in NAMESPACES]
        await kube.apply(stack, "management", namespaces)
        database = mariadb_objects(stack, "openstack", topology.of_plane(stack))
        await _provide_credential(stack)
        await _provide_group_and_person(stack)
        plane = managed(stack)
        await kube.apply(stack, "management", [*database, *supplied(stack, plane)])
        await asyncio.gather(
            set_conditions(stack, "MariaDB", "openstack", MARIADB, {"Ready": ("Ready", "Running")}),
            self._mark_ready(stack, plane),
        )

    async def _mark_ready(self, stack: Stack, plane: Plane) -> None:
        """Waits for the imports, like the plane's operator, then marks the credentials ready."""
        imports = (("domains", f"{plane.name}-domain-default"), ("users", f"{plane.name}-user-admin"))
        available = kube.condition("Available")
        await asyncio.gather(
            *(
                kube.wait(stack, "management", f"{kind}.openstack.k-orc.cloud", plane.namespace, name, available, 180)
                for kind, name in imports
            )
        )
        good = {
            kind: (kind, "Set by the local stack in place of the plane's operator")
            for kind in ("AdminCredentialReady", "DBCredentialsReady")
        }
        await set_conditions(stack, "ControlPlane", plane.namespace, plane.name, good)


async def set_conditions(
    stack: Stack, kind: str, namespace: str, name: str, wanted: dict[str, tuple[str, str]], status: str = "True"
) -> None:
    """Sets conditions (type -> reason, message) on an object, skipping unchanged ones."""
    resource = {"ControlPlane": "controlplanes.c5c3.io", "MariaDB": "mariadbs.k8s.mariadb.com"}[kind]
    seen = await kube.get(stack, "management", resource, namespace, name) or {}
    conditions = (seen.get("status") or {}).get("conditions") or []
    old = {c["type"]: c for c in conditions if c.get("reason") != "NotReported"}  # without the definition's default
    now = datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    new = dict(old)
    for type_, (reason, message) in wanted.items():
        before = old.get(type_, {})
        if (before.get("status"), before.get("reason"), before.get("message")) == (status, reason, message):
            continue
        since = before.get("lastTransitionTime", now) if before.get("status") == status else now
        words = {"type": type_, "status": status, "reason": reason, "message": message, "lastTransitionTime": since}
        new[type_] = words | ({"observedGeneration": seen["metadata"]["generation"]} if kind == "ControlPlane" else {})
    if new == old:
        return
    change = {"status": {"conditions": list(new.values())}}
    await kube.patch(stack, "management", resource, namespace, name, change, "status")


PARTS = (Planes(),)
