"""The generations of an application credential: which one is live, which comes next, and when.

The next generation is made beside the live one. Once it works, the status switches and the old generation stays for a
grace period. A rotation that falls due meanwhile waits, so at most two generations are valid. Everything follows from
the status, the children and the delivered Secret, so a rotation that was cut off continues.

A credential that has come out of a backup may have been revoked since, so it is replaced at once. If K-ORC has made it
again from its old secret, it gets no grace period. Generations that followed the backup may still be in Keystone, where
clients may use them. Their numbers are skipped, and the order names them.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cached_property
from typing import Any, Self

from workflows.api.child import KorcObject
from workflows.api.rotation import CredentialStatus, Schedule, whole_seconds
from workflows.children.manifests import Manifests, requested
from workflows.keystone import korc
from workflows.keystone.child import Body, Seen, fingerprint
from workflows.logins.clouds import CREDENTIAL_ID
from workflows.reconcile.verdict import Verdict

KIND = "ApplicationCredential"
CREDENTIAL = "credential-v"
VALUE = "secret-v"
LOGIN = "mint-cloud"
"""The Secret with the user's password login. Keystone lets only the user create the user's credentials."""

SCOPE = "c5c3.io/credential-scope"
"""Annotation of a credential: the digest of `Series.scope` at its creation."""

ROLES = "c5c3.io/credential-roles"
"""Annotation of a credential: `Series.roles` at its creation, or when an upgraded order first saw it."""

LEFTOVERS = "c5c3.io/leftovers"
"""Annotation of a generation's Secret: Keystone may have credentials that no child manages. It lists the known ones."""

_UID = re.compile("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$")


@dataclass(frozen=True, kw_only=True)
class Series:
    """The application credentials that an order declares.

    title      the order in a credential's description
    holder     user and project in messages
    user_ref   the K-ORC User
    scope      the user's id, the project's id, and any roles; a credential for others is replaced
    delivered  the Secret beside the order
    declared   the lowest generation to hold
    roles      the ids of the bound roles; a credential that lacks one is due
    binding    another role is about to be bound
    barred     the refusal while no new credential may be made
    """

    children: Manifests
    title: str
    holder: str
    user_ref: str
    scope: tuple[str, ...]
    delivered: Body
    schedule: Schedule
    declared: int = 1
    paused: bool = False
    roles: frozenset[str] = frozenset()
    binding: bool = False
    barred: Verdict | None = None

    @property
    def scope_digest(self) -> str:
        return fingerprint("\0".join(self.scope).encode())[:16]

    @property
    def role_list(self) -> str:
        return ",".join(sorted(self.roles))

    def secret(self, number: int, leftovers: str | None = None) -> dict[str, Any]:
        return self.children.child("Secret", f"{VALUE}{number}", None if leftovers is None else {LEFTOVERS: leftovers})

    def credential(self, number: int, seen: Seen) -> dict[str, Any]:
        """The description identifies Secret and order, so K-ORC never adopts a credential with another secret."""
        due, secret = self.schedule.after(whole_seconds(seen.now)), seen.of(self.secret(number))
        secret_uid = secret.metadata.uid[-12:] if secret else ""
        resource = {
            "description": f"{self.title} generation {number} {secret_uid} {seen.uid}",
            "userRef": self.user_ref,
            "unrestricted": False,
            "secretRef": self.children.name(f"{VALUE}{number}"),
            **({"expiresAt": f"{due + self.schedule.grace_period:%Y-%m-%dT%H:%M:%SZ}"} if due else {}),
        }
        annotations = {SCOPE: self.scope_digest, **({ROLES: self.role_list} if self.roles else {})}
        body = self.children.managed(KIND, f"{CREDENTIAL}{number}", resource, annotations)
        body["spec"]["cloudCredentialsRef"]["secretName"] = self.children.name(LOGIN)
        return body


