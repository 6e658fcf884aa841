"""Creates planes and orders as the administrator and observes them on the whole stack.

State comes from Keystone, Temporal and the two API servers. Names are computed independently of the product, so that a
shared helper cannot hide a bug.
"""

import asyncio
import configparser
import hashlib
import json
import os
import secrets
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any, Self

from temporalio.client import Client, WorkflowExecution, WorkflowExecutionStatus, WorkflowHandle
from temporalio.service import RPCError, RPCStatusCode

from activities.api.orders.requests import DELETION_PROTECTION
from deploy.local import kube
from deploy.local import stack as stacks
from deploy.local.api import Api, ApiError
from deploy.local.keystone_api import KeystoneAPI
from deploy.local.part import Stack
from deploy.local.parts import keystone, planes, temporal
from tests.support import waiting

Object = dict[str, Any]

ORDERS = "keystoneprojects.c5c3.io"
CHILDREN = "projects.openstack.k-orc.cloud"
LEASES = "leases.coordination.k8s.io"
PLANES = "controlplanes.c5c3.io"
FINALIZER = "c5c3.io/keystoneproject-teardown"
TARGET = "edge-1"
PROVOKED = "provoked"
"""The instance's file of periods in which a test provoked refusals. Later audits read it."""
SHARED = "C5C3_STACK_SHARED"
"""The variable with the name of the instance, if several test processes work on one."""
FOLD = 5.0
"""Seconds for which the watcher may hold back the event of a child."""
PATIENCE = 60.0
SLACK = float(os.environ.get("C5C3_E2E_SLACK", "3"))
"""The factor by which time limits exceed the needs of an idle machine. It does not slow down a passing test."""


def unique(stem: str) -> str:
    return f"{stem}-{secrets.token_hex(3)}"


def registered_name(cluster: str) -> str:
    """Returns the operator's name for one of the stack's clusters. A further cluster is registered under its own."""
    return {"management": "", "target": TARGET}.get(cluster, cluster)


async def until[Seen](
    look: Callable[[], Awaitable[Seen]], holds: Callable[[Seen], bool], seconds: float = PATIENCE, pause: float = 0.2
) -> Seen:
    """`waiting.until` at the pace of the whole stack."""
    return await waiting.until(look, holds, seconds * SLACK, pause)


def only_in_outages(action: str) -> None:
    """Fails a test that would disturb the stack which the tests outside tests/e2e/outages and tests/prove share."""
    test = os.environ.get("PYTEST_CURRENT_TEST", "")
    if "tests/e2e/" in test and "tests/e2e/outages/" not in test:
        raise AssertionError(f"a test that {action} belongs in tests/e2e/outages")


def was_provoked(stack: Stack, at: float) -> bool:
    """True if a test may have provoked a refusal at that time."""
    file = stack.folder / PROVOKED
    spans = [line.split() for line in file.read_text().splitlines()] if file.exists() else []
    return any(float(began) <= at <= float(ended) for began, ended in spans)


def condition(found: Object | None, type_: str) -> Object:
    conditions = ((found or {}).get("status") or {}).get("conditions") or []
    return next((one for one in conditions if one["type"] == type_), {})


def reason(found: Object | None) -> str:
    return str(condition(found, "ProjectReady").get("reason", ""))


@dataclass(frozen=True)
class Plane:
    """A ControlPlane by name and namespace."""

    name: str
    namespace: str


CP = Plane("cp", "openstack")


