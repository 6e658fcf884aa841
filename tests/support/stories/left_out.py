"""Everything that the random stories leave out, because it is a known limit of the product.

Each entry names a test in tests/unit that plays the case and is expected to fail. Each such test has a row in
the manual. An event or an invariant has no other exception: to avoid a fault, fix it or add it here.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from tests.support.fakes.keystone import SOMEBODY
from tests.support.fakes.rules import V2_6


@dataclass(frozen=True)
class LeftOut:
    """One limit.

    test   the name of the test that plays it
    event  a pattern for the beginning of the events that are skipped. An invariant can also make an exception
           while this entry is in the story's `outcome_if_undeclared`
    when   whether they are skipped in the story's present state
    """

    test: str
    event: str = ""
    when: Callable[[Any], bool] = lambda story: True

    def skips(self, story: Any, sentence: str) -> bool:
        return bool(self.event and re.match(self.event, sentence)) and self.when(story)


def _deletes_a_service(story: Any) -> bool:
    """True from the search for foreign endpoints until the service is gone."""
    return any(
        name.endswith("-search-probe") or (plural == "services" and "deletionTimestamp" in live["metadata"])
        for (plural, _, name), live in story.admin.objects.items()
    )


def _successor_lacks_finalizer(story: Any) -> bool:
    """True if an order has no finalizer yet, and an earlier order of its name has left children."""
    metas = [(live["kind"], live["metadata"]) for live in story.admin.objects.values()]
    labels = {label for _, meta in metas for label in (meta.get("labels") or {}).items()}
    return any(
        (f"c5c3.io/{kind.lower()}-name", meta["name"]) in labels for kind, meta in metas if not meta.get("finalizers")
    )


def _korc_would_adopt_a_user(story: Any) -> bool:
    is_foreign = (row.kind == "User" and row.maker == SOMEBODY for row in story.keystone.rows.values())
    return story.korc.version != V2_6 and any(is_foreign)


DELETED_DURING_404 = LeftOut(
    "test_user_ends_although_its_child_is_deleted_by_hand_while_a_gateway_answers_404",
    event="somebody deletes the K-ORC ",
    when=lambda story: story.keystone.gateway == 404,
)
RESTORED_WITHOUT_ORDER = LeftOut(
    "test_children_that_are_restored_without_their_order_are_removed",
    event="what is missing is restored from the backup",
    when=lambda story: story.backup_has_orphans(),
)
LATE_ENDPOINT = LeftOut(
    "test_foreign_endpoint_that_is_added_after_the_last_search_stays",
    event="somebody adds an endpoint to the service",
    when=_deletes_a_service,
)
DELETED_BEFORE_FINALIZER = LeftOut(
    "test_role_ends_although_the_successor_of_a_stripped_order_is_deleted_before_its_finalizer",
    event="the order '(one|two)' is deleted",
    when=_successor_lacks_finalizer,
)
REMADE_BY_KORC = LeftOut("test_user_that_korc_3_has_made_again_ends_with_its_order")
ADOPTED_BY_KORC = LeftOut(
    "test_foreign_user_that_has_replaced_the_orders_own_is_not_adopted_by_korc_3",
    event="somebody edits the K-ORC User",
    when=_korc_would_adopt_a_user,
)
DROPPED_BY_NAME = LeftOut("test_foreign_schema_stays_although_the_database_of_its_name_is_deleted_by_hand")
GRANTED_BY_NAME = LeftOut("test_order_does_not_open_a_schema_that_has_replaced_its_own")
USER_OVERWRITTEN = LeftOut("test_foreign_broker_user_with_the_name_of_an_undeclared_child_stays")
DISABLED_DURING_WRITE = LeftOut(
    "test_user_that_is_disabled_in_the_middle_of_a_rotation_stays_disabled",
    event="the administrator disables the user",
    when=lambda story: story.user_is_being_written(),
)
ENABLED_DURING_REVOCATION = LeftOut(
    "test_user_that_is_enabled_during_a_revocation_has_no_access",
    event="the administrator enables the user",
    when=lambda story: story.revocations.is_active,
)
UNNOTICED_CHANGE = LeftOut("test_order_whose_user_is_disabled_is_not_ready_even_without_a_resync")
RESTORED_WITHOUT_COMMAND = LeftOut("test_disabled_user_stays_disabled_although_korc_starts_right_after_a_restore")
FINALIZER_REMOVED = LeftOut("test_role_ends_with_an_order_whose_finalizer_is_removed_by_hand")
RESTRICTED_ADMIN = LeftOut("test_revoked_credential_stays_dead_although_the_admin_could_not_delete_it")
RESTORED_BEFORE_UNDO = LeftOut(
    "test_undo_enables_a_user_that_was_restored_from_before_the_revocation",
    event="the user is lost and restored",
    when=lambda story: story.revocations.requested,
)
RESTORED_CLAIM = LeftOut("test_groups_role_is_granted_although_a_restore_brings_back_its_former_owner")
DELETED_ROLE_REVOKED = LeftOut("test_undo_brings_back_a_credential_that_holds_the_deletion_of_its_role")
DUPLICATES_REORDERED = LeftOut("test_undo_gives_a_role_back_to_the_younger_of_two_duplicates")
RESTRICTED_AFTER_404 = LeftOut("test_revocation_finishes_with_a_restricted_admin_after_a_gateways_404")
STATE_NOT_REPORTED = LeftOut("test_undo_enables_a_user_whose_state_korc_has_reported_late")

ALL = frozenset(each for each in list(globals().values()) if isinstance(each, LeftOut))
