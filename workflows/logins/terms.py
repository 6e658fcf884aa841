"""Describes the application credentials that an order is to have, and builds the manifests of each generation."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from workflows.api.kinds import KORC_APPLICATION_CREDENTIAL, SECRET
from workflows.api.rotation import whole_seconds
from workflows.delivery.overlap import CREDENTIAL, VALUE, RotationTerms
from workflows.keystone.manifests import managed_manifest
from workflows.keystone.teardown.users_login import LOGIN
from workflows.logins.restriction import Restriction, RestrictionImports
from workflows.reconcile.observed import Observed, fingerprint
from workflows.reconcile.times import rfc3339
from workflows.reconcile.verdict import Verdict

SCOPE = "c5c3.io/credential-scope"
"""Annotation of a credential: the digest of `CredentialTerms.scope` at its creation."""

ROLES = "c5c3.io/credential-roles"
"""Annotation of a credential: `CredentialTerms.roles` at its creation, or when an upgraded order first saw it."""

LEFTOVERS = "c5c3.io/leftovers"
"""Annotation of a generation's Secret, which warns that Keystone may have credentials that no child manages.

Its value lists the names of those that are known, and may be empty.
"""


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
    role_is_pending   another role is about to be bound, and a rotation for a new role waits for it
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
    role_is_pending: bool = False
    creation_blocker: Verdict | None = None
    restriction: Restriction | None = None

    @property
    def names_roles(self) -> bool:
        return self.restriction is not None and bool(self.restriction.roles)

    @property
    def scope_digest(self) -> str:
        return fingerprint("\0".join(self.scope).encode())[:16]

    @property
    def role_list(self) -> str:
        return ",".join(sorted(self.roles))

    def secret(self, number: int, leftovers: str | None = None) -> dict[str, Any]:
        """Builds the manifest of a generation's Secret, without its data. `leftovers` is the value of `LEFTOVERS`."""
        annotations = None if leftovers is None else {LEFTOVERS: leftovers}
        return self.children.child(SECRET, f"{VALUE}{number}", annotations)

    def credential(self, number: int, imports: RestrictionImports, seen: Observed) -> dict[str, Any]:
        """Builds the manifest of a generation's K-ORC ApplicationCredential."""
        secret = seen.of(self.secret(number))
        secret_uid = secret.metadata.uid[-12:] if secret else ""
        resource: dict[str, Any] = {
            # Include the UIDs of the Secret and the order, so that K-ORC never adopts a credential with a different
            # secret.
            "description": f"{self.title} generation {number} {secret_uid} {seen.uid}",
            "userRef": self.user_ref,
            "unrestricted": False,
            "secretRef": self.children.name(f"{VALUE}{number}"),
        }
        if next_rotation := self.schedule.after(whole_seconds(seen.now)):
            resource["expiresAt"] = rfc3339(next_rotation + self.schedule.grace_period)
        annotations = {SCOPE: self.scope_digest}
        if self.roles:
            annotations[ROLES] = self.role_list
        if self.restriction is not None:
            resource |= self.restriction.resource(imports, seen)
            annotations |= self.restriction.annotations
        body = managed_manifest(
            self.children, KORC_APPLICATION_CREDENTIAL, f"{CREDENTIAL}{number}", resource, annotations
        )
        # Keystone lets users create application credentials only for themselves, so K-ORC authenticates as the user.
        body["spec"]["cloudCredentialsRef"]["secretName"] = self.children.name(LOGIN)
        return body