class Placed:
    """An order of any kind, as its API server and Temporal have it.

    cluster  as the stack calls it: "management" or "target"
    """

    resource: str
    stage: Stage
    name: str
    namespace: str
    cluster: str

    @property
    def workflow_id(self) -> str:
        raise NotImplementedError

    @property
    def body(self) -> Object:
        raise NotImplementedError

    async def place(self) -> Self:
        await kube.apply(self.stage.stack, self.cluster, [self.body])
        return self

    async def live(self) -> Object | None:
        return await kube.get(self.stage.stack, self.cluster, self.resource, self.namespace, self.name)

    async def status(self) -> Object:
        return ((await self.live()) or {}).get("status") or {}

    async def is_ready(self, seconds: float = PATIENCE) -> Object:
        """Waits until the order is Ready, and returns it."""
        found = await until(self.live, lambda live: condition(live, "Ready").get("status") == "True", seconds)
        assert found is not None
        return found

    async def protect(self) -> None:
        change = {"metadata": {"annotations": {DELETION_PROTECTION: "true"}}}
        await kube.patch(self.stage.stack, self.cluster, self.resource, self.namespace, self.name, change)

    async def delete(self) -> None:
        await self.stage.delete(self.cluster, self.resource, self.namespace, self.name)

    async def gone(self, seconds: float = PATIENCE) -> None:
        await until(self.live, lambda live: live is None, seconds)

    @property
    def handle(self) -> WorkflowHandle[Any, Any]:
        return self.stage.temporal.get_workflow_handle(self.workflow_id)

    async def describe(self) -> Object:
        return dict(await self.handle.query("describe", result_type=dict))

    async def resync(self) -> Object:
        """Returns the result of a whole new reconciliation.

        If an upgrade terminates the run meanwhile, the update is repeated on the next run, as the manual advises.
        """
        try:
            return dict(await self.handle.execute_update("resync_now", result_type=dict))
        except RPCError as error:
            if "aborted by closing workflow" not in error.message:
                raise
        await until(self.handle.describe, lambda run: run.status == WorkflowExecutionStatus.RUNNING)
        return dict(await self.handle.execute_update("resync_now", result_type=dict))

    async def update(self, name: str) -> Object:
        """Runs an update through Temporal's command line, and returns its result."""
        words = ("workflow", "update", "execute", "--workflow-id", self.workflow_id, "--name", name, "--output", "json")
        return dict(json.loads(await self.stage.command(*words))["result"])

    async def quiet(self) -> None:
        """Waits until the watcher holds back no event, for tests that count reconciliations or requests afterwards.

        This is no proof that nothing happens. `resync` is.
        """
        length, since = 0, time.monotonic()

        async def seconds_unchanged() -> float:
            nonlocal length, since
            if (now := (await self.handle.describe()).history_length) != length:
                length, since = now, time.monotonic()
            return time.monotonic() - since

        await until(seconds_unchanged, lambda seconds: seconds > FOLD + 1)

    async def runs(self) -> list[WorkflowExecution]:
        """Every run under its id, the newest first, as visibility lists them."""
        query = f'WorkflowId = "{self.workflow_id}"'
        found = [run async for run in self.stage.temporal.list_workflows(query)]
        return sorted(found, key=lambda run: run.start_time, reverse=True)

    async def open_runs(self) -> list[WorkflowExecution]:
        return [run for run in await self.runs() if run.close_time is None]

    async def passes(self) -> int:
        """The number of reconciliations that its runs have begun. A run may continue as new after any of them."""
        count, handle = 0, self.handle
        while True:
            events = (await handle.fetch_history()).events
            names = [event.activity_task_scheduled_event_attributes.activity_type.name for event in events]
            count += names.count("admit") + names.count("examine")
            previous = events[0].workflow_execution_started_event_attributes.continued_execution_run_id
            if not previous:
                return count
            handle = self.stage.temporal.get_workflow_handle(self.workflow_id, run_id=previous)


