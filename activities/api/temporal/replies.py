"""The results of a workflow's query and updates. It does not import Temporal's SDK, which would slow down the CLI.

`client` imports this module, so it must use relative imports.
"""

from ..kubernetes.meta import Model
from ..orders.verdict import Verdict


class Described(Model):
    """The result of `describe` and `resync_now`: the last verdicts and the current wait.

    left     describes the obstacles to a deletion
    pending  Keystone's answer to a resync is still to come, so the verdicts are from before
    """

    order: str
    phase: str
    verdicts: tuple[Verdict, ...] = ()
    ready: bool = False
    note: str = ""
    left: tuple[str, ...] = ()
    next_look_seconds: float | None = None
    pending: bool = False


def phase_of(*, tearing_down: bool) -> str:
    """Returns the value of `Described.phase`."""
    return "being torn down" if tearing_down else "serving"


class Rotated(Model):
    """The result of `rotate`.

    generation  the current generation of the password or application credential
    delivered   the Secret contains a new credential. If False, the rotation is recorded, and finishes later
    waits_on    what the rotation is waiting for, such as the end of a grace period
    """

    generation: int
    delivered: bool
    waits_on: str = ""
