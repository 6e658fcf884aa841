"""Checks the roles that a namespace is to be allowed."""

from __future__ import annotations

import difflib
from collections.abc import Iterable, Sequence

from keystoneauth1.exceptions import ClientException
from keystoneauth1.session import Session

from worker.cli.arguments import Assignment
from worker.cli.keystone.privileged_roles import is_privileged
from worker.cli.output.errors import CommandError, print_stderr

_OVERRIDE = "Use --any-role to allow it anyway"


class UnknownRole(CommandError):
    """Keystone has answered, and lacks a role."""


def role_names_in(assignments: Iterable[Assignment]) -> list[str]:
    return list(dict.fromkeys(role for assignment in assignments for role in assignment.roles))


def refuse_privileged(roles: Iterable[str]) -> None:
    for role in roles:
        if is_privileged(role):
            raise CommandError(
                f"the role {role!r} would give the namespace permissions in the whole cloud. {_OVERRIDE}", 2
            )


def refuse_unknown(session: Session, auth_url: str, roles: Sequence[str]) -> None:
    """Raises UnknownRole unless Keystone has each role in this spelling."""
    if problem := _describe_missing_roles(session, auth_url, roles):
        raise UnknownRole(f"{problem} {_OVERRIDE}")


def warn_of_unknown(session: Session, auth_url: str, roles: Sequence[str]) -> None:
    if problem := _describe_missing_roles(session, auth_url, roles):
        print_stderr(f"warning: {problem} Orders for a missing role wait until it exists")


def _describe_missing_roles(session: Session, auth_url: str, roles: Sequence[str]) -> str:
    """Describes the roles that Keystone lacks. Empty if it has all, or, after a warning, if it does not list roles."""

    def listed(**query: str) -> list[str]:
        return [role["name"] for role in session.get(f"{auth_url}/roles", params=query).json()["roles"]]

    try:
        # Request each role by name, because Keystone may truncate the full list.
        unknown = [role for role in roles if role not in listed(name=role)]
        known = listed() if unknown else []
    except (ClientException, ValueError, KeyError):
        print_stderr("warning: the roles were not checked, because listing roles in Keystone failed")
        return ""
    if not unknown:
        return ""
    harmless = sorted(role for role in known if not is_privileged(role))
    near = difflib.get_close_matches(unknown[0].lower(), harmless, 1)
    hint = f"Did you mean {near[0]!r}?" if near else f"Its roles include {', '.join(harmless[:10])}."
    return f"Keystone has no role {' or '.join(map(repr, unknown))}. {hint}"
