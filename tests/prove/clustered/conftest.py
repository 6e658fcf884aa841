"""A clustered stack in the place of the ordinary one, and the orders of each test."""

import pytest
import pytest_asyncio

from deploy.local import stack
from tests.prove.clustered.workload import workload_on
from tests.support.stack.fixtures import instance
from tests.support.stack.session import own_stack


@pytest_asyncio.fixture(scope="package", loop_scope="session")
async def real_stack():
    here = stack.open_stack(f"{instance()}-nodes", clustered=True)
    async with own_stack(here.instance) as stage:
        yield stage


@pytest.fixture
async def workload(real_stack, tmp_path):
    async with workload_on(real_stack, tmp_path) as made:
        yield made


@pytest.fixture
def report(request, capsys):
    """Prints a figure for docs/benchmarks.md."""

    def print_figure(seconds):
        with capsys.disabled():
            print(f"\n{request.node.name}: new orders of every kind are Ready after {seconds:.0f} s")

    return print_figure
