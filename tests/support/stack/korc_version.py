"""The K-ORC of the tests' stacks: the pinned 2.6, or a build of version 3 that C5C3_STACK_KORC names."""

from deploy.local.provide.given_korc import given_korc
from tests.support.fakes.rules import V2_6, V3


def korc_version() -> str:
    given = given_korc()
    return V3 if given and given.has_role_assignment else V2_6


def assignment_controller() -> str:
    """Returns the part that grants roles."""
    return "korc" if korc_version() == V3 else "standin-roleassignment"
