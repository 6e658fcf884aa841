"""Reports each item that Keystone has failed to return, with the orders that it concerns."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from urllib.parse import quote

from activities.keystone.messages import delete_credential
from worker.cli.audit import access
from worker.cli.audit.inventory import AuditFinding, OwnedChild, Problem, not_checked
from worker.cli.audit.keystone_state import CREDENTIALS, CredentialState, Item, KeystoneState
from worker.cli.keystone import login

_SEE_LOG = "Find the cause in Keystone's log, correct it, and run the audit again"


def findings(
    children: Sequence[OwnedChild], users: Mapping[str, OwnedChild], state: KeystoneState
) -> Iterator[AuditFinding]:
    """Yields a finding for each unread item and order. `users` are the ordered users by their ids."""
    orders_by_id = defaultdict[str, set[str]](set)
    for owned in children:
        orders_by_id[owned.child.status.id].add(owned.ref.workflow_id)
    credential_ids = access.credential_ids(children)
    for item, error in state.unread.items():
        if item.part == CREDENTIALS and state.has_unusable_credential(item.id):
            text = f"{_describe(item, state)} cannot be listed, because at least one of them lists a deleted role"
            remedy = _advice_to_delete_unusable(item.id, credential_ids.get(item.id, set()), state)
            yield users[item.id].finding(Problem.NOT_CHECKED, text, remedy)
            continue
        orders = {users[item.id].ref.workflow_id} if item.id in users else orders_by_id.get(item.id, {""})
        for order in orders:
            yield not_checked(f"{_describe(item, state)} could not be read: {error}", _SEE_LOG, order)


def _describe(item: Item, state: KeystoneState) -> str:
    name = state.name(item.resource_type, item.id)
    resource = f"{item.resource_type} {item.id}" if name == item.id else f"{item.resource_type} {name!r} ({item.id})"
    return f"the {item.part} of {resource}" if item.part else resource


def _advice_to_delete_unusable(user_id: str, ordered_ids: set[str], state: KeystoneState) -> str:
    if known := sorted(id_ for id_ in ordered_ids if state.credentials_by_id.get(id_) is CredentialState.UNUSABLE):
        return f"Follow the fix for the unusable credential {', '.join(known)}, and run the audit again"
    # Keystone's API never returns the ID. It can only delete all of a user's credentials, including working ones.
    query = (
        "SELECT DISTINCT c.id FROM application_credential c JOIN application_credential_role r"
        f" ON r.application_credential_id = c.internal_id WHERE c.user_id = '{quote(user_id, safe='')}'"
        " AND r.role_id NOT IN (SELECT id FROM role);"
    )
    return (
        f"Such a credential no longer works, and only Keystone's database shows its ID. Run `{query}` there. For each"
        f" result, set the shell variable id, and delete the credential ({login.PRIVATE_CA}):"
        f' {delete_credential(state.url, user_id, "")}"${{id:?}}"'
    )
