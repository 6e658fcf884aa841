"""The product's step runner, with each activity as an attribute."""

from collections.abc import Callable, Coroutine
from typing import Any, override

from activities.api.orders.verdict import Outcome
from activities.api.steps.payloads import RemovalOutcome, RotationRequest, StepInput
from activities.clients.kube.clusters import Clusters
from activities.clients.openbao.sessions import OpenBao
from activities.engine.context import StepOptions
from activities.engine.runner import CheckResult, StepRunner
from tests.support import read_only
from tests.support.registry import REGISTRY, with_planes

_Step = Callable[[StepInput], Coroutine[Any, Any, Outcome]]
_Removal = Callable[[StepInput], Coroutine[Any, Any, RemovalOutcome]]


class Runner(StepRunner):
    provision_project: _Step
    set_quotas: _Step
    provision_catalog: _Step
    provision_account: _Step
    publish_account: _Step
    provision_database: _Step
    deliver_database: _Step
    remove_project: _Removal
    remove_registration: _Removal
    remove_database: _Removal
    nudge_account: Callable[[RotationRequest], Coroutine[Any, Any, None]]

    def __init__(self, clusters: Clusters, openbao: OpenBao | None = None, planes: str = "", **options: Any) -> None:
        """`planes` is the namespace whose planes are served."""
        registry = with_planes([planes]) if planes else REGISTRY
        super().__init__(clusters, openbao or OpenBao(), registry, StepOptions(**options))
        vars(self).update(self.activities)

    @override
    async def check(self, inputs: StepInput) -> CheckResult:
        with read_only.checking():
            return await super().check(inputs)

    @override
    async def check_removal(self, inputs: StepInput) -> RemovalOutcome:
        with read_only.checking():
            return await super().check_removal(inputs)

    def __getstate__(self) -> dict[str, Any]:
        """Omits the activities, which are closures over this runner, and the threads. A copy has its own."""
        omitted = ("activities", "openstack", *self.activities)
        return {name: value for name, value in vars(self).items() if name not in omitted}

    def __setstate__(self, state: dict[str, Any]) -> None:
        super().__init__(state["clusters"], state["openbao"], state["registry"], state["options"])
        vars(self).update(state | self.activities)
