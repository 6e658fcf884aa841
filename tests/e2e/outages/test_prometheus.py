"""A real Prometheus scrapes the programs: the metrics match the documentation, and alerts fire.

All tests share one scene. Orders become Ready, then K-ORC stops and OpenBao is sealed, so that one order waits, one is
deleted and one fails.
"""

import asyncio
import re
from collections.abc import AsyncIterator
from dataclasses import dataclass

import pytest
import pytest_asyncio
from prometheus_client.parser import text_string_to_metric_families

from deploy.local import kube
from tests.support.deploy.prometheus import Prometheus, running, shortened
from tests.support.deploy.telemetry_files import alerts, dashboard, documented, named_in
from tests.support.stack.databases import ORDERS as DATABASES
from tests.support.stack.databases import Database, Estate, estate, sealed
from tests.support.stack.leaks import metrics
from tests.support.stack.stage import CHILDREN, CP, Object, Stage, unique, until

pytestmark = pytest.mark.timeout(900)

HEALTHY = {"C5C3WorkerNotPolling", "C5C3NoActiveWatcher", "C5C3OpenBaoUnreachable", "C5C3RingsNotTaken"}
SELDOM = {
    # These appear only after events that this scene does not cause.
    "temporal_workflow_failed_total",
    "temporal_workflow_task_execution_failed_total",
    "temporal_request_failure_total",
    "c5c3_watcher_cluster_duplicate_orders",
    "c5c3_oldest_due_rotation_age_seconds",
    "c5c3_unfinished_rotations",
    "c5c3_expiring_credentials",
    "c5c3_unevicted_pod",
    "c5c3_assignment_end_timestamp_seconds",
    "c5c3_namespaces_with_pending_orphans",
    "c5c3_namespaces_with_unrevoked_orphans",
}
WITHOUT_DATA = {"Temporal failures"}


@dataclass
class Scene:
    """The stage, its Prometheus, and the metrics served during the outage."""

    stage: Stage
    prometheus: Prometheus
    served: dict[str, str]


async def fails_to_ask_openbao(database: Database) -> None:
    """Reconciling a Ready order reads its role from OpenBao."""
    mark = {"metadata": {"annotations": {"example.org/look": unique("now")}}}
    await kube.patch(database.stage.stack, "management", DATABASES, database.namespace, database.name, mark)


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def ground(real_stack: Stage) -> AsyncIterator[Estate]:
    async with estate(real_stack) as made:
        yield made


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def scene(real_stack: Stage, ground: Estate, tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Scene]:
    targets = {program: real_stack.stack.ports[program] for program in ("worker", "watcher")}
    async with running(tmp_path_factory.mktemp("prometheus"), targets, shortened()) as prometheus:
        leaving, waiting = (real_stack.order(unique(stem)) for stem in ("leaving", "waiting"))
        database = ground.database(unique("measured"))
        await asyncio.gather(leaving.place(), database.place())
        await asyncio.gather(leaving.is_ready(), database.is_ready())
        # An earlier test may have sealed OpenBao, and External Secrets checks a failing store only after a pause.
        await until(lambda: prometheus.query("c5c3_unready_secret_stores == 0"), bool, 480)
        await prometheus.evaluates_again()
        assert not HEALTHY & await prometheus.firing()
        stray: Object = {
            "apiVersion": "openstack.k-orc.cloud/v1alpha1",
            "kind": "Project",
            "metadata": {"name": unique("stray"), "namespace": CP.namespace, "labels": real_stack.order("gone").labels},
            "spec": {"managementPolicy": "managed", "cloudCredentialsRef": {"secretName": "x", "cloudName": "x"},
                     "resource": {}},
        }  # fmt: skip
        try:
            async with real_stack.without("korc"), sealed(real_stack):
                await kube.apply(real_stack.stack, "management", [stray])
                await waiting.place()
                await leaving.delete()
                await fails_to_ask_openbao(database)
                await prometheus.fires(
                    "C5C3OrderStuck", "C5C3TeardownStuck", "C5C3OpenBaoUnreachable", "C5C3ChildrenWithoutOrder"
                )
                texts = [(await metrics(real_stack, program)).decode() for program in targets]
                yield Scene(real_stack, prometheus, dict(zip(targets, texts, strict=True)))
                await real_stack.delete("management", CHILDREN, CP.namespace, stray["metadata"]["name"])
            await prometheus.is_silent("C5C3OrderStuck", "C5C3TeardownStuck", "C5C3ChildrenWithoutOrder", seconds=120)
        finally:
            await real_stack.delete("management", CHILDREN, CP.namespace, stray["metadata"]["name"])
            await waiting.delete()
            await database.delete()
            await asyncio.gather(waiting.gone(120), leaving.gone(120), database.gone(120))


@pytest.mark.row("O01")
async def test_exported_metrics_and_labels_match_the_documentation(scene: Scene) -> None:
    known, found = documented(), dict[str, set[str]]()
    for text in scene.served.values():
        for family in text_string_to_metric_families(text):
            for sample in family.samples:
                name = re.sub(r"_(bucket|sum|count|created)$", "", sample.name)
                found.setdefault(name, set()).update(sample.labels.keys() - {"le"})
    ours = {name for name in found if not name.startswith("temporal_")}
    assert ours - known.keys() == set(), "served, and not documented"
    assert known.keys() - found.keys() <= SELDOM, "documented, and not served"
    for name in sorted(ours):
        if known[name].labels or name.startswith("c5c3_"):
            assert found[name] == known[name].labels, name


@pytest.mark.row("O01")
async def test_no_metric_label_contains_an_order_name_namespace_or_uid(scene: Scene) -> None:
    """Nor of a namespace, plane or uid. Cardinality must not grow with the orders."""
    theirs = re.compile(r"team-a|waiting-|leaving-|measured-|[0-9a-f]{8}-[0-9a-f]{4}")
    for text in scene.served.values():
        for family in text_string_to_metric_families(text):
            for sample in family.samples:
                assert not any(theirs.search(value) for value in sample.labels.values()), sample


async def test_every_expression_of_the_dashboard_has_data(scene: Scene) -> None:
    expressions = list(dashboard())
    assert len(expressions) > 20
    empty = [(title, each) for title, each in expressions if not await scene.prometheus.query(each)]
    assert {title for title, _ in empty} <= WITHOUT_DATA, empty
    for _, each in empty:
        assert named_in(each) <= SELDOM | {"temporal_activity_execution_failed_total"}, each


async def test_every_alert_expression_is_valid_and_uses_existing_metrics(scene: Scene) -> None:
    for rule in alerts():
        await scene.prometheus.query(rule["expr"])
        for name in named_in(rule["expr"]) - SELDOM:
            there = await scene.prometheus.query(f'{{__name__=~"{name}(_count)?"}}')
            assert there, f"{rule['alert']} reads {name}, of which there is nothing"


async def test_alert_fires_while_the_worker_is_down(scene: Scene) -> None:
    await scene.stage.kill("worker")
    try:
        await scene.prometheus.fires("C5C3WorkerNotPolling")
    finally:
        await scene.stage.start("worker")
    await scene.prometheus.is_silent("C5C3WorkerNotPolling")


async def test_alert_fires_while_the_watcher_is_down(scene: Scene) -> None:
    await scene.stage.kill("watcher")
    try:
        await scene.prometheus.fires("C5C3NoActiveWatcher")
    finally:
        await scene.stage.start("watcher")
    await scene.prometheus.is_silent("C5C3NoActiveWatcher")
    assert await until(lambda: scene.prometheus.query('c5c3_orders{ready="False"} > 0'), bool), "it counts anew"
