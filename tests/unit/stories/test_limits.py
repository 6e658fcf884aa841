"""The known limits: each test states what should hold, and is expected to fail.

The mark's reason is the first cell of the limit's row in docs/limits.md. `tests/support/stories/left_out.py` keeps the
cases out of the random stories. Once a case is fixed, delete its row and its entry, and move its lines to `KNOWN`.
"""

from __future__ import annotations

import pytest

from tests.support.fakes.rules import V3_PRE
from tests.support.stories import left_out
from tests.support.stories.groups import Groups
from tests.support.stories.known import Limit, play_limit
from tests.support.stories.services import Services


@pytest.mark.xfail(strict=True, raises=Limit, reason="A gateway begins to answer 404 in the middle of a deletion")
def test_user_ends_although_a_gateway_answers_404_from_the_middle_of_its_deletion() -> None:
    lines = """
        the order 'one' is placed; a minute passes
        the order 'one' is deleted; 10 s pass
        nothing happens; 10 s pass
        a gateway answers 404 in Keystone's place; a minute passes
        """
    play_limit(left_out.LATE_404, Services, lines, fails_with="is left: .*imager")


@pytest.mark.xfail(strict=True, raises=Limit, reason="A K-ORC object is deleted by hand while a gateway answers 404")
def test_user_ends_although_its_child_is_deleted_by_hand_while_a_gateway_answers_404() -> None:
    lines = """
        the order 'one' is placed; a minute passes
        a gateway answers 404 in Keystone's place
        somebody deletes the K-ORC User of 'one'; a minute passes
        """
    play_limit(left_out.DELETED_DURING_404, Services, lines, fails_with="is left: .*imager")


@pytest.mark.xfail(strict=True, raises=Limit, reason="A backup that was made during an order's deletion is restored")
def test_children_that_are_restored_without_their_order_are_removed() -> None:
    lines = """
        the order 'one' is placed; a minute passes
        the order 'one' is deleted
        a backup is made; a minute passes
        what is missing is restored from the backup
        """
    play_limit(left_out.RESTORED_WITHOUT_ORDER, Services, lines, fails_with="is left: .*imager")


@pytest.mark.xfail(
    strict=True, raises=Limit, reason="An endpoint is added by hand to a service in the seconds before its deletion"
)
def test_foreign_endpoint_that_is_added_after_the_last_search_stays() -> None:
    lines = """
        the order 'one' is placed; a minute passes
        nothing happens; a minute passes
        the order 'one' is deleted; 10 s pass
        nothing happens; 10 s pass
        nothing happens; 10 s pass
        nothing happens; 10 s pass
        nothing happens; 10 s pass
        somebody adds an endpoint to the service
        """
    play_limit(left_out.LATE_ENDPOINT, Services, lines, fails_with="deletes Endpoint .* made by somebody")


@pytest.mark.xfail(strict=True, raises=Limit, reason="K-ORC 3 creates a user or service again that was deleted by hand")
def test_user_that_korc_3_has_made_again_ends_with_its_order() -> None:
    lines = """
        the order 'one' is placed; a minute passes
        somebody deletes the User in Keystone
        somebody edits the K-ORC User of 'one'; a minute passes
        """
    play_limit(left_out.REMADE_BY_KORC, Services, lines, fails_with="is left: .*imager", korc=V3_PRE)


@pytest.mark.xfail(
    strict=True,
    raises=Limit,
    reason="An order's finalizer is removed by hand, and its successor is deleted before it has a finalizer",
)
def test_role_ends_although_the_successor_of_a_stripped_order_is_deleted_before_its_finalizer() -> None:
    lines = """
        the first order is replaced by force with one for the same group
        the order 'one' is deleted
        """
    play_limit(left_out.DELETED_BEFORE_FINALIZER, Groups, lines, fails_with="a role outlives its order")