@dataclass(frozen=True)
class Generations:
    """A series with its status and its observed children. Generation 0 means that there is no credential."""

    series: Series
    status: CredentialStatus
    seen: Seen

    @cached_property
    def credentials(self) -> dict[int, KorcObject]:
        return self.series.children.generations(KIND, CREDENTIAL, self.seen)

    @property
    def live(self) -> int:
        return self.status.generation or 0

    @property
    def previous(self) -> int:
        return self.status.previous_generation or 0

    @cached_property
    def delivered(self) -> int:
        """The generation in the delivered Secret, if it still works."""
        matching = (number for number, each in self.credentials.items() if self._is_delivered(each.status.id))
        return next((number for number in matching if not self._ended(number)), 0)

    @property
    def declared(self) -> int:
        return max(self.series.declared, requested(self.series.children.own("Secret", LOGIN, self.seen)))

    @property
    def replace_at(self) -> datetime | None:
        """The schedule's time, but at least one grace period before the expiry, even without a schedule."""
        schedule, expiry = self.series.schedule, self.status.expires_at
        times = (schedule.after(self.status.last_rotation), expiry - schedule.grace_period if expiry else None)
        return min(filter(None, times), default=None)

    @property
    def due(self) -> bool:
        scheduled = self.replace_at is not None and self.replace_at <= self.seen.now
        lacks_role = not self.series.binding and not self.series.roles <= self._roles
        return scheduled or lacks_role or self.declared > self.live or not self.has_secret(self.live)

    @property
    def in_grace(self) -> bool:
        end = self.status.previous_delete_at
        return end is not None and end > self.seen.now

    @property
    def wanted(self) -> int:
        """The generation to work towards."""
        if self.live and self.series.paused:
            return self.live
        spent = max((number for number in self.credentials if self.taken(number) or self.restored(number)), default=0)
        following = max(self.declared, self.live + 1, self.previous + 1, spent + 1)
        begun = max((number for number, each in self.credentials.items() if not each.deleting), default=0)
        if not self.live:
            secrets = self.series.children.generations("Secret", VALUE, self.seen)
            return max(following, begun, *(number for number in secrets if self.leftovers_of(number) is not None))
        if begun > max(self.live, spent) and not (failed(self.credentials[begun]) and self.declared > begun):
            return begun
        # The previous generation stays while it is delivered, so waiting for its end would never deliver another.
        undeliverable = self.delivered == self.previous and not self.has_secret(self.live)
        if self.defect or undeliverable or spent > self.live or (self.due and not self.previous):
            return following
        return self.live

    @property
    def wanted_since(self) -> datetime | None:
        """When the work on the next generation began. Its Secret is made first."""
        secret = self.seen.of(self.series.secret(self.wanted)) if self.wanted != self.live else None
        return secret.metadata.creation_timestamp if secret else None

    @property
    def defect(self) -> str:
        """Why the live generation does not give the declared access; empty if it does."""
        if ended := self._ended(self.live):
            return ended
        if self.restored(self.live):
            return "has come out of a backup, and may have been revoked since"
        if self.series.roles and self.series.roles.isdisjoint(self._roles):
            return "has none of the roles that are bound now"
        scope = self.credentials[self.live].metadata.annotations.get(SCOPE)
        return "" if scope in (None, self.series.scope_digest) else "was made for another user, project or set of roles"

    @property
    def leftovers(self) -> str | None:
        """The value of `LEFTOVERS` for the next generation. None if there is no sign of any."""
        numbers = [number for number in self.credentials if self.taken(number)]
        if self.live and self.live not in self.credentials:
            numbers.append(self.live)
        if not numbers and not any(map(self.restored, self.credentials)):
            return None
        return ", ".join(self.series.children.name(f"{CREDENTIAL}{number}") for number in sorted(numbers))

    def leftovers_of(self, number: int) -> str | None:
        secret = self.series.children.own("Secret", f"{VALUE}{number}", self.seen)
        return secret.metadata.annotations.get(LEFTOVERS) if secret else None

    def taken(self, number: int) -> bool:
        """True if Keystone has the generation's name already. A new order reports that instead of skipping it."""
        has_past = bool(self.live) or self.leftovers_of(number) is not None
        return has_past and korc.conflicts(self.credentials[number])

    def restored(self, number: int) -> bool:
        """True if the child was made for an order with another uid. The reference operator does not record the uid."""
        child = self.credentials.get(number)
        made_for = _UID.search((child.spec.get("resource") or {}).get("description", "")) if child else None
        return made_for is not None and made_for[0] != self.seen.uid

    def resurrected(self, number: int) -> bool:
        """True if a restored child has an id that was never delivered, because K-ORC has made its credential again."""
        id_ = self.credentials[number].status.id if self.restored(number) else ""
        return bool(id_) and id_ not in (self.status.id, self.status.previous_id) and not self._is_delivered(id_)

    def undecided(self, number: int) -> bool:
        """True until K-ORC has looked for the credential of a restored child. Clients may be using it."""
        child = self.credentials[number]
        reported = child.status.id or korc.idle(child) or korc.http_status(korc.words(child))
        return self.restored(number) and self.has_secret(number) and not (reported or self._ended(number))

    def has_secret(self, number: int) -> bool:
        secret = self.series.children.own("Secret", f"{VALUE}{number}", self.seen)
        return secret is not None and bool(secret.data.get("value"))

    def expired(self, number: int) -> bool:
        reported = self.status.expires_at if number == self.live else None
        expiry = reported or korc.credential_expiry(self.credentials[number])
        return expiry is not None and expiry <= self.seen.now

    def spoiled(self, number: int) -> bool:
        """True if a generation that was begun can never be delivered. It is revoked like a stray, and made again."""
        child = self.credentials.get(number)
        if child is None or failed(child):
            return False
        return not self.has_secret(number) or self.expired(number) or korc.vanished(child)

    def recovered(self) -> Self:
        """Restores a lost status from the delivered Secret, and forgets a previous generation that is gone."""
        if self.delivered > max(self.live, self.previous):
            older = max((n for n in self.credentials if n < self.delivered and not self._ended(n)), default=0)
            made = None if self.live else self.credentials[self.delivered].metadata.creation_timestamp
            return self._with(generation=older).switched(self.delivered, made or self.seen.now)
        if self.previous not in self.credentials:
            return self._superseding(0, self.seen.now)
        # A lowered grace period applies to the running one too, so that a leaked credential can be ended.
        latest = self.seen.now + self.series.schedule.grace_period
        return self._with(previous_delete_at=min(self.status.previous_delete_at or latest, latest))

    def switched(self, number: int, at: datetime) -> Self:
        """With this generation as the live one. The old one's grace period begins, unless it was never delivered."""
        undelivered = self.previous and (self.delivered == self.previous or not self.live)
        kept = self if undelivered else self._superseding(self.live, at)
        if not number:
            return kept._with(generation=None, id=None, expires_at=None, last_rotation=None)
        child = self.credentials[number]
        return kept._with(
            generation=number, id=child.status.id, expires_at=korc.credential_expiry(child), last_rotation=at
        )

    def reported(self) -> CredentialStatus:
        """The status to write. K-ORC may have recreated the live credential, with the same secret and another id."""
        child = None if self.restored(self.live) else self.credentials.get(self.live)
        return self._with(
            id=(child.status.id if child else "") or self.status.id,
            next_rotation=self.replace_at if self.series.schedule.interval else None,
        ).status

    def _is_delivered(self, id_: str) -> bool:
        secret = self.seen.of(self.series.delivered)
        return bool(id_) and secret is not None and secret.data.get(CREDENTIAL_ID) == fingerprint(id_.encode())

    @property
    def _roles(self) -> frozenset[str]:
        """The roles that the live credential was made with."""
        child = self.credentials.get(self.live)
        recorded = child.metadata.annotations.get(ROLES) if child else None
        return self.series.roles if recorded is None else frozenset(recorded.split(","))

    def _ended(self, number: int) -> str:
        child = self.credentials.get(number)
        if child is None or child.deleting or korc.vanished(child) or failed(child):
            return "is gone from Keystone"
        if self.resurrected(number):
            return "was gone from Keystone before it came out of a backup"
        return "has expired" if self.expired(number) else ""

    def _superseding(self, number: int, at: datetime) -> Self:
        if number not in self.credentials or self.resurrected(number):
            return self._with(previous_generation=None, previous_id=None, previous_delete_at=None)
        end = at + self.series.schedule.grace_period
        return self._with(
            previous_generation=number, previous_id=self.credentials[number].status.id, previous_delete_at=end
        )

    def _with(self, **fields: object) -> Self:
        return replace(self, status=CredentialStatus.model_validate(dict(self.status) | fields))


def failed(credential: KorcObject) -> bool:
    """True if Keystone has refused the credential, so that only a higher generation helps."""
    return not korc.temporary(credential) and not korc.vanished(credential)
