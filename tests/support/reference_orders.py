"""Provisioned orders as CobaltCore leaves them. No code of the product builds their children."""

import hashlib
from typing import Any

from activities.api.kubernetes.kinds import LEASE, NAMESPACE
from activities.api.orders.identity import OrderRef
from activities.clients.kube.cluster import Object
from tests.support.fakes.keystone import SOMEBODY
from tests.support.tenants import (
    CREDENTIAL,
    PROJECT,
    READY,
    ROLE,
    USER,
    Child,
    Order,
    Tenant,
    ago,
    encoded,
    labels,
    prefix,
)

DOMAIN = "cp-domain-default"
GENERATION = "cobaltcore.c5c3.io/password-generation"


def managed(login: str = "cp-admin-password-cloud", **resource: Any) -> Object:
    credentials = {"secretName": login, "cloudName": "admin"}
    return {"spec": {"cloudCredentialsRef": credentials, "managementPolicy": "managed", "resource": resource}}


def imported(**filter_: str) -> Object:
    credentials = {"secretName": "k-orc-clouds-yaml", "cloudName": "admin"}
    return {
        "spec": {"cloudCredentialsRef": credentials, "managementPolicy": "unmanaged", "import": {"filter": filter_}}
    }


def backup(ref: OrderRef, plane_ns: str) -> Object:
    leaf = "credentials" if ref.kind == USER else "application-credential"
    path = f"openstack/keystone/{plane_ns}/{prefix(ref)[:-1]}/service-accounts/{leaf}"
    spec = {
        "deletionPolicy": "Delete",
        "secretStoreRefs": [{"kind": "SecretStore", "name": "openbao-tenant-store"}],
        "selector": {"secret": {"name": f"{prefix(ref)}source"}},
        "data": [{"match": {"remoteRef": {"remoteKey": path}}}],
    }
    return {"spec": spec}


def login(plane_ns: str, **auth: str) -> dict[str, str]:
    """The values of a source Secret."""
    auth = {"auth_url": f"http://cp-keystone.{plane_ns}.svc:5000/v3", **auth}
    document = (
        'clouds:\n  "admin":\n    auth:\n'
        + "".join(f'      {key}: "{value}"\n' for key, value in auth.items())
        + ("" if "password" in auth else "    auth_type: v3applicationcredential\n")
        + '    region_name: "RegionOne"\n    endpoint_type: internal\n    identity_api_version: 3\n'
    )
    return {**auth, "region_name": "RegionOne", "clouds.yaml": document}


def scoped_login(plane_ns: str, password: str) -> dict[str, str]:
    """The values of `mint-cloud`."""
    domains = {"user_domain_name": "Default", "project_domain_name": "Default"}
    values = login(plane_ns, username="owner", password=password, project_name="shop", **domains)
    return {"clouds.yaml": values["clouds.yaml"]}


async def report(order: Order, refusal: str = "", **fields: Any) -> Order:
    """Writes a Ready status, or one with this reason."""
    pairs = zip((*order.kind.condition_types_of({}), "Ready"), (*READY[order.ref.kind], "AllReady"), strict=True)
    shared = {"status": str(not refusal), "message": "", "observedGeneration": 1, "lastTransitionTime": ago(hours=1)}
    conditions = [{"type": type_, "reason": refusal or reason, **shared} for type_, reason in pairs]
    await order.set_status(conditions=conditions, observedGeneration=1, **fields)
    return order


async def user(tenant: Tenant, *, cluster: str = "", delivered: bool = True) -> Order:
    """At generation 2, by its schedule."""
    order = await _ordered(tenant, USER, cluster)
    secret = order["password-v2"]
    await secret.create({"data": encoded({"password": "second"})})
    body = managed(name="owner", domainRef=DOMAIN, passwordRef=secret.name)
    await order["user"].create(body, annotations={GENERATION: "2"})
    id_ = await _made(order["user"], tenant)
    values = login(tenant.world.plane_ns, username="owner", password="second", user_domain_name="Default")
    fields = await _deliver(order, values, "password") if delivered else {}
    return await report(order, userID=id_, passwordGeneration=2, lastPasswordRotation=ago(hours=1), **fields)


async def project_of(tenant: Tenant, cluster: str = "") -> Order:
    project = await _ordered(tenant, PROJECT, cluster)
    await project["project"].create(managed(name="shop", domainRef=DOMAIN))
    await report(project, projectID=await _made(project["project"], tenant), projectName="shop", domainName="Default")
    return project


async def pair(tenant: Tenant, cluster: str = "") -> tuple[Order, Order]:
    """A user and a project."""
    project = await project_of(tenant, cluster)
    return await user(tenant, cluster=cluster, delivered=False), project


