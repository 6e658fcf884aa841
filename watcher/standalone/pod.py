"""Recognizes the Lease that an earlier container of this pod has left, so that a restart need not wait for it.

The holder's identity contains the pod's UID. Unlike an annotation, it disappears when any release takes the Lease. The
UID alone does not prove that the holder has exited, because `kubectl exec` can start a second process in the pod. So a
process uses the UID only if it has bound an abstract socket with that name. All containers of a pod share these names,
and the kernel frees one only when its process exits.
"""

from __future__ import annotations

import os
import socket
import uuid

UID_VARIABLE = "OPERATOR_POD_UID"
"""The chart sets it from the downward API. It is not a setting, because earlier images reject unknown settings."""


def claim_uid() -> str:
    """Returns the pod's UID, and reserves it until this process exits. Empty if it is unknown or already reserved."""
    uid = os.environ.get(UID_VARIABLE, "")
    if not uid:
        return ""
    with socket.socket(socket.AF_UNIX) as claim:
        try:
            claim.bind(f"\0c5c3-orders/{uid}")
        except OSError:
            return ""
        claim.detach()  # the socket stays open
    return uid


def new_identity(uid: str) -> str:
    """Returns a holder identity that no other process has. `uid` is the result of `claim_uid`."""
    of_pod = f"{uid}/" if uid else ""
    return f"run@{socket.gethostname()}#{of_pod}{uuid.uuid4().hex[:8]}"


def have_same_uid(first: str, second: str) -> bool:
    """True if both identities contain the same pod UID. At most one of their processes is then still running."""
    return bool(_uid_in(first)) and _uid_in(first) == _uid_in(second)


def _uid_in(identity: str) -> str:
    return identity.partition("#")[2].rpartition("/")[0]
