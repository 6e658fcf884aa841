"""The generations of an application credential, in chosen situations and after random events."""

import random
from collections.abc import Callable
from datetime import timedelta

import pytest

from activities.api.steps.decision import Observed
from activities.keystone.logins.restriction import RestrictionImports
from tests.support.decisions.generations import Story
from tests.support.decisions.tenants import HOUR
from tests.support.things import NOW, conflict, stopped

pytestmark = pytest.mark.row("AC09")


@pytest.mark.parametrize(
    ("schedule", "hour", "generations", "upcoming", "expiry", "wake"),
    [
        pytest.param((10, 2), 9, [1], 10, 12, 10, id="not due"),
        pytest.param((10, 2), 10, [1, 2], 20, 22, 12, id="due"),
        pytest.param((10, 2), 50, [2], 60, 62, 60, id="expired, so it gets no grace period"),
        pytest.param((10, 0), 10, [2], 20, 20, 20, id="no grace"),
        pytest.param((5, 2), 1, [1], 5, 12, 5, id="a shorter interval"),
        pytest.param((100, 2), 9, [1], 10, 12, 10, id="a longer interval"),
        pytest.param((100, 2), 10, [1, 2], 110, 112, 12, id="a longer interval, due by the expiry"),
        pytest.param((100, 5), 1, [1], 7, 12, 7, id="a longer grace"),
        pytest.param((0, 2), 9, [1], None, 12, 10, id="off"),
        pytest.param((0, 2), 10, [1, 2], None, None, 12, id="off, one grace before the expiry"),
        pytest.param((0, 0), 12, [2], None, None, None, id="off without a grace"),
    ],
)
def test_schedule_gives_the_expected_generations_and_times_of_wakeup_rotation_and_expiry(
    schedule: tuple[int, int],
    hour: int,
    generations: list[int],
    upcoming: int | None,
    expiry: int | None,
    wake: int | None,
) -> None:
    story = Story()
    story.schedule(*schedule)
    story.wait(hour)
    times = (story.settle().verdict.until, story.status.next_rotation, story.status.expires_at)
    assert (sorted(story.credentials), story.status.generation) == (generations, generations[-1])
    assert [time and (time - NOW) / HOUR for time in times] == [wake, upcoming, expiry]


def test_rotation_in_progress_finishes_before_a_higher_generation_is_started() -> None:
    story = Story()
    story.raise_by(1)
    story.reconcile()
    story.raise_by(3)
    story.settle()
    assert sorted(story.credentials) == [1, 2]
    story.wait(2)
    story.settle()
    assert sorted(story.credentials) == [2, 5]


def test_delivered_generation_outlasts_its_grace_period_while_delivery_is_blocked() -> None:
    story = Story()
    story.blocked = True
    story.raise_by(1)
    story.settle()
    story.wait(3)
    assert "The previous credential (generation 1) is kept" in story.settle().verdict.message
    story.blocked = False
    story.settle()
    assert sorted(story.credentials) == [2]


def test_after_a_lost_status_the_grace_period_goes_to_the_last_working_generation() -> None:
    story = Story()
    for failing in (True, False):
        story.failing = failing
        story.raise_by(1)
        story.reconcile()
        story.respond()
    story.reconcile()
    story.live.put(
        story.series.credential(2, RestrictionImports({}, {}), Observed(now=NOW)),
        *stopped(conflict("refused")),
        deleting=True,
    )
    story.lose_status()
    story.settle()
    assert (story.status.previous_generation, sorted(story.credentials)) == (1, [1, 3])


def test_random_events_spare_the_delivered_credential_and_converge() -> None:
    check_random_events(range(20))


@pytest.mark.parametrize("first", range(20, 200, 20))
def test_more_random_events(first: int) -> None:
    check_random_events(range(first, first + 20))


def check_random_events(seeds: range) -> None:
    for seed in seeds:
        print("seed", seed)
        story = Story()
        disturb(story, random.Random(seed))
        story.blocked = story.failing = False
        if story.settle().verdict.reason == "CredentialFailed":
            story.raise_by(1)
        story.schedule(0, 1)
        for _ in range(4):
            decision = story.settle()
            story.now = decision.verdict.until or story.now + timedelta(days=1)
        assert (decision.verdict.status, decision.verdict.requeue_after) == (True, None)
        story.settle()
        ((number, child),) = story.credentials.items()
        assert (story.works(child), child.status.id) == (True, story.delivered)
        assert story.status.generation == number >= story.series.spec_generation
        assert len(story.live.children) == 4, "login, secret, credential and the delivered Secret"


def disturb(story: Story, dice: random.Random) -> None:
    events: dict[Callable[[], object], int] = {
        story.reconcile: 8,
        story.respond: 8,
        story.lose_status: 1,
        lambda: story.reconcile(report=False): 2,
        lambda: story.wait(dice.choice([0.5, 2, 5, 10, 13])): 3,
        lambda: story.lose_secret(dice.choice([*story.credentials, 1])): 2,
        lambda: story.raise_by(dice.randint(1, 3)): 1,
        lambda: story.schedule(dice.choice([0, 5, 10, 100]), dice.choice([0, 2, 4])): 1,
        lambda: setattr(story, "blocked", dice.random() < 0.5): 2,
        lambda: setattr(story, "failing", dice.random() < 0.3): 2,
    }
    for event in dice.choices(list(events), list(events.values()), k=60):
        event()
