"""The generations of an application credential. `activities.delivery.overlap` has the rules of their rotation.

A credential that has come out of a backup may have been revoked since, so it is replaced at once. If K-ORC has made it
again from its old secret, it gets no grace period. Clients may still use generations that followed the backup, so
`after-restore` adds children for them, which get a grace period. Without that, the order skips and names them.

Keystone keeps a credential's list of roles when its user loses one, and rejects the credential once that role is
deleted. So a credential is replaced when the order of one of its roles is gone, which proves that the role is revoked.
A role that is only missing in Keystone causes no rotation, because the credential regains it with the next grant.

A new role must not wait for a grace period, so it replaces the credential at once. The status has room for only one
previous credential, so the one before it keeps the end of its own grace period in an annotation.

A credential that names roles is replaced when its user loses any role, because only Keystone can decide whether the
others imply them. That must not end a running grace period. The successor is then only a **trial**: its refusal is
reported, and otherwise it is deleted without a delivery. The rotation follows the grace period.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from enum import Enum
from typing import Any, Self

from activities.api.children.manifests import read_requested_generation, read_revoked_generation
from activities.api.children.model import Child
from activities.api.children.naming import keystone_name_key
from activities.api.kubernetes.kinds import KORC_APPLICATION_CREDENTIAL, SECRET
from activities.api.orders.rotation import CredentialStatus, whole_seconds
from activities.api.orders.verdict import Verdict
from activities.api.steps.decision import Observed, Write, annotate, fingerprint, reference_to
from activities.api.text.times import earliest_future_time, parse_rfc3339, rfc3339
from activities.delivery.overlap import CREDENTIAL, RESTORED, VALUE, OverlappingRotation, RotationTerms
from activities.keystone import korc
from activities.keystone.children.lifecycle import managed_manifest
from activities.keystone.deletion.choice_of_login import LOGIN
from activities.keystone.deletion.revocation import revocations
from activities.keystone.logins.clouds import CREDENTIAL_ID
from activities.keystone.logins.restriction import RESTRICTION, Restriction, RestrictionImports, referenced_imports
from activities.keystone.lookups import findings

SCOPE = "c5c3.io/credential-scope"
"""Annotation of a credential: the digest of `CredentialTerms.scope` at its creation."""

ROLES = "c5c3.io/credential-roles"
"""Annotation of a credential: `CredentialTerms.roles` at its creation, or when an upgraded order first saw it."""

SUFFICIENT_ROLES = "c5c3.io/sufficient-roles"
"""Annotation of the live credential: `CredentialTerms.roles` at the last trial that Keystone has accepted."""

LEFTOVERS = "c5c3.io/leftovers"
"""Annotation of a generation's Secret, which warns that Keystone may have credentials that no child manages.

