"""Checks the roles that a namespace is to be allowed."""

import asyncio
import difflib
from collections.abc import Iterable, Sequence

from keystoneauth1.exceptions import ClientException
from keystoneauth1.session import Session

from activities.api.planes.controlplane import ControlPlane
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from worker.cli.arguments import Assignment
from worker.cli.keystone import stored_credential
from worker.cli.keystone.privileged_roles import is_privileged
from worker.cli.output.errors import CommandError, print_stderr

_OVERRIDE = "Use --any-role to allow it anyway"


def role_names_in(assignments: Iterable[Assignment]) -> list[str]:
    return list(dict.fromkeys(role for assignment in assignments for role in assignment.roles))


def reject_privileged(roles: Iterable[str]) -> None:
    for role in roles:
        if is_privileged(role):
            raise CommandError(
                f"the role {role!r} would give the namespace permissions in the whole cloud. {_OVERRIDE}", 2
            )


async def check(management: Cluster, plane: ControlPlane, entries: Sequence[Assignment]) -> None:
    """Raises CommandError if the entries add a privileged role, or a role that Keystone does not have.

    Keystone is asked only about roles that none of the plane's assignments allows yet.
    """
    for entry in entries:
        current = plane.entry_named(entry.namespace, entry.cluster)
        reject_privileged(role for role in entry.roles if current is None or role not in current.allowed_roles)

    listed = {role for entry in plane.spec.namespace_assignments for role in entry.allowed_roles}
    new = [role for role in role_names_in(entries) if role not in listed]
    if not new:
        return
    try:
        if await stored_credential.record_of(management, plane) is None:
            raise CommandError("the ControlPlane has no admin credential that the operator has verified")
        async with stored_credential.admin_session(management, plane) as (session, url):
            problem = await asyncio.to_thread(_describe_missing_roles, session, url, new)
    except (CommandError, ClusterError) as error:
        print_stderr(f"warning: the roles were not looked up in Keystone: {error}")
        return
    if problem:
        raise CommandError(f"{problem} {_OVERRIDE}")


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
    except ClientException, ValueError, KeyError:
        print_stderr("warning: the roles were not checked, because listing roles in Keystone failed")
        return ""
    if not unknown:
        return ""
    harmless = sorted(role for role in known if not is_privileged(role))
    near = difflib.get_close_matches(unknown[0].lower(), harmless, 1)
    hint = f"Did you mean {near[0]!r}?" if near else f"Its roles include {', '.join(harmless[:10])}."
    return f"Keystone has no role {' or '.join(map(repr, unknown))}. {hint}"
