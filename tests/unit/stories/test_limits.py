"""The known limits: each test states what should hold, and is expected to fail.

The mark's reason is the first cell of the limit's row in docs/limits.md. `tests/support/stories/left_out.py` keeps the
cases out of the random stories. Once a case is fixed, delete its row and its entry, and move its lines to `KNOWN`.
"""

from __future__ import annotations

import pytest

from tests.support.fakes.rules import V3_PRE
from tests.support.stories import left_out
from tests.support.stories.databases import Databases
from tests.support.stories.groups import Groups
from tests.support.stories.known import Limit, play_limit
from tests.support.stories.services import Services
from tests.support.stories.vhosts import Vhosts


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


@pytest.mark.xfail(strict=True, raises=Limit, reason="The Database object of an order with `Delete` is deleted by hand")
def test_foreign_schema_stays_although_the_database_of_its_name_is_deleted_by_hand() -> None:
    lines = """
        the order 'one' is placed; a minute passes
        somebody drops the schema and creates another one
        somebody deletes the Database of 'one'; 10 s pass
        """
    play_limit(left_out.DROPPED_BY_NAME, Databases, lines, fails_with="drops schema 'invoices', made by somebody")


@pytest.mark.xfail(strict=True, raises=Limit, reason="An ordered schema is replaced by hand with another of its name")
def test_order_does_not_open_a_schema_that_has_replaced_its_own() -> None:
    lines = """
        the order 'one' is placed; a minute passes
        somebody drops the schema and creates another one
        the order 'one' asks for a new credential; a minute passes
        """
    play_limit(left_out.GRANTED_BY_NAME, Databases, lines, fails_with="opens schema 'invoices', made by somebody")


@pytest.mark.xfail(
    strict=True, raises=Limit, reason="A broker user is made by hand with the name that a vhost's User is about to get"
)
def test_foreign_broker_user_with_the_name_of_an_undeclared_child_stays() -> None:
    lines = """
        the order 'one' is placed; a minute passes
        the topology operator stops
        the next generation is declared; a minute passes
        somebody makes a user with the name of a later generation
        """
    play_limit(left_out.USER_OVERWRITTEN, Vhosts, lines, fails_with="a foreign user was changed")
