"""Every whole stack of `make test-all` was searched for secrets when its session ended, and none was found.

A finding fails the last test of its session. This audit keeps a repetition of that test from hiding it.
"""

from __future__ import annotations

import os

import pytest

from deploy.local import stack
from tests.run import INSTANCES, instances
from tests.support.stack.leaks import FINDINGS
from tests.support.stack.stage import PROVOKED

pytestmark = pytest.mark.skipif(
    not os.environ.get("C5C3_STACK_TEST_INSTANCE", "").startswith(INSTANCES),
    reason="it audits a run of `make test-all`",
)


@pytest.mark.row("T07")
def test_leak_search_found_no_secret_value_in_any_stack_of_the_e2e_run():
    folders = [stack.existing(name).folder for name in instances(INSTANCES)]
    whole = [folder for folder in folders if (folder / PROVOKED).exists()]  # every stage writes this file
    assert whole
    for folder in whole:
        assert (folder / FINDINGS).exists(), f"{folder.name} was not searched"
        assert (folder / FINDINGS).read_text() == "", folder.name