Its value lists the names of those that are known, and may be empty.
"""

GRACE_ENDS = "c5c3.io/grace-ends"
"""Annotation of a credential: the end of its grace period, if another one may begin before then."""

MOST_VALID = 5
"""At this number of valid credentials, a new role waits until the oldest one is deleted."""

CHECKED = "checked"
"""Value of `RESTORED` if `after-restore` has looked in Keystone for generations that followed the backup."""
NEWER = "newer"
"""Value of `RESTORED` on the child of such a generation, which has no Secret."""

_UID = re.compile("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$")


class GenerationOrigin(Enum):
    """Whether a generation's child has come out of a backup, and what K-ORC has made of it then.

    With drift detection, K-ORC also makes a deleted credential again without a restore. That is `RECREATED` too.

    ============  ==================================================  ==========================================
    origin        K-ORC                                               the generation
    ============  ==================================================  ==========================================
    THIS_ORDER    has made it for this order                          is rotated as usual
    UNCHECKED     has not looked for it in Keystone yet               stays, and its successor waits for K-ORC
    RESTORED      has found it in Keystone, or has stopped looking    is replaced at once, with a grace period
    RECREATED     has missed it, and made it again with a new id      is replaced and deleted at once
    ============  ==================================================  ==========================================
    """

    THIS_ORDER = "it has not come out of a backup"
    UNCHECKED = "clients may be using it"
    RESTORED = "it may have been revoked since the backup"
    RECREATED = "it had been revoked, and its old secret works again"


@dataclass(frozen=True, kw_only=True)
class CredentialTerms(RotationTerms):
    """Describes the application credentials that an order is to have.

    title             names the order in a credential's description in Keystone
    order_id          the order's workflow id, for suggested commands
    user_order_id     the workflow id of the order that has created the user
    holder            names user and project in messages
    user_ref          the name of the K-ORC User
    scope             the user's id, the project's id, and any role names. A change replaces the credential at once
    roles             the ids of the user's roles on the project. `Generations` reacts when they change
    role_names        their names, by id
    missing_roles     the ids of ordered roles that Keystone is known to have lost, each with a digest of that finding
    awaited_roles     the names of ordered roles that are being granted, as `keystone_name_key` returns them
    role_is_pending   another role is about to be granted or revoked, and a rotation for changed roles waits for that
    creation_blocker  the False condition while no new credential may be made
    restriction       the ordered roles and access rules. None for a kind without these fields
    """

    title: str
    order_id: str
    user_order_id: str
    holder: str
    user_ref: str
    scope: tuple[str, ...]
    roles: frozenset[str] = frozenset()
    role_names: Mapping[str, str] = field(default_factory=dict)
    missing_roles: Mapping[str, str] = field(default_factory=dict)
    awaited_roles: frozenset[str] = frozenset()
    role_is_pending: bool = False
    creation_blocker: Verdict | None = None
    restriction: Restriction | None = None

    @property
    def names_roles(self) -> bool:
        return self.restriction is not None and bool(self.restriction.roles)

    @property
    def scope_digest(self) -> str:
        return scope_digest(self.scope)

    @property
    def role_list(self) -> str:
        return ",".join(sorted(self.roles))

    def secret(self, generation: int, leftovers: str | None = None) -> dict[str, Any]:
        """Builds the manifest of a generation's Secret, without its data. `leftovers` is the value of `LEFTOVERS`."""
        annotations = None if leftovers is None else {LEFTOVERS: leftovers}
        return self.children.child(SECRET, f"{VALUE}{generation}", annotations)

    def credential(self, generation: int, imports: RestrictionImports, observed: Observed) -> dict[str, Any]:
        """Builds the manifest of a generation's K-ORC ApplicationCredential."""
        secret = observed.get(self.secret(generation))
        secret_uid = secret.metadata.uid[-12:] if secret else ""
        resource: dict[str, Any] = {
            # Include the UIDs of the Secret and the order, so that K-ORC never adopts a credential with a different
            # secret.
            "description": f"{self.title} generation {generation} {secret_uid} {observed.uid}",
            "userRef": self.user_ref,
            "unrestricted": False,
            "secretRef": self.children.name(f"{VALUE}{generation}"),
        }
        if next_rotation := self.schedule.after(whole_seconds(observed.now)):
            resource["expiresAt"] = rfc3339(next_rotation + self.schedule.grace_period)
        annotations = {SCOPE: self.scope_digest}
        if self.roles:
            annotations[ROLES] = self.role_list
        if self.restriction is not None:
            resource |= self.restriction.resource(imports, observed)
            annotations |= self.restriction.annotations
        body = managed_manifest(
            self.children, KORC_APPLICATION_CREDENTIAL, f"{CREDENTIAL}{generation}", resource, annotations
        )
        # Keystone lets users create application credentials only for themselves, so K-ORC authenticates as the user.
        body["spec"]["cloudCredentialsRef"]["secretName"] = self.children.name(LOGIN)
        return body


