"""The audits read the logs that other phases have left."""

import pytest

from deploy.local import stack
from deploy.local.part import Stack
from tests.phases import PHASES


@pytest.fixture(scope="session")
def stacks(pytestconfig: pytest.Config) -> list[Stack]:
    """Every instance on which the audited phases have served orders."""
    names = {phase: PHASES[phase].instances() for phase in pytestconfig.getoption("audit")}
    if not names:
        pytest.skip("it audits a run of `make test-rest` or `make prove`")
    if not all(names.values()):
        pytest.fail(f'this phase reads the logs of others: run PHASES="{" ".join(names)} audit"', pytrace=False)
    return [stack.existing(name) for found in names.values() for name in found]
