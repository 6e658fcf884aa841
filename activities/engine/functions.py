"""Binds functions to the declarations that they implement.

    @implements(kind.PROVISION)
    async def provision_project(ctx: StepContext) -> Decision: ...

The declaration's type fixes the function's signature, which the type checker verifies. `activities.engine.runner`
registers each step with Temporal under its declared name, so no step has an `@activity.defn` of its own.
"""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Iterator
from types import ModuleType
from typing import Any, overload

from activities.api.decision import Decision
from activities.api.declaration import Inspector
from activities.api.lockout import Lockout
from activities.api.payloads import InspectionInput, InspectionResult
from activities.api.removal import ControllerPolicy, LockoutProgress, RemovalDecision
from activities.api.steps import AccessCutoff, Compensation, Lookup, Rotation, Stage, Step
from activities.engine.context import StepContext
from activities.engine.projection import Projection

StepFunction = Callable[[StepContext], Awaitable[Decision]]
InspectorFunction = Callable[[StepContext, InspectionInput], Awaitable[InspectionResult]]
StageFunction = Callable[[StepContext], Awaitable[RemovalDecision]]
RotationFunction = Callable[[StepContext, int], Awaitable[None]]
"""Requests the credential that follows this generation."""
CutoffFunction = Callable[[StepContext, Lockout], Awaitable[LockoutProgress]]
LookupFunction = Callable[[StepContext], Awaitable[bool]]
ControllerFunction = Callable[[StepContext, Projection], Awaitable[None]]
"""Reads what a controller's policy needs for a removal, beyond the order's own children."""

_Declaration = Step | Inspector | Stage | Rotation | AccessCutoff | Lookup | ControllerPolicy
_MARK = "_implements"


@overload
def implements(declaration: Step) -> Callable[[StepFunction], StepFunction]: ...
@overload
def implements(declaration: Inspector) -> Callable[[InspectorFunction], InspectorFunction]: ...
@overload
def implements(declaration: Stage | Compensation) -> Callable[[StageFunction], StageFunction]: ...
@overload
def implements(declaration: Rotation) -> Callable[[RotationFunction], RotationFunction]: ...
@overload
def implements(declaration: AccessCutoff) -> Callable[[CutoffFunction], CutoffFunction]: ...
@overload
def implements(declaration: Lookup) -> Callable[[LookupFunction], LookupFunction]: ...
@overload
def implements(declaration: ControllerPolicy) -> Callable[[ControllerFunction], ControllerFunction]: ...
def implements(declaration: _Declaration | Compensation) -> Callable[[Any], Any]:
    """Marks a function as the declaration's. For a compensation, the function implements its last stage."""

    def mark(function: Any) -> Any:
        setattr(function, _MARK, declaration.stages[-1] if isinstance(declaration, Compensation) else declaration)
        return function

    return mark


class StepFunctions:
    """Collects the `@implements` functions of these modules. `functions[declaration]` returns the function."""

    def __init__(self, *modules: ModuleType) -> None:
        self.modules = modules
        self._functions: dict[_Declaration, Any] = {}
        for module in modules:
            for function in filter(inspect.iscoroutinefunction, vars(module).values()):
                declaration = getattr(function, _MARK, None)
                if declaration is None:
                    continue
                first = self._functions.setdefault(declaration, function)
                # Finding the same function twice is not an error, because it appears in every module that imports it.
                if first is not function:
                    raise ValueError(f"{module.__name__}.{function.__name__} is the second function of its declaration")

    def __iter__(self) -> Iterator[_Declaration]:
        return iter(self._functions)

    def __contains__(self, declaration: _Declaration) -> bool:
        return declaration in self._functions

    @overload
    def __getitem__(self, declaration: Step) -> StepFunction: ...
    @overload
    def __getitem__(self, declaration: Inspector) -> InspectorFunction: ...
    @overload
    def __getitem__(self, declaration: Stage) -> StageFunction: ...
    @overload
    def __getitem__(self, declaration: Rotation) -> RotationFunction: ...
    @overload
    def __getitem__(self, declaration: AccessCutoff) -> CutoffFunction: ...
    @overload
    def __getitem__(self, declaration: Lookup) -> LookupFunction: ...
    @overload
    def __getitem__(self, declaration: ControllerPolicy) -> ControllerFunction: ...
    def __getitem__(self, declaration: _Declaration) -> Any:
        return self._functions[declaration]
