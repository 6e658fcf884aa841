"""The known limits: each test states what should hold, and is expected to fail.

The mark's reason is the first cell of a row under "Known issues" in docs/limits.md, or on a page that it links there.
`tests/support/stories/left_out.py` keeps the cases out of the random stories.
Once a case is fixed, delete its row and its entry, and move its lines to `KNOWN`.
"""

import pytest

from tests.support.fakes.rules import V3
from tests.support.stories import left_out
from tests.support.stories.databases import Databases
from tests.support.stories.groups import Groups
from tests.support.stories.known import Limit, play_limit
from tests.support.stories.planes import EditedPlane
from tests.support.stories.services import Services
from tests.support.stories.sharing import Sharing
from tests.support.stories.tenants import Tenants
from tests.support.stories.vhosts import Vhosts

pytestmark = pytest.mark.prove


@pytest.mark.xfail(strict=True, raises=Limit, reason="A K-ORC object is deleted manually while a gateway returns 404")
def test_user_ends_although_its_child_is_deleted_by_hand_while_a_gateway_answers_404() -> None:
    lines = """
        the order 'one' is placed; a minute passes
        a gateway answers 404 in Keystone's place
        somebody deletes the K-ORC User of 'one'; a minute passes
        """
    play_limit(left_out.DELETED_DURING_404, Services, lines, fails_with="is left: .*imager")


@pytest.mark.xfail(strict=True, raises=Limit, reason="A restored backup was taken while an order was being deleted")
def test_children_that_are_restored_without_their_order_are_removed() -> None:
    lines = """
        the order 'one' is placed; a minute passes
        the order 'one' is deleted
        a backup is made; a minute passes
        nothing happens; a minute passes
        nothing happens; a minute passes
        what is missing is restored from the backup
        """
    play_limit(left_out.RESTORED_WITHOUT_ORDER, Services, lines, fails_with="is left: .*users one-")


@pytest.mark.xfail(
    strict=True, raises=Limit, reason="An endpoint is manually added to a service seconds before the service is deleted"
)
def test_foreign_endpoint_that_is_added_after_the_last_search_stays() -> None:
    lines = """
        the order 'one' is placed; a minute passes
        nothing happens; a minute passes
        the order 'one' is deleted; 10 s pass
        nothing happens; 10 s pass
        nothing happens; 10 s pass
        nothing happens; 10 s pass
        somebody adds an endpoint to the service
        """
    play_limit(left_out.LATE_ENDPOINT, Services, lines, fails_with="deletes Endpoint .* made by somebody")


@pytest.mark.xfail(
    strict=True,
    raises=Limit,
    reason="K-ORC 3 recreates a user or service after a manual deletion",
)
def test_user_that_korc_3_has_made_again_ends_with_its_order() -> None:
    lines = """
        the order 'one' is placed; a minute passes
        somebody deletes the User in Keystone
        somebody edits the K-ORC User of 'one'; a minute passes
        """
    play_limit(left_out.REMADE_BY_KORC, Services, lines, fails_with="is left: .*imager", korc=V3)


@pytest.mark.xfail(
    strict=True, raises=Limit, reason="A user or service is manually replaced by one with the same name, under K-ORC 3"
)
def test_foreign_user_that_has_replaced_the_orders_own_is_not_adopted_by_korc_3() -> None:
    lines = """
        the first order has an application credential, loses its roles, and is rotated; 10 s pass
        somebody deletes the User in Keystone and creates another one; a minute passes
        somebody edits the K-ORC User of 'one'; 10 s pass
        """
    play_limit(left_out.ADOPTED_BY_KORC, Services, lines, fails_with="changes User 'imager'", korc=V3)


@pytest.mark.xfail(
    strict=True,
    raises=Limit,
    reason="An order is recreated after its finalizer was removed, and deleted before it gets a new finalizer",
)
def test_role_ends_although_the_successor_of_a_stripped_order_is_deleted_before_its_finalizer() -> None:
    lines = """
        the first order is replaced by force with one for the same group
        the order 'one' is deleted
        """
    play_limit(left_out.DELETED_BEFORE_FINALIZER, Groups, lines, fails_with="a role outlives its order")


@pytest.mark.xfail(
    strict=True,
    raises=Limit,
    reason="The Database object of an order with `deletionPolicy: Delete` is deleted manually",
)
def test_foreign_schema_stays_although_the_database_of_its_name_is_deleted_by_hand() -> None:
    lines = """
        the order 'one' is placed; a minute passes
        somebody drops the schema and creates another one
        somebody deletes the Database of 'one'; 10 s pass
        """
    play_limit(left_out.DROPPED_BY_NAME, Databases, lines, fails_with="drops schema 'invoices', made by somebody")


@pytest.mark.xfail(strict=True, raises=Limit, reason="An ordered schema is manually replaced by one with the same name")
def test_order_does_not_open_a_schema_that_has_replaced_its_own() -> None:
    lines = """
        the order 'one' is placed; a minute passes
        somebody drops the schema and creates another one
        the order 'one' asks for a new credential; a minute passes
        """
    play_limit(left_out.GRANTED_BY_NAME, Databases, lines, fails_with="opens schema 'invoices', made by somebody")


@pytest.mark.xfail(
    strict=True,
    raises=Limit,
    reason="A RabbitMQ user is manually created with the name that a vhost's next user is about to get",
)
def test_foreign_broker_user_with_the_name_of_an_undeclared_child_stays() -> None:
    lines = """
        the order 'one' is placed; a minute passes
        the topology operator stops
        the next generation is declared; a minute passes
        somebody makes a user with the name of a later generation
        """
    play_limit(left_out.USER_OVERWRITTEN, Vhosts, lines, fails_with="a foreign user was changed")