@dataclass
class Order(Placed):
    """One KeystoneProject."""

    resource = ORDERS
    stage: Stage
    name: str
    namespace: str
    cluster: str
    plane: Plane
    project: str

    @property
    def workflow_id(self) -> str:
        return f"KeystoneProject:{self.namespace}/{self.name}" + (f"@{TARGET}" if self.cluster == "target" else "")

    @property
    def child(self) -> str:
        """Name of the managed K-ORC Project."""
        where = TARGET if self.cluster == "target" else ""
        digest = hashlib.sha256(f"{where}/{self.namespace}/{self.name}".encode()).hexdigest()[:8]
        return f"{self.name}-{digest}-project-project"

    @property
    def probe(self) -> str:
        return f"{self.child}-probe"

    @property
    def labels(self) -> dict[str, str]:
        where = TARGET if self.cluster == "target" else ""
        stem = "c5c3.io/keystoneproject"
        return {f"{stem}-name": self.name, f"{stem}-namespace": self.namespace, f"{stem}-cluster": where}

    @property
    def body(self) -> Object:
        spec: Object = {"controlPlaneRef": {"name": self.plane.name, "namespace": self.plane.namespace}}
        if self.project != self.name:
            spec["projectName"] = self.project
        meta = {"name": self.name, "namespace": self.namespace}
        return {"apiVersion": "c5c3.io/v1alpha1", "kind": "KeystoneProject", "metadata": meta, "spec": spec}

    async def reads(self, *reasons: str, seconds: float = PATIENCE) -> Object:
        """Waits until ProjectReady has one of these reasons. Returns the condition."""
        found = await until(self.live, lambda live: reason(live) in reasons, seconds)
        return condition(found, "ProjectReady")

    async def managed(self) -> Object | None:
        return await kube.get(self.stage.stack, "management", CHILDREN, self.plane.namespace, self.child)

    async def asked(self) -> Object | None:
        return await kube.get(self.stage.stack, "management", CHILDREN, self.plane.namespace, self.probe)

    async def children(self) -> list[Object]:
        """Everything in the plane's namespace that carries the order's labels: K-ORC objects and claims."""
        if len(self.name) > 63:
            return []  # not a valid label value, on an object or in a selector
        selector = ",".join(f"{key}={value}" for key, value in self.labels.items())
        found = [
            await kube.items(self.stage.stack, "management", kind, self.plane.namespace, selector)
            for kind in (CHILDREN, LEASES)
        ]
        return [*found[0], *found[1]]

    async def rows(self) -> list[Object]:
        """The projects of its name in the admin domain, as Keystone shows them."""
        return await self.stage.keystone.projects(name=self.project, domain="default")

    async def left_nothing(self) -> None:
        """No child, no project, no run is left of a deleted order."""
        assert await self.children() == []
        assert await self.rows() == []
        await until(self.open_runs, lambda runs: not runs)


