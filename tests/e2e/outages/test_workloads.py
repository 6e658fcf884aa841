"""Evictions beside Kubernetes' real workload and disruption controllers. The scenarios run concurrently."""

import asyncio
from datetime import UTC, datetime, timedelta

import pytest

from activities.api.text.times import rfc3339
from deploy.local import kube
from tests.support import pods
from tests.support.stack.stage import condition, unique, until
from tests.support.stack.vhosts import needs_broker
from tests.support.stack.workloads import NAMESPACE, nodes

pytestmark = [pytest.mark.timeout(900), needs_broker]

GRACE = {"gracePeriod": "10s"}
OPT_OUT = {"c5c3.io/evict": "false"}


class Scenarios:
    """Each public method has orders and workloads of its own."""

    def __init__(self, it, tenant, bus):
        self.it, self._tenant, self._bus = it, tenant, bus

    async def _order(self, kind="KeystoneApplicationCredential"):
        spec = {} if kind == "KeystoneUser" else {**self._tenant.pair, "rotation": GRACE}
        order = await self._tenant.order(kind, unique("pods"), **spec).place()
        await order.is_ready()
        return order

    async def _rotate(self, order, **ready):
        """Rotates once each workload has this many Ready pods."""
        await self.it.until(lambda: all(len(self.it.ready(app)) == count for app, count in ready.items()))
        await asyncio.sleep(1)  # times have whole seconds
        self.it.watch(*ready)
        await order.handle.execute_update("rotate")

    async def _reports(self, order, reason, text=""):
        async def look():
            return condition(await order.live(), "WorkloadsCurrent")

        found = await until(look, lambda found: found.get("reason") == reason and text in found["message"])
        return found["message"]

    async def _five_minutes_pass(self, order):
        """Backdates the time since which the order has waited for an unavailable pod."""
        status = await until(order.status, lambda status: status.get("workloads", {}).get("waitingSince"))
        earlier = rfc3339(datetime.now(UTC) - timedelta(minutes=5))
        change = {
            "status": {"workloads": {"waitingSince": dict.fromkeys(status["workloads"]["waitingSince"], earlier)}}
        }
        await kube.patch(self.it.stack, order.cluster, order.resource, NAMESPACE, order.name, change, "status")

    async def stateful_set_whose_readiness_needs_the_password_recovers(self):
        it, user = self.it, await self._order("KeystoneUser")
        await it.workload("StatefulSet", "ordered", user, 3)
        await it.until(lambda: len(it.ready("ordered")) == 3)
        await it.roll_out("StatefulSet", "ordered", "login")
        await it.until(lambda: it.removed["ordered"] == 3)
        await self._rotate(user, ordered=3)
        await self._reports(user, "NoReplacedCredentials")
        await it.until(lambda: len(it.current("ordered")) == 3)
        assert it.removed["ordered"] == 3

    async def stuck_rollout_and_dead_node_only_delay_the_evictions(self):
        it, order = self.it, await self._order()
        await it.workload("Deployment", "stuck", order, 3)
        await it.workload("DaemonSet", "agent", order)
        await it.until(lambda: len(it.ready("stuck")) == len(it.ready("agent")) == 3)
        await it.roll_out("Deployment", "stuck", "missing")
        it.dead.add(("agent", it.names[2]))
        await self._rotate(order, stuck=3, agent=2)
        await self._reports(order, "Evicting")
        # The evicted pod of the dead node counts as missing until its termination grace period is over.
        await until(order.status, lambda status: len(status["workloads"].get("waitingSince", ())) == 2)
        assert (it.removed["stuck"], it.removed["agent"]) == (0, 0)
        await self._five_minutes_pass(order)
        await it.until(lambda: (len(it.current("stuck")), len(it.current("agent"))) == (3, 2))
        assert (it.least["stuck"], it.least["agent"], it.removed["stuck"], it.removed["agent"]) == (2, 1, 3, 2)

    async def mounted_and_copied_credentials_are_replaced_with_an_event(self):
        it, order = self.it, await self._order()
        secret = f"{order.name}-credentials"
        await it.workload("Deployment", "mounts", order, 1, pod=pods.mounting(secret))
        await it.workload("Deployment", "copies", order, 1, pod=pods.with_init(secret, volume={"emptyDir": {}}))
        await it.workload("Deployment", "reloads", order, 1, pod=pods.mounting(secret), annotations=OPT_OUT)
        await it.workload("Deployment", "migrated", order, 1, pod=pods.with_init(secret))
        await it.until(lambda: it.ready("mounts"))
        (evicted,) = it.ready("mounts")
        await self._rotate(order, mounts=1, copies=1, reloads=1, migrated=1)
        await self._reports(order, "NoReplacedCredentials")
        assert [it.removed[app] for app in ("mounts", "copies", "reloads", "migrated")] == [1, 1, 0, 0]
        events = await kube.items(it.stack, it.cluster, "events", NAMESPACE)
        messages = [
            each["message"] for each in events if each["involvedObject"].get("uid") == evicted["metadata"]["uid"]
        ]
        assert [order.name in message and "c5c3.io/evict" in message for message in messages] == [True]

    async def staged_templates_are_not_rolled_out(self):
        it, order = self.it, await self._order()
        partition = {"type": "RollingUpdate", "rollingUpdate": {"partition": 1}}
        await it.workload("StatefulSet", "manual", order, updateStrategy={"type": "OnDelete"})
        await it.workload("DaemonSet", "daemon", order, updateStrategy={"type": "OnDelete"})
        await it.workload("StatefulSet", "canary", order, updateStrategy=partition)
        await it.until(lambda: [len(it.ready(app)) for app in ("manual", "daemon", "canary")] == [2, 3, 2])
        for kind, app in (("StatefulSet", "manual"), ("DaemonSet", "daemon"), ("StatefulSet", "canary")):
            await it.roll_out(kind, app, "next")
        await it.until(lambda: it.removed["canary"] == 1)
        await self._rotate(order, manual=2, daemon=3, canary=2)
        await it.until(lambda: len(it.current("canary")) == 2)
        assert [pod["spec"]["containers"][0]["image"] for pod in it.ready("canary")] == ["app", "next"]
        assert f"{it.stem}-manual-1" in await self._reports(order, "PodsNotEvicted", "another template")
        assert (it.removed["manual"], it.removed["daemon"]) == (0, 0)

    async def replica_sets_of_one_owner_lose_one_pod_at_a_time(self):
        it, order = self.it, await self._order()
        meta = {"name": f"{it.stem}-rollout", "namespace": NAMESPACE}
        owner = await it.create("configmaps", {"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta})
        for number in range(3):
            await it.workload("ReplicaSet", "rollout", order, 1, name=f"rollout{number}", owner=owner)
        await self._rotate(order, rollout=3)
        await it.until(lambda: len(it.current("rollout")) == 3)
        assert (it.least["rollout"], it.removed["rollout"]) == (2, 3)

    async def budget_blocks_the_eviction_until_it_allows_one(self):
        it, order = self.it, await self._order()
        await it.workload("Deployment", "guarded", order)
        meta = {"name": it.stem, "namespace": NAMESPACE}
        spec = {"minAvailable": 2, "selector": {"matchLabels": {"app": "guarded"}}}
        budget = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": meta, "spec": spec}
        await it.create("poddisruptionbudgets.policy", budget)
        await self._rotate(order, guarded=2)
        await self._reports(order, "PodsNotEvicted", "disruption budget")
        await kube.apply(it.stack, it.cluster, [{**budget, "spec": {**spec, "minAvailable": 1}}])
        await it.until(lambda: len(it.current("guarded")) == 2)
        assert (it.least["guarded"], it.removed["guarded"]) == (1, 2)

    async def vhost_has_its_own_grace_period_and_a_migration_is_not_interrupted(self):
        it, order = self.it, await self._bus.ready(rotation=GRACE)
        await it.workload("Deployment", "worker", order, 1)
        await it.workload(
            "Deployment", "schema", order, 1, pod=pods.with_init(f"{order.name}-credentials", image="migration")
        )
        await it.until(lambda: any(pod["status"].get("initContainerStatuses") for pod in it.pods["schema"]))
        await self._rotate(order, worker=1, schema=0)
        await it.until(lambda: it.current("worker"))
        await self._reports(order, "PodsNotEvicted", "init containers")
        it.finished_migrations.add("schema")
        await self._reports(order, "NoReplacedCredentials")
        assert it.removed["schema"] == 0

    async def _is_applied_with_its_pods_and_then_again(self, order, app):
        it = self.it
        await it.workload("Deployment", app, order, 1)
        await order.place()
        await order.is_ready()
        await it.until(lambda: it.ready(app))
        await order.resync()
        assert (it.removed[app], condition(await order.live(), "WorkloadsCurrent")) == (0, {})
        await order.delete()
        await order.gone()
        await order.place()
        await it.until(lambda: it.removed[app] == 1 and it.ready(app))

    async def recreated_user_replaces_the_pods_of_its_predecessor(self):
        await self._is_applied_with_its_pods_and_then_again(self._tenant.order("KeystoneUser", unique("pods")), "user")

    async def recreated_database_replaces_the_pods_of_its_predecessor(self):
        database = self._bus.ground.database(unique("pods"), schema=unique("pods").replace("-", "_"), policy="Delete")
        await self._is_applied_with_its_pods_and_then_again(database, "database")

    async def restarted_pods_stay_even_if_the_secrets_labels_change(self):
        it, user = self.it, await self._order("KeystoneUser")
        await it.workload("Deployment", "restarted", user)
        await self._rotate(user, restarted=2)
        await user.ready_with(passwordGeneration=2)
        await it.roll_out("Deployment", "restarted", "next")
        await it.until(lambda: it.removed["restarted"] == 2)
        await asyncio.sleep(1)
        label = {"metadata": {"labels": {"team": "shop"}}}
        await kube.patch(it.stack, it.cluster, user.resource, NAMESPACE, user.name, label)
        await self._reports(user, "NoReplacedCredentials")
        assert (it.least["restarted"], it.removed["restarted"]) == (2, 2)


async def test_workloads_survive_a_rotation(real_stack, tenants, bus):
    tenant = tenants()
    await tenant.ready()
    names = [name for name in vars(Scenarios) if name != "it" and not name.startswith("_")]
    async with nodes(real_stack, "management") as it:
        scenarios = Scenarios(it, tenant, bus)
        results = await asyncio.gather(*(getattr(scenarios, name)() for name in names), return_exceptions=True)
    for name, result in zip(names, results, strict=True):
        if result:
            result.add_note(f"in the scenario {name}")
    if failures := list(filter(None, results)):
        raise ExceptionGroup("scenarios have failed", failures)