def grant(tenant: Tenant) -> None:
    """Gives the user of `pair` the role member in Keystone."""
    names = {"User": "owner", "Project": "shop", "Role": "member"}
    ids = {f"{kind.lower()}ID": tenant.keystone.id_of(kind, name) for kind, name in names.items()}
    tenant.keystone.create("RoleAssignment", ids, SOMEBODY)


async def member(tenant: Tenant) -> tuple[Order, Order, Order]:
    """A user, a project, and a bound role without its children."""
    owner, project = await pair(tenant)
    grant(tenant)
    return owner, project, await report(await tenant.order(ROLE), roleID="member")


async def assignment(owner: Order, project: Order) -> Order:
    order = await _ordered(owner.tenant, ROLE)
    role, bound = order["role"], order["assignment"]
    await role.create(imported(name="member"))
    await bound.create(managed(roleRef=role.name, userRef=owner["user"].name, projectRef=project["project"].name))
    await owner.tenant.korc.turn()
    return await report(order, **(await bound.get())["status"]["resource"])


async def credential(owner: Order) -> Order:
    """At generation 2, by its schedule."""
    order, plane_ns = await _ordered(owner.tenant, CREDENTIAL), owner.world.plane_ns
    await order["mint-cloud"].create({"data": encoded(scoped_login(plane_ns, "second"))})
    await order["secret-v2"].create({"data": encoded({"value": "kept"})})
    live, last, expiry = order["credential-v2"], ago(hours=1), ago(hours=-743)
    refs = {"userRef": owner["user"].name, "secretRef": order["secret-v2"].name}
    title = f"{CREDENTIAL} {order.ref.key} generation 2"
    await live.create(managed(order["mint-cloud"].name, description=title, expiresAt=expiry, **refs))
    id_ = await _made(live, owner.tenant)
    auth = {"application_credential_id": id_, "application_credential_secret": "kept"}
    fields = await _deliver(order, login(plane_ns, **auth), *auth)
    return await report(
        order, credentialID=id_, credentialGeneration=2, lastRotation=last, credentialExpiresAt=expiry, **fields
    )


async def recorded(order: Order) -> Order:
    """Adds the Lease that records the order's namespace, as its first reconciliation would."""
    ref, world = order.ref, order.world
    namespace = await world.home(ref.cluster).get(NAMESPACE, None, ref.namespace)
    uids = {"order": (await world.live(ref))["metadata"]["uid"], "namespace": namespace["metadata"]["uid"]}
    meta = {
        "name": f"c5c3-prefix-{prefix(ref)[:-1]}",
        "namespace": world.plane_ns,
        "labels": {**labels(ref), "c5c3.io/claims": "prefix"},
        "annotations": {f"c5c3.io/{key}-uid": uid for key, uid in uids.items()},
    }
    await world.admin.create(LEASE, {"metadata": meta, "spec": {"holderIdentity": ref.workflow_id}})
    return order


async def order_of(tenant: Tenant, kind: str) -> Order:
    if kind == USER:
        return await user(tenant)
    return await (assignment(*await pair(tenant)) if kind == ROLE else credential((await member(tenant))[0]))


async def _made(child: Child, tenant: Tenant) -> str:
    """Lets K-ORC create the child's resource. Returns its id."""
    await tenant.korc.turn((child.kind,))
    return (await child.get())["status"]["id"]


async def _ordered(tenant: Tenant, kind: str, cluster: str = "") -> Order:
    order = await tenant.order(kind, cluster=cluster)
    await order.patch({"metadata": {"finalizers": [f"c5c3.io/{kind.lower()}-teardown"]}})
    return order


async def _deliver(order: Order, values: dict[str, str], *keys: str) -> Object:
    ref, keys = order.ref, ("clouds.yaml", *keys)
    await order["source"].create({"data": encoded(values)})
    stem, digest = f"c5c3.io/{ref.kind.lower()}-push", hashlib.sha256(values["clouds.yaml"].encode()).hexdigest()
    annotations = {f"{stem}-hash": digest, f"{stem}-synced-before": "1-earlier"}
    await order["backup"].create(backup(ref, order.world.plane_ns), annotations=annotations)
    await order.tenant.eso.push(order["backup"].name)
    uid = (await order.world.live(ref))["metadata"]["uid"]
    owner = {"apiVersion": "c5c3.io/v1alpha1", "kind": ref.kind, "name": ref.name, "uid": uid}
    await order.delivered.create(
        {"data": encoded({key: values[key] for key in keys})},
        labels={key: value for key, value in labels(ref).items() if not key.endswith("-cluster")},
        ownerReferences=[{**owner, "controller": True, "blockOwnerDeletion": True}],
    )
    return {"secretName": order.delivered.name, "secretKeys": keys}