@dataclass
class Stage:
    """The whole stack and the state of the test run.

    secrets   values that must not leak; tests add their own
    traces    request bodies that the collector received
    away      parts that a test has currently stopped
    """

    stack: Stack
    temporal: Client
    keystone: KeystoneAPI
    traces: list[bytes] = field(repr=False)
    begun: float = field(default_factory=time.time)
    secrets: set[str] = field(default_factory=set, repr=False)
    away: Counter[str] = field(default_factory=Counter)

    def provoke(self, began: float, ended: float) -> None:
        """Records a period (epoch seconds) in which a test revoked rights, so refusals are expected."""
        with (self.stack.folder / PROVOKED).open("a") as file:
            file.write(f"{began} {ended}\n")

    def order(
        self,
        name: str,
        *,
        namespace: str = "team-a",
        cluster: str = "management",
        plane: Plane = CP,
        project: str = "",
    ) -> Order:
        """An order that is not placed yet."""
        return Order(self, name, namespace, cluster, plane, project or name)

    async def delete(self, cluster: str, resource: str, namespace: str | None, name: str) -> None:
        """Requests the deletion of an object, if it exists."""

        def send() -> None:
            api = Api(kube.kubeconfig(self.stack, cluster))
            path = api.path(resource, namespace, name)
            try:
                api.call("DELETE", path or "")
            except ApiError as error:
                if error.code != 404:
                    raise

        await asyncio.to_thread(send)

    async def kill(self, *parts: str) -> None:
        only_in_outages("kills a part")
        await asyncio.gather(*(stacks.kill_part(self.stack, part) for part in parts))

    async def start(self, *parts: str) -> None:
        await asyncio.gather(*(stacks.start_part(self.stack, part) for part in parts))

    @asynccontextmanager
    async def without(self, *parts: str) -> AsyncIterator[None]:
        """Stops the parts for the duration of the block, and always restarts them."""
        only_in_outages("stops a part")
        self.away.update(parts)
        await asyncio.gather(*(stacks.stop_part(self.stack, part) for part in parts))
        try:
            yield
        finally:
            self.away.subtract(parts)
            await self.start(*parts)

    @asynccontextmanager
    async def keystone_rules(self, **sections: Object) -> AsyncIterator[None]:
        """Within the block Keystone has these options: `security_compliance={"lockout_failure_attempts": 5}`."""
        rules = configparser.ConfigParser()
        rules.read_dict(sections)
        async with self.without("keystone"):
            with keystone.rules_file(self.stack).open("w") as file:
                rules.write(file)
        try:
            yield
        finally:
            async with self.without("keystone"):
                keystone.rules_file(self.stack).write_text("")

    async def plane(self, plane: Plane, spec: Object, orders_in: str) -> None:
        """A plane of the test's own over the same Keystone, its imports resolved, its credential minted."""
        spec = {**spec, "namespaceAssignments": [{"namespace": orders_in}]}
        namespaces = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": plane.namespace}}]
        made = planes.supplied(self.stack, planes.Plane(plane.name, plane.namespace, spec, (orders_in,)))
        await kube.apply(self.stack, "management", [*namespaces, *made])
        domain, available = f"{plane.name}-domain-default", kube.condition("Available")
        where = (self.stack, "management", "domains.openstack.k-orc.cloud", plane.namespace, domain)
        await kube.wait(*where, available, PATIENCE * SLACK)
        good = {"AdminCredentialReady": ("AdminCredentialReady", "Set by a test in place of the plane's operator")}
        await planes.set_conditions(self.stack, "ControlPlane", plane.namespace, plane.name, good)

    async def drop_plane(self, plane: Plane) -> None:
        """Deletes a test's plane and its namespace."""
        await self.delete("management", PLANES, plane.namespace, plane.name)
        for kind in (CHILDREN, "users.openstack.k-orc.cloud", "domains.openstack.k-orc.cloud"):
            for one in await kube.items(self.stack, "management", kind, plane.namespace):
                await self.delete("management", kind, plane.namespace, one["metadata"]["name"])
        await self.delete("management", "namespaces", None, plane.namespace)

    @asynccontextmanager
    async def served_namespace(self, plane: Plane) -> AsyncIterator[None]:
        """Provides the plane's namespace, and deletes both afterwards, because the next test uses the same namespace.

        The plane's admin must outlast the block: K-ORC logs in before it releases an object.
        """

        async def is_not_terminating() -> bool:
            live = await kube.get(self.stack, "management", "namespaces", None, plane.namespace)
            return live is None or "deletionTimestamp" not in live["metadata"]

        await until(is_not_terminating, bool)
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": plane.namespace}}
        await kube.apply(self.stack, "management", [namespace])
        try:
            yield
        finally:
            await self.drop_plane(plane)
            await until(is_not_terminating, bool)

    async def histories(self) -> dict[str, bytes]:
        """Every history that Temporal holds, by workflow and run, with the payloads as they were sent."""
        found: dict[str, bytes] = {}
        async for run in self.temporal.list_workflows():
            handle = self.temporal.get_workflow_handle(run.id, run_id=run.run_id)
            try:
                history = await handle.fetch_history()
            except RPCError as error:
                if error.status is not RPCStatusCode.NOT_FOUND:
                    raise
                continue
            found[f"{run.id} {run.run_id}"] = b"\n".join(event.SerializeToString() for event in history.events)
        return found

    async def command(self, *words: str) -> str:
        """Runs Temporal's command line. Raises with its output on failure."""
        argv = (str(kube.tool("temporal")), *words, "--address", temporal.address(self.stack),
                "--disable-config-file")  # fmt: skip
        process = await asyncio.create_subprocess_exec(
            *argv, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT
        )
        output, _ = await process.communicate()
        assert process.returncode == 0, output.decode()
        return output.decode()

    def log(self, part: str) -> str:
        return (self.stack.folder / "logs" / f"{part}.log").read_text(errors="replace")
