"""Temporarily removes a CRD version or a permission from the stack."""

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from deploy.local import kube
from tests.support.stack.stage import Stage, until

RBAC = "clusterroles.rbac.authorization.k8s.io"
CRD = "customresourcedefinitions.apiextensions.k8s.io"


@asynccontextmanager
async def a_right_revoked(stage: Stage) -> AsyncIterator[None]:
    """Revokes the right to list Certificates, which only a starting worker uses."""
    role = await kube.get(stage.stack, "management", RBAC, None, "c5c3-orders")
    assert role is not None
    rules = json.loads(json.dumps(role["rules"]))
    (rule,) = [each for each in rules if each["resources"] == ["certificates"]]
    rule["verbs"].remove("list")
    await kube.patch(stage.stack, "management", RBAC, None, "c5c3-orders", {"rules": rules})
    try:
        yield
    finally:
        await kube.patch(stage.stack, "management", RBAC, None, "c5c3-orders", {"rules": role["rules"]})


@asynccontextmanager
async def a_kind_unserved(stage: Stage, name: str = "endpoints.openstack.k-orc.cloud") -> AsyncIterator[None]:
    """K-ORC's Endpoint definition serves no version. Its objects remain but are unreadable."""
    crd = await kube.get(stage.stack, "management", CRD, None, name)
    assert crd is not None

    async def is_served() -> bool:
        group = await kube.call(stage.stack, "management", "GET", f"/apis/{crd['spec']['group']}/v1alpha1")
        return crd["spec"]["names"]["plural"] in [each["name"] for each in group["resources"]]

    versions = [{**each, "served": False} for each in crd["spec"]["versions"]]
    await kube.patch(stage.stack, "management", CRD, None, name, {"spec": {"versions": versions}})
    try:
        await until(is_served, lambda served: not served)
        yield
    finally:
        await kube.patch(stage.stack, "management", CRD, None, name, {"spec": {"versions": crd["spec"]["versions"]}})
        await kube.served(stage.stack, "management", [name])
