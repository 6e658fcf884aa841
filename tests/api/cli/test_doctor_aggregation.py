"""The doctor's warning of a ClusterRole that lets tenants write K-ORC's objects, on a real API server."""

from activities.api.kubernetes.kinds import KORC_GROUP
from tests.support.world import World
from worker.cli.doctor import permissions
from worker.cli.doctor.check import CheckState

TO_EDIT = "rbac.authorization.k8s.io/aggregate-to-edit"


async def test_doctor_warns_of_a_role_only_while_it_adds_writes_of_korc_objects_to_edit(world: World) -> None:
    name = f"orc-{world.plane_ns}"

    async def remedies(label: str | None, verb: str) -> list[str]:
        rules = [{"apiGroups": [KORC_GROUP], "resources": ["projects"], "verbs": [verb]}]
        change = {"metadata": {"labels": {TO_EDIT: label}}, "rules": rules}
        await world.admin.patch(permissions.CLUSTER_ROLE, None, name, change)
        return [
            check.remedy
            for check in await permissions.check_aggregation(world.admin)
            if check.state is not CheckState.OK
        ]

    made = await world.admin.create(permissions.CLUSTER_ROLE, {"metadata": {"name": name}})
    try:
        assert await remedies("true", "list") == []
        (remedy,) = await remedies("true", "create")
        assert remedy.endswith(f"kubectl label clusterrole {name} {TO_EDIT}-")
        assert await remedies(None, "create") == []
    finally:
        await world.admin.delete(permissions.CLUSTER_ROLE, None, name, made["metadata"]["uid"])
