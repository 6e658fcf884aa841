"""Checks the replay boundary in every test that runs a workflow."""

import pytest

from tests.support.replay_boundary import ADVICE, take_violations


@pytest.fixture(autouse=True)
def _workflows_execute_only_marked_code():
    take_violations()
    yield
    assert take_violations() == [], ADVICE
