"""The generations of an application credential. `workflows.delivery.overlap` has the rules of their rotation.

A credential that has come out of a backup may have been revoked since, so it is replaced at once. If K-ORC has made it
again from its old secret, it gets no grace period. Generations that followed the backup may still be in Keystone, where
clients may use them. Their numbers are skipped, and the order names them.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from workflows.api.child import Child
from workflows.api.kinds import KORC_APPLICATION_CREDENTIAL, SECRET
from workflows.api.rotation import CredentialStatus, whole_seconds
from workflows.children.manifests import requested, revoked
from workflows.delivery.overlap import CREDENTIAL, VALUE, Overlap, Terms
from workflows.keystone import korc
from workflows.keystone.manifests import managed
from workflows.keystone.revocation import LOGIN
from workflows.logins.clouds import CREDENTIAL_ID
from workflows.reconcile.observed import Seen, fingerprint
from workflows.reconcile.times import rfc3339
from workflows.reconcile.verdict import Verdict

SCOPE = "c5c3.io/credential-scope"
"""Annotation of a credential: the digest of `Series.scope` at its creation."""

ROLES = "c5c3.io/credential-roles"
"""Annotation of a credential: `Series.roles` at its creation, or when an upgraded order first saw it."""

LEFTOVERS = "c5c3.io/leftovers"
"""Annotation of a generation's Secret: Keystone may have credentials that no child manages. It lists the known ones."""

_UID = re.compile("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$")


@dataclass(frozen=True, kw_only=True)
class Series(Terms):
    """The application credentials that an order declares.

    title      the order in a credential's description
    holder     user and project in messages
    user_ref   the K-ORC User
    scope      the user's id, the project's id, and any roles; a credential for others is replaced
    roles      the ids of the bound roles; a credential that lacks one is due
    binding    another role is about to be bound
    barred     the refusal while no new credential may be made
    """

    title: str
    holder: str
    user_ref: str
    scope: tuple[str, ...]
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
        return self.children.child(SECRET, f"{VALUE}{number}", None if leftovers is None else {LEFTOVERS: leftovers})

    def credential(self, number: int, seen: Seen) -> dict[str, Any]:
        """The description identifies Secret and order, so K-ORC never adopts a credential with another secret."""
        due, secret = self.schedule.after(whole_seconds(seen.now)), seen.of(self.secret(number))
        secret_uid = secret.metadata.uid[-12:] if secret else ""
        resource = {
            "description": f"{self.title} generation {number} {secret_uid} {seen.uid}",
            "userRef": self.user_ref,
            "unrestricted": False,
            "secretRef": self.children.name(f"{VALUE}{number}"),
            **({"expiresAt": rfc3339(due + self.schedule.grace_period)} if due else {}),
        }
        annotations = {SCOPE: self.scope_digest, **({ROLES: self.role_list} if self.roles else {})}
        body = managed(self.children, KORC_APPLICATION_CREDENTIAL, f"{CREDENTIAL}{number}", resource, annotations)
        body["spec"]["cloudCredentialsRef"]["secretName"] = self.children.name(LOGIN)
        return body