@pytest.mark.xfail(strict=True, raises=Limit, reason="A user is disabled in Keystone during a password rotation")
def test_user_that_is_disabled_in_the_middle_of_a_rotation_stays_disabled() -> None:
    lines = """
        the user gets a new generation; 10 s pass
        nothing happens; 10 s pass
        the administrator disables the user
        """
    play_limit(left_out.DISABLED_DURING_WRITE, Tenants, lines, fails_with="disabled is enabled again")


@pytest.mark.xfail(strict=True, raises=Limit, reason="A revoked user is manually enabled in Keystone")
def test_user_that_is_enabled_during_a_revocation_has_no_access() -> None:
    lines = """
        the administrator disables the user
        the namespace is revoked; a minute passes
        nothing happens; a minute passes
        the administrator enables the user; 10 minutes pass
        """
    play_limit(left_out.ENABLED_DURING_REVOCATION, Tenants, lines, fails_with="has finished, and this works: User")


@pytest.mark.xfail(strict=True, raises=Limit, reason="A resource is manually disabled, changed or deleted in Keystone")
def test_order_whose_user_is_disabled_is_not_ready_even_without_a_resync() -> None:
    lines = "the administrator disables the user"
    play_limit(left_out.UNNOTICED_CHANGE, Tenants, lines, fails_with="is Ready, and its credential is refused")


@pytest.mark.xfail(strict=True, raises=Limit, reason="An order's finalizer is removed manually")
def test_role_ends_with_an_order_whose_finalizer_is_removed_by_hand() -> None:
    lines = "the role is replaced by force with reader"
    play_limit(left_out.FINALIZER_REMOVED, Tenants, lines, fails_with="has the roles {'member'}")


@pytest.mark.xfail(
    strict=True,
    raises=Limit,
    reason="A revocation is undone while the ControlPlane uses a restricted application credential",
)
def test_revoked_credential_stays_dead_although_the_admin_could_not_delete_it() -> None:
    lines = """
        the plane is changed to an application credential; a minute passes
        the namespace is revoked
        """
    play_limit(left_out.RESTRICTED_ADMIN, EditedPlane, lines, fails_with="works again: ApplicationCredential")


@pytest.mark.xfail(
    strict=True, raises=Limit, reason="K-ORC does not report a resource's state in time for a revocation"
)
def test_undo_enables_a_user_whose_state_korc_has_reported_late() -> None:
    lines = """
        the order 'one' is placed; a minute passes
        K-ORC takes a turn between an id and the other status; a minute passes
        the namespace is revoked; 10 minutes pass
        """
    play_limit(left_out.STATE_NOT_REPORTED, Services, lines, fails_with="User .* stays disabled")


@pytest.mark.xfail(
    strict=True,
    raises=Limit,
    reason="A 404 from a gateway interrupts a revocation that uses a restricted admin credential",
)
def test_revocation_finishes_with_a_restricted_admin_after_a_gateways_404() -> None:
    lines = """
        the namespace is revoked; 10 s pass
        a gateway answers 404 for a minute and a half
        the plane is changed to an application credential
        """
    play_limit(left_out.RESTRICTED_AFTER_404, EditedPlane, lines, fails_with="`revoke` does not finish.*got 403")


@pytest.mark.xfail(strict=True, raises=Limit, reason="K-ORC starts on a restored backup without `after-restore`")
def test_disabled_user_stays_disabled_although_korc_starts_right_after_a_restore() -> None:
    lines = """
        the administrator disables the user
        the user is lost and restored with status
        """
    play_limit(left_out.RESTORED_WITHOUT_COMMAND, Tenants, lines, fails_with="disabled is enabled again")


@pytest.mark.xfail(strict=True, raises=Limit, reason="A revocation is undone after an older backup was restored")
def test_undo_enables_a_user_that_was_restored_from_before_the_revocation() -> None:
    lines = """
        the namespace is revoked; a minute passes
        the user is lost and restored with status; a minute passes
        """
    play_limit(left_out.RESTORED_BEFORE_UNDO, Tenants, lines, fails_with="User .* stays disabled")


@pytest.mark.xfail(
    strict=True,
    raises=Limit,
    reason="A revocation is undone, and the newer of two duplicate orders had granted the role",
)
@pytest.mark.parametrize("how", ["lost and restored with status", "replaced by force with one for the same group"])
def test_undo_gives_a_role_back_to_the_younger_of_two_duplicates(how) -> None:
    lines = f"""
        the order 'two' is placed; 10 s pass
        the first order is {how}
        a revocation and its undo are planned for the end
        """
    play_limit(left_out.DUPLICATES_REORDERED, Groups, lines, fails_with="'one' is not Ready after the undo")


@pytest.mark.xfail(strict=True, raises=Limit, reason="A deleted order for a group's role is restored")
def test_groups_role_is_granted_although_a_restore_brings_back_its_former_owner() -> None:
    lines = """
        the order 'one-people' is placed; a minute passes
        a backup is made
        the order 'one-people' is deleted; a minute passes
        nothing happens; a minute passes
        what is missing is restored from the backup; a minute passes
        the order 'two-people' is placed; a minute passes
        """
    play_limit(left_out.RESTORED_CLAIM, Sharing, lines, fails_with="no order has taken the group's role over")


@pytest.mark.xfail(
    strict=True,
    raises=Limit,
    reason="A revocation is undone while an application credential blocks the deletion of its last role",
)
def test_undo_brings_back_a_credential_that_holds_the_deletion_of_its_role() -> None:
    lines = """
        the role is deleted; 10 s pass
        a revocation and its undo are planned for the end; a minute passes
        """
    play_limit(left_out.DELETED_ROLE_REVOKED, Tenants, lines, fails_with="not Ready after the undo: NoRoleOnProject")
