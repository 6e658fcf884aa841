"""The fake world of a MariaDBDatabase. The test sets the results of its steps.

Shared steps and gates are the product's, as in `tests.support.flows.world`.
"""

from typing import Any, override

from activities.api.kubernetes.kinds import MARIADB_DATABASE
from activities.api.orders.verdict import Outcome, Verdict
from activities.api.steps.payloads import RemovalOutcome, StepInput
from activities.engine.runner import CheckResult, StepRunner
from activities.kinds.mariadbdatabase import reasons
from activities.kinds.mariadbdatabase.kind import KIND, skipped_delivery
from tests.support.flows.world import Dictated, FakeWorld, found, raised

Finding = Verdict | Exception


def there() -> Verdict:
    return Verdict(type=reasons.DATABASE_READY, status=True, reason=reasons.PROVISIONED, message="It is there.")


def delivered() -> Verdict:
    return Verdict(type=reasons.DELIVERY_READY, status=True, reason=reasons.DELIVERED, message="It is delivered.")


def waits(reason: str, type_: str = reasons.DATABASE_READY, requeue_after: float | None = 10.0) -> Verdict:
    return Verdict(type=type_, status=False, reason=reason, message="for something", requeue_after=requeue_after)


class DatabaseWorld(FakeWorld):
    """One order. `database` and `parcel` are the next results of its steps."""

    order_kind = MARIADB_DATABASE
    finalizer = KIND.finalizer
    steps = ("provision_database", "deliver_database", "remove_database")
    gated_by = "DBCredentialsReady"

    def __init__(self, name: str, *, cluster: str = "") -> None:
        self.database: Finding = there()
        self.parcel: Finding = delivered()
        super().__init__(name, cluster=cluster)

    def plane_spec(self, assigned: bool) -> dict[str, Any]:
        return {
            **super().plane_spec(assigned),
            "infrastructure": {"database": {"clusterRef": {"name": "mariadb"}}},
        }

    @property
    def reasons(self) -> tuple[str, ...]:
        return tuple(self.condition(type_).get("reason", "") for type_ in KIND.condition_types)

    def kind(self) -> StepRunner:
        return FakeDatabase(self)


class FakeDatabase(Dictated):
    """Steps that return the results set in the world."""

    _world: DatabaseWorld

    def __init__(self, world: DatabaseWorld) -> None:
        self._world = world

    async def provision_database(self, inputs: StepInput) -> Outcome:
        return Outcome(verdicts=(found(self._world.database),), fields={"roleName": "order.openstack.x"})

    async def deliver_database(self, inputs: StepInput) -> Outcome:
        return Outcome(verdicts=(found(self._world.parcel),), fields={"secretName": "x-credentials"})

    async def remove_database(self, inputs: StepInput) -> RemovalOutcome:
        return found(self._world.remove)

    @override
    async def check(self, inputs: StepInput) -> CheckResult:
        return self.looked(self._both())

    def _both(self) -> Outcome:
        database = raised(self._world.database)
        parcel = raised(self._world.parcel) if database.status else skipped_delivery(database)
        return Outcome(verdicts=(database, parcel))
