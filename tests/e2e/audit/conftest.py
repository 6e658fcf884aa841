"""The audits read the logs that earlier phases have left."""

from __future__ import annotations

import pytest

from deploy.local import stack
from deploy.local.part import Stack
from tests.phases import PHASES
from tests.run import instances


@pytest.fixture(scope="session")
def stacks(pytestconfig: pytest.Config) -> list[Stack]:
    """Every instance on which the audited phases have served orders."""
    phase = PHASES.get(pytestconfig.getoption("phase"))
    if phase is None:
        pytest.skip("it audits a run of `make test-rest` or `make prove`")
    names = {audited: instances(PHASES[audited].instance) for audited in phase.audits}
    if not all(names.values()):
        pytest.fail(f'this phase reads the logs of others: run PHASES="{" ".join(names)} {phase.name}"', pytrace=False)
    return [stack.existing(name) for found in names.values() for name in found]