@dataclass(frozen=True)
class Generations(Overlap):
    """The generations of a series, as K-ORC reports them."""

    kind = KORC_APPLICATION_CREDENTIAL
    id_key = CREDENTIAL_ID
    value_key = "value"

    terms: Series

    def id_of(self, number: int) -> str:
        return self.credentials[number].status.id

    def expiry_of(self, number: int) -> datetime | None:
        return korc.credential_expiry(self.credentials[number])

    def failed(self, number: int) -> bool:
        return failed(self.credentials[number])

    def ended(self, number: int) -> str:
        child = self.credentials.get(number)
        if child is None or child.deleting or korc.vanished(child) or failed(child):
            return "is gone from Keystone"
        if self.resurrected(number):
            return "was gone from Keystone before it came out of a backup"
        return super().ended(number)

    @property
    def defect(self) -> str:
        if ended := self.ended(self.live):
            return ended
        if self.restored(self.live):
            return "has come out of a backup, and may have been revoked since"
        if self.terms.roles and self.terms.roles.isdisjoint(self._roles):
            return "has none of the roles that are bound now"
        scope = self.credentials[self.live].metadata.annotations.get(SCOPE)
        return "" if scope in (None, self.terms.scope_digest) else "was made for another user, project or set of roles"

    @property
    def highest_restored(self) -> int:
        return max((number for number in self.credentials if self.taken(number) or self.restored(number)), default=0)

    @property
    def declared(self) -> int:
        return max(self.terms.declared, requested(self.terms.children.own(SECRET, LOGIN, self.seen)))

    @property
    def revoked(self) -> int:
        return revoked(self.terms.children.own(SECRET, LOGIN, self.seen))

    @property
    def due(self) -> bool:
        lacks_role = not self.terms.binding and not self.terms.roles <= self._roles
        return lacks_role or super().due

    @property
    def wanted(self) -> int:
        """Without a live generation, a Secret that records leftovers shows how far the numbers were skipped."""
        wanted = super().wanted
        if self.live:
            return wanted
        secrets = self.terms.children.generations(SECRET, VALUE, self.seen)
        return max([wanted, *(number for number in secrets if self.leftovers_of(number) is not None)])

    @property
    def wanted_since(self) -> datetime | None:
        """When the work on the next generation began. Its Secret is made first."""
        secret = self.seen.of(self.terms.secret(self.wanted)) if self.wanted != self.live else None
        return secret.metadata.creation_timestamp if secret else None

    def kept(self, wanted: int) -> set[int]:
        kept = super().kept(wanted) - {number for number in self.credentials if self.resurrected(number)}
        for number in self.credentials if wanted > self.live else ():
            # A taken number must not be wanted again before a higher one is live.
            if self.undecided(number) or (number > self.live and self.taken(number)):
                kept.add(number)
        return kept

    def is_unusable(self, number: int) -> bool:
        return super().is_unusable(number) or (number in self.credentials and korc.vanished(self.credentials[number]))

    def deserves_grace(self, number: int) -> bool:
        return super().deserves_grace(number) and not self.resurrected(number)

    def reported(self) -> CredentialStatus:
        """K-ORC may have recreated the live credential, with the same secret and another id."""
        status = super().reported()
        if self.live in self.credentials and not self.restored(self.live) and self.id_of(self.live):
            return status.model_copy(update={"id": self.id_of(self.live)})
        return status

    @property
    def leftovers(self) -> str | None:
        """The value of `LEFTOVERS` for the next generation. None if there is no sign of any."""
        numbers = [number for number in self.credentials if self.taken(number)]
        if self.live > self.revoked and self.live not in self.credentials:  # else a lockout has deleted the child
            numbers.append(self.live)
        if not numbers and not any(map(self.restored, self.credentials)):
            return None
        return ", ".join(self.terms.children.name(f"{CREDENTIAL}{number}") for number in sorted(numbers))

    def leftovers_of(self, number: int) -> str | None:
        secret = self.terms.children.own(SECRET, f"{VALUE}{number}", self.seen)
        return secret.metadata.annotations.get(LEFTOVERS) if secret else None

    def taken(self, number: int) -> bool:
        """True if Keystone has the generation's name already. A new order reports that instead of skipping it."""
        has_past = bool(self.live) or self.leftovers_of(number) is not None
        return has_past and korc.conflicts(self.credentials[number])

    def restored(self, number: int) -> bool:
        """True if the child was made for an order with another uid. CobaltCore does not record the uid."""
        child = self.credentials.get(number)
        made_for = _UID.search((child.spec.get("resource") or {}).get("description", "")) if child else None
        return made_for is not None and made_for[0] != self.seen.uid

    def resurrected(self, number: int) -> bool:
        """True if a restored child has an id that was never delivered, because K-ORC has made its credential again."""
        id_ = self.id_of(number) if self.restored(number) else ""
        return bool(id_) and id_ not in (self.status.id, self.status.previous_id) and not self.is_delivered(number)

    def undecided(self, number: int) -> bool:
        """True until K-ORC has looked for the credential of a restored child. Clients may be using it."""
        child = self.credentials[number]
        reported = child.status.id or korc.idle(child) or korc.http_status(korc.words(child))
        return self.restored(number) and self.has_secret(number) and not (reported or self.ended(number))

    @property
    def _roles(self) -> frozenset[str]:
        """The roles that the live credential was made with."""
        child = self.credentials.get(self.live)
        recorded = child.metadata.annotations.get(ROLES) if child else None
        return self.terms.roles if recorded is None else frozenset(recorded.split(","))


def failed(credential: Child) -> bool:
    """True if Keystone has refused the credential, so that only a higher generation helps."""
    return not korc.temporary(credential) and not korc.vanished(credential)
