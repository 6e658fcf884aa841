"""A kind's inspection finds manual changes in the external system, which the children's controller does not notice.

It follows the steps as an activity of its own, and may turn their True verdicts False. It runs at a resync, while an
earlier inspection is unfinished, and while a child has a finding. The steps notice a finding on the children that they
read anyway, so any other reconciliation costs nothing more.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import KW_ONLY, dataclass
from typing import Any

from workflows.api.child import Child
from workflows.api.kinds import Kind
from workflows.reconcile.decision import Write
from workflows.reconcile.payloads import StepInput

Claims = Callable[[StepInput], Mapping[Kind, Write]]


@dataclass(frozen=True, eq=False)
class Inspector:
    """Declares the activity that inspects one external system, such as Keystone. Several kinds may share it.

    activity           the activity type
    summary            its name in the message of a failure
    is_probe           True for a child that the inspection has made. Steps would remove it as undeclared, so it is
                       hidden
    has_finding        True for a child on which it has recorded a finding
    spec_hint          describes values in a spec that the system may reject without giving a cause. Empty if there are
                       none
    inspected_reasons  the reasons of False conditions that are inspected like True ones, because the resources stay in
                       use
    """

    activity: str
    summary: str
    _: KW_ONLY
    is_probe: Callable[[Child], bool]
    has_finding: Callable[[Child], bool]
    spec_hint: Callable[[Mapping[str, Any]], str]
    inspected_reasons: Collection[str]


@dataclass(frozen=True)
class Inspection:
    """A kind's use of an inspector.

    condition_of  returns the condition type that reports a child's findings, given the child and the order's name
                  prefix. It returns "" for a child that is not inspected
    claims        returns the writes that restore the order's lost claims, by the kind of their child
    """

    inspector: Inspector
    condition_of: Callable[[Child, str], str]
    claims: Claims | None = None
