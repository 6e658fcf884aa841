"""An order that CobaltCore served is carried on as it is."""

from datetime import UTC, datetime

import pytest

from deploy.local import kube
from tests.support.audit import requests, writes
from tests.support.stack.stage import FINALIZER, ORDERS, Object, condition, until

pytestmark = pytest.mark.timeout(1800)


@pytest.mark.row("S30")
async def test_takeover_from_cobaltcore_writes_only_the_status_a_claim_the_keystone_id_and_a_tag(real_stack, place):
    """Its children, finalizer and status as that operator leaves them, made while our programs are down."""
    here = real_stack.stack
    order = place("inherited")
    async with real_stack.without("watcher"):
        child: Object = {
            "apiVersion": "openstack.k-orc.cloud/v1alpha1",
            "kind": "Project",
            "metadata": {"name": order.child, "namespace": "openstack", "labels": order.labels},
            "spec": {
                "managementPolicy": "managed",
                "cloudCredentialsRef": {"secretName": "cp-admin-password-cloud", "cloudName": "admin"},
                "resource": {"name": order.name, "domainRef": "cp-domain-default"},
            },
        }
        path = f"/apis/openstack.k-orc.cloud/v1alpha1/namespaces/openstack/projects/{order.child}"
        query = "?fieldManager=cobaltcore-operator&force=true"
        await kube.call(here, "management", "PATCH", path + query, child, content="application/apply-patch+yaml")
        await until(order.managed, kube.condition("Available"))
        (row,) = await order.rows()
        await order.place()
        meta: Object = {"metadata": {"finalizers": [FINALIZER]}}
        await kube.patch(here, "management", ORDERS, "team-a", order.name, meta)
        since = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        words = {"lastTransitionTime": since, "status": "True", "observedGeneration": 1}
        status: Object = {
            "conditions": [
                {
                    "type": "ProjectReady",
                    "reason": "ProjectProvisioned",
                    "message": "as CobaltCore wrote it",
                    **words,
                },
                {"type": "Ready", "reason": "AllReady", "message": "as CobaltCore wrote it", **words},
            ],
            "observedGeneration": 1,
            "projectID": row["id"],
            "projectName": order.name,
            "domainName": "Default",
        }
        await kube.patch(here, "management", ORDERS, "team-a", order.name, {"status": status}, "status")
        before, live_before = await order.managed(), await order.live()
        assert before is not None
        assert live_before is not None

    await until(order.open_runs, lambda runs: len(runs) == 1)
    await until(order.describe, lambda found: bool(found["ready"]))
    owner = "c5c3-namespace=team-a"
    annotations = {"c5c3.io/keystone-id": row["id"], "c5c3.io/project-tags": f'{{"own":["{owner}"]}}'}
    await until(order.managed, lambda found: found["metadata"].get("annotations") == annotations)
    after, live_after = await order.managed(), await order.live()
    assert after is not None
    assert live_after is not None
    assert after["metadata"].pop("annotations") == annotations
    assert after["spec"]["resource"].pop("tags") == [owner]
    assert after["metadata"].pop("generation") == before["metadata"].pop("generation") + 1
    for child in (before, after):
        del child["metadata"]["resourceVersion"], child["metadata"]["managedFields"], child["status"]
    assert after == before
    assert await order.rows() == [{**row, "tags": [owner]}]
    assert live_after["spec"] == live_before["spec"]
    assert live_after["metadata"]["finalizers"] == [FINALIZER]
    assert {**live_after["status"], "conditions": []} == {**live_before["status"], "conditions": []}
    for type_ in ("ProjectReady", "Ready"):
        assert condition(live_after, type_)["lastTransitionTime"] == since
        assert condition(live_after, type_)["reason"] == condition(live_before, type_)["reason"]
    ours = [r for r in requests(here, "management", real_stack.begun) if order.name in r.name]
    besides_status = writes(r for r in ours if not r.kind.endswith("/status.c5c3.io"))
    patch, probe = f"patch projects openstack/{order.child} -> 200", f"{order.child.removesuffix('project')}tags-probe"
    assert besides_status == [
        f"create leases openstack/c5c3-prefix-{order.child.removesuffix('-project')} -> 201",
        patch,  # the Keystone ID
        f"create projects openstack/{probe} -> 201",
        patch,  # the tag
        f"delete projects openstack/{probe} -> 200",
        patch,  # the record that K-ORC has applied the tag
    ]

    await order.delete()
    await order.gone()
    await order.left_nothing()
