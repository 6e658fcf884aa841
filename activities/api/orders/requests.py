"""The annotations by which an order's author requests a reconciliation, a new credential or protection."""

from collections.abc import Mapping
from dataclasses import dataclass

# -- requests ----------------------------------------------------------------------------------------------------------
# The annotations by which an order's author requests a reconciliation or a new credential.
#
# A request for a new credential names the live one, with the order's uid. It has an effect only while the status shows
# that credential. So it does nothing when it is repeated, or restored from Git or a backup. A client writes it with the
# resource version at which it read the status. Every later status is then written by a reconciliation that has read it.

RESYNC_REQUESTED = "c5c3.io/resync-requested-at"
"""Annotation of an order. Each new value has the effect of the signal `resync`."""

LAST_RESYNC = "lastHandledResyncAt"
"""The field of the status with the value of `RESYNC_REQUESTED` that the last reported reconciliation has read."""

ROTATE = "c5c3.io/rotate"
"""Annotation of an order: the credential to replace."""

ROTATE_NOW = "c5c3.io/rotate-now"
"""Annotation of an order: the credential to replace, and to end at once together with all older ones."""


@dataclass(frozen=True, kw_only=True)
class LiveCredential:
    """An order's credential, as its status shows it.

    generation              rises with each rotation; 0 before the first credential
    id                      distinguishes two credentials of one generation, for kinds whose generations can start at 1
                            again
    series                  changes whenever the generations start at 1 again, so that they cannot be compared
    revoked_generation      the credentials up to this generation are known to have ended
    waits_for_grace_period  a rotation cannot begin before a running grace period ends
    caveat                  a sentence on the access that remains after a credential is revoked
    revocation_unconfirmed  a server has not confirmed the revocation, and `caveat` names it
    """

    generation: int
    id: str = ""
    series: str = ""
    revoked_generation: int = 0
    waits_for_grace_period: bool = False
    caveat: str = ""
    revocation_unconfirmed: bool = False

    def name(self, uid: str) -> str:
        """Returns the value of `ROTATE` or `ROTATE_NOW` that names this credential, such as `<uid>/3`."""
        return f"{uid}/{self.generation}/{self.id}".removesuffix("/")


# -- protection --------------------------------------------------------------------------------------------------------
# The annotation that protects an order from deletion. `deploy/crds/deletion-protection-policy.yaml` enforces it.

DELETION_PROTECTION = "c5c3.io/deletion-protection"


def is_protected(annotations: Mapping[str, str]) -> bool:
    return annotations.get(DELETION_PROTECTION, "false") != "false"
