"""Every whole stack of the audited phases was searched for secrets when its session ended, and none was found.

A finding fails the last test of its session. This audit keeps a repetition of that test from hiding it.
"""

import pytest

from tests.support.stack.leaks import FINDINGS
from tests.support.stack.stage import PROVOKED


@pytest.mark.row("T07")
def test_leak_search_found_no_secret_value_in_any_stack_of_the_e2e_run(stacks):
    folders = [here.folder for here in stacks]
    whole = [folder for folder in folders if (folder / PROVOKED).exists()]  # every stage writes this file
    assert whole
    for folder in whole:
        assert (folder / FINDINGS).exists(), f"{folder.name} was not searched"
        assert (folder / FINDINGS).read_text() == "", folder.name
