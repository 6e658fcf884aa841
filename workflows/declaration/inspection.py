"""A kind's inspection: a question to the external system about resources that their controller does not read again.

It follows the steps as an activity of its own, and may turn their True verdicts False. It runs at a resync, and while a
question is unfinished or a child has a finding. The steps report the latter from the children that they read anyway, so
any other reconciliation costs nothing more.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass

from workflows.api.child import Child


@dataclass(frozen=True, eq=False)
class Inspector:
    """The activity that asks one external system. Several kinds may share it.

    activity     the activity type
    summary      its name in the Temporal UI and in the message of a failure
    is_probe     True for its own children. The steps do not receive them, because they would remove them as undeclared
    has_finding  True for a child on which it has recorded a finding
    """

    activity: str
    summary: str
    _: KW_ONLY
    is_probe: Callable[[Child], bool]
    has_finding: Callable[[Child], bool]


@dataclass(frozen=True)
class Inspection:
    """`condition_of` returns the condition type for a child's findings, given the order's prefix; empty to skip it."""

    inspector: Inspector
    condition_of: Callable[[Child, str], str]