@dataclass(frozen=True)
class Generations(OverlappingRotation):
    """Applies the rules of `OverlappingRotation` to application credentials, whose state it reads from K-ORC."""

    kind = KORC_APPLICATION_CREDENTIAL
    id_key = CREDENTIAL_ID
    value_key = "value"

    terms: CredentialTerms

    def id_of(self, generation: int) -> str:
        return self.credentials[generation].status.id

    def imports(self, generation: int) -> RestrictionImports:
        """Builds the imports that the new `generation` needs for its roles and access rules."""
        if self.terms.restriction is None:
            return RestrictionImports({}, {})
        return self.terms.restriction.imports(
            self.terms.children, generation, self.credentials.get(self.live), self.observed
        )

    def manifest(self, generation: int) -> dict[str, Any]:
        return self.terms.credential(generation, self.imports(generation), self.observed)

    def expiry_of(self, generation: int) -> datetime | None:
        return korc.credential_expiry(self.credentials[generation])

    def with_live_generation(self, generation: int, at: datetime) -> Self:
        # Save the outgoing credential's expiry in the status, because an expired credential is deleted before its
        # replacement is delivered.
        outgoing = self.status.delivered_expires_at or self.status.expires_at
        if self.live and self._live_may_be_rejected:
            outgoing = min(outgoing or at, at)
        switched = super().with_live_generation(generation, at)._with(delivered_expires_at=outgoing)
        newest = max(self._newer_than_backup, default=0)
        # Clients last received the newest generation that followed the backup, so that is the previous one.
        return switched._with_previous_generation(newest, at) if self.live < newest < generation else switched

    @property
    def _newer_than_backup(self) -> list[int]:
        """The generations that `after-restore` has found in Keystone, and that may still be used."""
        return [
            generation
            for generation, child in self.credentials.items()
            if is_newer_than_backup(child)
            and child.status.id
            and generation > self.revoked
            and not self.end_reason(generation)
        ]

    def awaits_confirmation(self, generation: int) -> bool:
        name = self.terms.children.name(f"{CREDENTIAL}{generation}")
        return any(revoking.name == name for revoking in revocations(self.terms.children.marks, self.observed))

    def status_to_report(self) -> CredentialStatus:
        status = super().status_to_report()
        first_end = min(self.older_in_grace.values(), default=None)
        next_rotation = status.next_rotation
        if self.in_grace and self.live and self.has_outdated_roles:
            waits_until = (first_end if self.new_roles else None) or status.previous_delete_at
            next_rotation = min(filter(None, (next_rotation, waits_until)))
        changes = {"delivered_expires_at": self._expiry_of_older_delivery, "older_delete_at": first_end}
        return status.model_copy(update={**changes, "next_rotation": next_rotation})

    @property
    def older_in_grace(self) -> dict[int, datetime]:
        """Maps each generation before the previous one whose grace period is still running to the end of that."""
        latest = self.status.previous_delete_at
        ends = {
            generation: min(end, latest)
            for generation, child in self.credentials.items()
            if latest
            and self.revoked < generation < self.previous
            and (end := parse_rfc3339(child.metadata.annotations.get(GRACE_ENDS, "")))
            and self.deserves_grace(generation)
            and not (self.end_reason(generation) or self._is_from_backup(generation))
        }
        return {generation: end for generation, end in ends.items() if end > self.observed.now}

    @property
    def new_roles(self) -> frozenset[str]:
        """Returns the ids of the roles that the live credential should have, and lacks."""
        return frozenset() if self.terms.names_roles else self.terms.roles - self.live_roles

    @property
    def has_room(self) -> bool:
        """True if one more credential may be valid beside the live one, the previous one and those before it."""
        return 2 + len(self.older_in_grace) < MOST_VALID

    @property
    def _must_be_replaced_now(self) -> bool:
        gains_role = bool(self.new_roles) and not self.terms.role_is_pending and self.in_grace and self.has_room
        return gains_role or super()._must_be_replaced_now

    def record_grace_period(self) -> tuple[Write, ...]:
        """Returns the write after which the previous credential keeps its grace period during a switch of roles."""
        end = self.status.previous_delete_at
        child = self.credentials.get(self.previous)
        if not (end and child and self.in_grace and self.has_room and self.live in self.credentials):
            return ()
        if child.deleting or GRACE_ENDS in child.metadata.annotations or not (self.new_roles or self._has_other_scope):
            return ()
        return (annotate(reference_to(child), GRACE_ENDS, rfc3339(end)),)

    @property
    def next_date(self) -> datetime | None:
        return earliest_future_time(self.observed.now, super().next_date, *self.older_in_grace.values())

    @property
    def _expiry_of_older_delivery(self) -> datetime | None:
        """Returns the expiry of the credential in the delivered Secret, or None if that is the live one."""
        for generation in self.credentials:
            if self.is_delivered(generation):
                return None if generation == self.live else self._usable_until(generation)
        return self.status.delivered_expires_at

    def _usable_until(self, generation: int) -> datetime | None:
        """Returns until when clients can use this older generation. A leaked or invalid one is of no further use."""
        ends = [self.expiry_of(generation), self.status.delivered_expires_at]
        if generation <= self.revoked or self.end_reason(generation):
            ends.append(self.observed.now)
        return min(filter(None, ends), default=None)

    @property
    def _live_may_be_rejected(self) -> bool:
        """True if Keystone probably rejects the live credential, as after the loss of one of its roles."""
        if self.end_reason(self.live) or self.is_missing(self.live) or self.live <= self.revoked:
            return True
        return bool(self.live_roles - self.terms.roles) or self._has_other_scope

    def has_failed(self, generation: int) -> bool:
        return has_failed_permanently(self.credentials[generation])

    def end_reason(self, generation: int) -> str:
        if self._is_gone(generation):
            return "no longer exists in Keystone"
        if self.origin(generation) is GenerationOrigin.RECREATED:
            return "was deleted from Keystone, and K-ORC has recreated it with its old secret"
        return super().end_reason(generation)

    def is_missing(self, generation: int) -> bool:
        """True if a drift check has not found the credential in Keystone, so that it no longer works."""
        return generation in self.credentials and findings.is_missing(self.credentials[generation])

    @property
    def defect(self) -> str:
        if self._certain_defect:
            return self._certain_defect
        if self._has_lost_role and not self._has_passed_trial:
            return "is still in the Secret, but may have lost a role, because one was removed from the user"
        return ""

    @property
    def successor_is_trial(self) -> bool:
        """True if a successor may only test the named roles, because a switch would end the running grace period."""
        if not (self.terms.names_roles and self.live and self.in_grace):
            return False
        if self.delivered == self.previous:
            # Clients still have the previous credential, so switching is safe: `with_live_generation` keeps its grace
            # period running.
            return False
        return not self._certain_defect and self.highest_restored <= self.live

    @property
    def _has_lost_role(self) -> bool:
        return self.terms.names_roles and bool(self.live_roles - self.terms.roles)

    @property
    def has_outdated_roles(self) -> bool:
        """True if the live credential should have all of the user's roles, and one was ordered or removed since."""
        if self.terms.names_roles:
            return False
        removed = self.live_roles.difference(self.terms.roles, self.terms.missing_roles)
        return bool(self.new_roles or removed - self._returning_roles)

    @property
    def _returning_roles(self) -> set[str]:
        """Returns the ids of the live credential's roles that are being granted again, as after an order's rename."""
        child = self.credentials.get(self.live)
        listed = child.status.resource.get("roles", ()) if child else ()
        return {role["id"] for role in listed if keystone_name_key(role.get("name", "")) in self.terms.awaited_roles}

    @property
    def _has_passed_trial(self) -> bool:
        return self._still_has_roles(self.live, SUFFICIENT_ROLES)

    def _still_has_roles(self, generation: int, annotation: str) -> bool:
        """True if the generation has this annotation, and the user has all roles in it."""
        recorded = self.credentials[generation].metadata.annotations.get(annotation)
        return recorded is not None and self.terms.roles.issuperset(recorded.split(","))

    @property
    def _certain_defect(self) -> str:
        if ended := self.end_reason(self.live):
            return ended
        if self._is_from_backup(self.live):
            return "was restored from a backup, and may have been revoked since"
        if self._has_other_restriction(self.live):
            return "is still in the Secret, but does not have the roles and access rules that the order now specifies"
        if not self.terms.names_roles and self.terms.roles and self.terms.roles.isdisjoint(self.live_roles):
            return "has none of the roles that are currently assigned"
        if self._has_other_scope:
            return "was created for a different user, project or set of roles"
        if self.is_missing(self.live) and self.is_due:
            # Without a due rotation, only report the finding, because an administrator may have deleted the credential.
            return "no longer works"
        return ""

    @property
    def _has_other_scope(self) -> bool:
        scope = self.credentials[self.live].metadata.annotations.get(SCOPE)
        # A missing annotation is not a mismatch, because CobaltCore does not record the scope.
        return scope is not None and scope != self.terms.scope_digest

    @property
    def highest_restored(self) -> int:
        """Returns the highest generation that a restore has used up, or 0. A new generation needs a higher number.

        A generation is used up if its child comes from a backup, or if Keystone already has a credential of its name.
        """
        numbers = [
            generation
            for generation in self.credentials
            if self._is_name_taken(generation) or self._is_from_backup(generation)
        ]
        return max(numbers, default=0)

    @property
    def declared(self) -> int:
        """Returns the generation in the spec, or a higher one that `rotate` has recorded on the login's Secret."""
        return max(
            self.terms.spec_generation,
            read_requested_generation(self.terms.children.find_owned(SECRET, LOGIN, self.observed)),
        )

    @property
    def revoked(self) -> int:
        return read_revoked_generation(self.terms.children.find_owned(SECRET, LOGIN, self.observed))

    @property
    def is_due(self) -> bool:
        """True if a rotation is due, by the rules of the base class or because the user's roles have changed."""
        if self.has_outdated_roles and not self.terms.role_is_pending:
            return True
        return self._has_lost_role or super().is_due

    @property
    def desired(self) -> int:
        if self.successor_is_trial and not self.defect:
            # The live credential's roles need no further test, so create no new generation during the grace period.
            return self.live
        if self.live:
            return super().desired
        # The status has no live generation. Use the `LEFTOVERS` annotations to avoid generation numbers that were
        # already skipped.
        secrets = self.terms.children.generations(SECRET, VALUE, self.observed)
        after_skipping = [generation for generation in secrets if self.leftovers_of(generation) is not None]
        return max([super().desired, *after_skipping])

    @property
    def desired_since(self) -> datetime | None:
        """Returns the time at which the running rotation began, or None if there is none."""
        desired_generation = self.desired
        if desired_generation == self.live:
            return None
        # A rotation starts by creating this Secret, so its creation time is the start time.
        secret = self.observed.get(self.terms.secret(desired_generation))
        return secret.metadata.creation_timestamp if secret else None

    def kept(self, desired_generation: int) -> set[int]:
        kept = super().kept(desired_generation) - set(self.with_origin(GenerationOrigin.RECREATED))
        kept.update(self.older_in_grace)
        if desired_generation > self.live:
            # Clients may be using a restored credential, so it stays until K-ORC has looked for it in Keystone.
            kept.update(self.with_origin(GenerationOrigin.UNCHECKED))
            # Keep children that failed with a name conflict until a higher generation is live. Otherwise, their numbers
            # would be tried again.
            kept.update(
                generation
                for generation in self.credentials
                if generation > self.live and self._is_name_taken(generation)
            )
            kept.update(self._newer_than_backup)
        if self.in_grace and self.previous in self._newer_than_backup:
            # Clients may have any credential that has survived the restore, so all share this grace period.
            restored = (each for each in self.with_origin(GenerationOrigin.RESTORED) if each > self.revoked)
            kept.update(each for each in restored if self.id_of(each) and not self.end_reason(each))
        return kept

    def is_unusable(self, generation: int) -> bool:
        """True if the credential was deleted in Keystone, lacks its Secret or an import, or is expired or outdated."""
        if generation not in self.credentials:
            return False
        if (
            korc.is_deleted_in_keystone(self.credentials[generation])
            or self._has_other_restriction(generation)
            or self._lacks_import(generation)
        ):
            return True
        is_accepted_trial = generation > self.live and self.successor_is_trial and bool(self.id_of(generation))
        if is_accepted_trial and not self._still_has_roles(generation, ROLES):
            # The trial credential is outdated, because the user has lost another role since it was created.
            return True
        return super().is_unusable(generation)

    def deserves_grace(self, generation: int) -> bool:
        if not super().deserves_grace(generation) or self.is_missing(generation):
            return False
        return self.origin(generation) is not GenerationOrigin.RECREATED

    @property
    def leftovers(self) -> str | None:
        """Lists the credentials in Keystone that no child manages, for the annotation `LEFTOVERS`.

        It returns None if there is no sign of any, and an empty text after a restore that may have left unknown ones.
        """
        numbers = [generation for generation in self.credentials if self._is_name_taken(generation)]
        # If the live credential's K-ORC object is gone, the credential may remain in Keystone, unless a revoke request
        # has revoked it.
        if self.live not in self.credentials and self.live > self.revoked:
            numbers.append(self.live)
        marks = {self.credentials[each].metadata.annotations.get(RESTORED) for each in self._from_backup}
        if not numbers and marks <= {CHECKED, NEWER}:
            return None
        return ", ".join(self.terms.children.name(f"{CREDENTIAL}{generation}") for generation in sorted(numbers))

    @property
    def _from_backup(self) -> list[int]:
        return [generation for generation in self.credentials if self._is_from_backup(generation)]

    def leftovers_of(self, generation: int) -> str | None:
        """Returns the annotation `LEFTOVERS` of this generation's Secret, or None if it has none."""
        secret = self.terms.children.find_owned(SECRET, f"{VALUE}{generation}", self.observed)
        return secret.metadata.annotations.get(LEFTOVERS) if secret else None

    def with_origin(self, origin: GenerationOrigin) -> list[int]:
        return [generation for generation in self.credentials if self.origin(generation) is origin]

    def origin(self, generation: int) -> GenerationOrigin:
        if not self._is_from_backup(generation):
            return GenerationOrigin.RECREATED if self._has_new_id(generation) else GenerationOrigin.THIS_ORDER
        if id_ := self.id_of(generation):
            # A known ID means that K-ORC found the original credential. Any other ID means that it created a new one.
            was_delivered = id_ in (self.status.id, self.status.previous_id) or self.is_delivered(generation)
            is_original = was_delivered or is_newer_than_backup(self.credentials[generation])
            return GenerationOrigin.RESTORED if is_original else GenerationOrigin.RECREATED

        child = self.credentials[generation]
        korc_has_looked = korc.is_idle(child) or bool(korc.http_status(korc.latest_message(child)))
        if self._lacks_import(generation) and _awaits_only_imports(child):
            korc_has_looked = True
        may_work = self.has_secret(generation) and not self._is_gone(generation) and not self.has_expired(generation)
        return GenerationOrigin.UNCHECKED if may_work and not korc_has_looked else GenerationOrigin.RESTORED

    def _has_new_id(self, generation: int) -> bool:
        """True if the live or the previous generation has another id than the one that was delivered."""
        delivered_id = {self.previous: self.status.previous_id, self.live: self.status.id}.get(generation)
        if generation not in self.credentials or not delivered_id:
            return False
        return self.id_of(generation) not in ("", delivered_id)

    def _is_from_backup(self, generation: int) -> bool:
        """True if the child is marked as restored, or was made for an order with another uid."""
        child = self.credentials.get(generation)
        if child is None:
            return False
        if RESTORED in child.metadata.annotations:
            return True
        made_for = _UID.search(korc.declared_resource(child).get("description", ""))
        # A description without a UID comes from CobaltCore, and does not indicate a restore.
        return made_for is not None and made_for[0] != self.observed.uid

    def _has_other_restriction(self, generation: int) -> bool:
        ordered = self.terms.restriction.text if self.terms.restriction else ""
        return self.credentials[generation].metadata.annotations.get(RESTRICTION, "") != ordered

    def _lacks_import(self, generation: int) -> bool:
        """True if K-ORC has not made the credential, and cannot, because one of its imports is gone or has failed."""
        credential = self.credentials[generation]
        if credential.status.id:
            return False
        children = self.terms.children
        for kind, name in referenced_imports(credential):
            child = children.find_owned(kind, name.removeprefix(children.marks.prefix), self.observed)
            if child is None or child.deleting or korc.terminal_error(child) or korc.import_found_nothing(child):
                return True
        return False

    def _is_gone(self, generation: int) -> bool:
        child = self.credentials.get(generation)
        return child is None or child.deleting or korc.is_deleted_in_keystone(child) or has_failed_permanently(child)

    def _is_name_taken(self, generation: int) -> bool:
        """True if Keystone has refused the generation because an earlier credential of this order has its name."""
        is_new_order = not self.live and self.leftovers_of(generation) is None
        if is_new_order:
            # A new order has no earlier credentials, so a conflict involves someone else's credential and must be
            # reported.
            return False
        return korc.has_name_conflict(self.credentials[generation])

    @property
    def live_roles(self) -> frozenset[str]:
        """Returns the ids of the roles that the live credential was made with."""
        child = self.credentials.get(self.live)
        if child is None or ROLES not in child.metadata.annotations:
            # Credentials from earlier releases do not record their roles. Assume the current ones, as
            # `legacy.record_roles` does.
            return self.terms.roles
        return frozenset(child.metadata.annotations[ROLES].split(","))


def is_newer_than_backup(credential: Child) -> bool:
    return credential.metadata.annotations.get(RESTORED) == NEWER


def scope_digest(scope: tuple[str, ...]) -> str:
    """Returns the value of the annotation `SCOPE`."""
    return fingerprint("\0".join(scope).encode())[:16]


def _awaits_only_imports(credential: Child) -> bool:
    """True if K-ORC has searched Keystone for the credential in vain, and now waits for an import to create it."""
    message = korc.latest_message(credential)
    return " User/" not in message and (" Role/" in message or " Service/" in message)


def has_failed_permanently(credential: Child) -> bool:
    """True if Keystone has refused the credential for good, so that only a higher generation can work."""
    return not korc.may_recover(credential) and not korc.is_deleted_in_keystone(credential)
