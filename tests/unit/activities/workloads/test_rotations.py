"""Whole rotations under simulated workloads."""

from datetime import timedelta
from random import Random

import pytest

from activities.workloads import replacements
from tests.support.workloads import DELIVERED, SECOND, Workload, rotate

HOUR = timedelta(hours=1)
PASSWORD = {"begins": DELIVERED + 30 * SECOND, "credential_ends": DELIVERED, "until": DELIVERED + 3 * HOUR}
GRACE = {"begins": DELIVERED + 2 * HOUR, "credential_ends": DELIVERED + 4 * HOUR, "until": DELIVERED + 4 * HOUR}


def random_workload(dice):
    kind, size = dice.choice(["Deployment", "Rollout", "StatefulSet", "DaemonSet"]), dice.randint(1, 6)

    def sometimes(value, otherwise=None):
        return value if dice.random() < 0.2 else otherwise

    return Workload(
        kind,
        size,
        starts=dice.choice([1, 30, 400]),
        stops=dice.choice([0, 30]),
        is_parallel=dice.random() < 0.5,
        is_staged=kind in ("StatefulSet", "DaemonSet") and sometimes(True, False),
        budget=sometimes(dice.randint(1, size), 0),
        initializing=sometimes(dice.randrange(size)),
        dead=sometimes(dice.randrange(size)),
        is_stuck=kind == "Deployment" and dice.random() < 0.4,
        replacement=sometimes(dice.choice(["fails", "missing"]), ""),
        needs_login=dice.random() < 0.3,
    )


@pytest.mark.parametrize("times", [PASSWORD, GRACE], ids=["password", "grace period"])
def test_each_pod_of_a_random_workload_is_replaced_or_named(times):
    dice, finished = Random(143), 0
    for _ in range(150):
        workload = random_workload(dice)
        _, verdict = rotate(workload, **times)
        for pod in workload.stale:
            assert verdict.reason == replacements.NOT_EVICTED, workload
            assert pod.name in verdict.message, workload
        has_fault = workload.dead is not None or workload.initializing is not None
        may_block = workload.is_staged or workload.budget or workload.replacement
        if not (may_block or (has_fault and workload.kind == "StatefulSet")):
            assert all(pod.is_initializing for pod in workload.stale), workload
            finished += 1
    assert finished > 50


@pytest.mark.parametrize("kind", ["Deployment", "Rollout", "StatefulSet", "DaemonSet"])
@pytest.mark.parametrize("replacement", ["fails", "missing"])
def test_failing_or_missing_replacement_stops_the_evictions(kind, replacement):
    workload = Workload(kind, 3, replacement=replacement, is_stuck=kind == "Deployment")
    _, verdict = rotate(workload, **GRACE)
    assert (workload.evicted, verdict.reason) == ([0], replacements.NOT_EVICTED)


def test_earlier_fault_delays_the_workload_for_five_minutes_in_total():
    ended = [rotate(Workload("Deployment", 3, is_stuck=is_stuck), **GRACE)[0] for is_stuck in (False, True)]
    assert timedelta(minutes=5) <= ended[1] - ended[0] < timedelta(minutes=5, seconds=30)


def test_stateful_set_that_has_lost_its_password_is_replaced_from_the_lowest_ordinal():
    workload = Workload("StatefulSet", 12, needs_login=True)
    assert (rotate(workload, **PASSWORD)[1], workload.evicted) == (None, list(range(12)))


def test_two_hundred_slow_pods_are_replaced_within_three_hours():
    assert rotate(Workload("Deployment", 200), **PASSWORD)[1] is None
