"""Reports application credentials that remain in Keystone after their revocation, because they list a deleted role.

Keystone answers 404 to every read of such a credential. K-ORC takes that for a finished deletion, and so does the
lookup that confirms it. The credential no longer works, but it breaks the list of its user's credentials.

So a credential is looked up by name before it is deleted, and its id is recorded if that finds nothing. Each new
generation is then looked up in the user's whole list. If that works, none remains, and the ids are dropped.
"""

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.children.removal import RemovalDecision
from activities.api.kubernetes.kinds import KORC_APPLICATION_CREDENTIAL, SECRET
from activities.api.steps.decision import Observed, Write, WriteOperation, patch, reference_to, write
from activities.keystone import korc
from activities.keystone.children import adoption
from activities.keystone.deletion.choice_of_login import LOGIN
from activities.keystone.logins.generations import ROLES, CredentialTerms, Generations
from activities.keystone.lookups import existence
from activities.keystone.messages import delete_credential

UNREADABLE = "c5c3.io/unreadable-credentials"
"""Annotation of the Secret that K-ORC authenticates with: `_Record.checked` and then the ids, separated by spaces."""

_BY_NAME = f"-readable{existence.PROBE}"
_IN_LIST = f"-listed{existence.PROBE}"
_REMARK = "An unusable application credential may remain in Keystone"
_REMARK_IN_MESSAGE = re.compile(f"{_REMARK}.*?`\\.")


class _Record(NamedTuple):
    """The ids that K-ORC could not read, and the generation that was last missed in the user's list, or 0."""

    ids: Sequence[str] = ()
    checked: int = 0


def keeps_probe(generations: Generations, generation: int, suffix: str) -> bool:
    """True for a probe of this module whose result is still needed."""
    if suffix.endswith(_BY_NAME):
        return _needs_lookup_by_name(generations, generation)
    return suffix.endswith(_IN_LIST) and generation == generations.live and _needs_lookup_in_list(generations)


def with_lookups(generations: Generations, removal: RemovalDecision) -> RemovalDecision:
    """Delays the deletions that need a lookup, and keeps the removal unfinished until the user's list is checked."""
    by_name = {
        child.metadata.name: child
        for generation, child in generations.credentials.items()
        if _needs_lookup_by_name(generations, generation)
    }
    writes: list[Write] = []
    for planned in removal.writes:
        is_deletion = planned.operation is WriteOperation.DELETE and planned.kind == KORC_APPLICATION_CREDENTIAL
        if is_deletion and planned.name in by_name:
            writes += _look_up_by_name(generations, by_name[planned.name], planned)
        else:
            writes.append(planned)
    if removal.remaining or not _needs_lookup_in_list(generations):
        return replace(removal, writes=tuple(writes))
    remaining = ("K-ORC to list the user's credentials",)
    return replace(removal, writes=(*writes, *_look_up_in_list(generations)), remaining=remaining, linger=True)


def _needs_lookup_by_name(generations: Generations, generation: int) -> bool:
    """True if `rotate --now` reports the credential's revocation, or if one of its roles may have been deleted."""
    child = generations.credentials.get(generation)
    if child is None or child.deleting or not child.status.id or generation >= generations.desired:
        return False
    recorded_roles = set(child.metadata.annotations.get(ROLES, "").split(",")) - {""}
    has_lost_role = bool(recorded_roles - generations.terms.roles)
    return generation <= generations.revoked or has_lost_role or generations.is_missing(generation)


def _needs_lookup_in_list(generations: Generations) -> bool:
    record = _read_record(generations.terms.children, generations.observed)
    is_settled = generations.live in generations.credentials and generations.desired == generations.live
    return bool(record.ids) and record.checked != generations.live and is_settled


def _look_up_by_name(generations: Generations, credential: Child, deletion: Write) -> tuple[Write, ...]:
    """Returns the lookup's next writes, the record of its result, or finally `deletion`."""
    result = _look_up(generations, credential, _BY_NAME, name=adoption.name_of(credential))
    if isinstance(result, tuple):
        return result
    record = _read_record(generations.terms.children, generations.observed)
    if result is not korc.ImportResult.ABSENT or credential.status.id in record.ids:
        return (deletion,)
    return _store_record(generations, _Record([*record.ids, credential.status.id])) or (deletion,)


def _look_up_in_list(generations: Generations) -> tuple[Write, ...]:
    """Returns the lookup's next writes, or the record of its result."""
    live = generations.credentials[generations.live]
    # Search by description, because K-ORC then requests the whole list and filters it itself.
    result = _look_up(generations, live, _IN_LIST, description=korc.declared_resource(live).get("description", ""))
    if isinstance(result, tuple):
        return result
    if result is korc.ImportResult.RESOLVED:
        return _store_record(generations, _Record())
    ids = _read_record(generations.terms.children, generations.observed).ids
    log = f"unusable application credentials may remain in Keystone: {', '.join(ids)}"
    return _store_record(generations, _Record(ids, generations.live), log)


def _look_up(
    generations: Generations, credential: Child, suffix: str, **search: str
) -> tuple[Write, ...] | korc.ImportResult:
    """Returns the writes of an unfinished lookup, or its result. That is `PENDING` if K-ORC has failed to answer."""
    children = generations.terms.children
    meta = credential.metadata
    body = existence.temporary_child(credential.kind, meta.name + suffix, meta.namespace, children.marks)
    probe = generations.observed.get(body)
    if probe is None:
        spec = {"filter": {"userRef": korc.declared_resource(credential)["userRef"], **search}}
        return (write(WriteOperation.CREATE, existence.with_import_spec(body, children.plane.cred_ref, spec)),)
    result = korc.read_probe(probe)
    is_given_up = korc.is_retrying(probe) or korc.age(probe, generations.observed.now) > korc.RESPONSE_TIME
    return () if result is korc.ImportResult.PENDING and not is_given_up else result


def _read_record(children: ChildManifests, observed: Observed) -> _Record:
    login = children.find_owned(SECRET, LOGIN, observed)
    words = login.metadata.annotations.get(UNREADABLE, "").split() if login else []
    return _Record(words[1:], int(words[0])) if words and words[0].isdecimal() else _Record()


def _store_record(generations: Generations, record: _Record, log: str = "") -> tuple[Write, ...]:
    login = generations.terms.children.find_owned(SECRET, LOGIN, generations.observed)
    if login is None:
        return ()
    value = " ".join([str(record.checked), *record.ids]) if record.ids else None
    return (patch(reference_to(login), {"metadata": {"annotations": {UNREADABLE: value}}}, log=log),)


def remark(terms: CredentialTerms, observed: Observed) -> str:
    """Returns the warning for the order's condition, or an empty string."""
    plane = terms.children.plane
    keystone = plane.spec.services.keystone.public_endpoint or plane.auth_url_from("")
    ids = _read_record(terms.children, observed).ids
    commands = [f"`{delete_credential(keystone.rstrip('/'), terms.scope[0], id_)}`" for id_ in ids]
    if not commands:
        return ""
    return (
        f"{_REMARK}, because K-ORC cannot delete one that lists a deleted role. The order checks again at its next"
        f" rotation. To delete the credential, ask an administrator to run {' and '.join(commands)}."
    )


def remark_in(message: str) -> str:
    """Returns the `remark` in a condition's message, or an empty string."""
    match = _REMARK_IN_MESSAGE.search(message)
    return match[0] if match else ""
