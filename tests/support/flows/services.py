"""The fake world of a KeystoneService. It tracks the password generation; the test sets the steps' results.

Shared steps and gates are the product's, as in `tests.support.flows.world`.
"""

from typing import Any, override

from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import KEYSTONE_SERVICE
from activities.api.orders.verdict import Outcome, Verdict
from activities.api.steps.payloads import RemovalOutcome, RotationRequest, StepInput
from activities.engine.errors import as_application_errors
from activities.engine.runner import CheckResult, StepRunner
from activities.kinds.keystoneservice import reasons
from activities.kinds.keystoneservice.blocks import undeclared_block_verdict
from activities.kinds.keystoneservice.kind import KIND
from tests.support.flows.world import Dictated, FakeWorld, found

CATALOG = {"serviceType": "image", "serviceName": "images"}
ACCOUNT = {"project": {"name": "service"}}
ACCOUNT_WITH_CREDENTIAL = {**ACCOUNT, "credentialType": "ApplicationCredential"}
Finding = Verdict | Exception


def registered() -> Verdict:
    return Verdict(type=reasons.CATALOG_READY, status=True, reason=reasons.CATALOG_REGISTERED, message="It is there.")


def provisioned(message: str = "It can log in.") -> Verdict:
    return Verdict(type=reasons.ACCOUNT_READY, status=True, reason=reasons.ACCOUNT_PROVISIONED, message=message)


def waits(type_: str, reason: str, message: str = "for K-ORC", requeue_after: float | None = 10.0) -> Verdict:
    return Verdict(type=type_, status=False, reason=reason, message=message, requeue_after=requeue_after)


class ServiceWorld(FakeWorld):
    """One registration. `catalog`, `account`, `credential` and `published` are the next results of its steps."""

    order_kind = KEYSTONE_SERVICE
    finalizer = KIND.finalizer
    steps = (
        "provision_catalog",
        "provision_account",
        "provision_account_credential",
        "publish_account",
        "nudge_account",
        "remove_registration",
        "evict_pods",
    )

    def __init__(self, name: str, *blocks: str) -> None:
        self.blocks = blocks or ("catalog", "account")
        self.catalog: Finding = registered()
        self.account: Finding = provisioned("A user is there.")
        self.credential: Finding = provisioned("A credential is there.")
        self.account_spec: dict[str, Any] = ACCOUNT
        self.published: Finding = provisioned()
        self.nudge: Exception | None = None
        self.generation = 1
        """The password generation that the User refers to, or 0 without a User."""
        self.nudged = False
        self.tasks: list[tuple[str, StepInput]] = []
        super().__init__(name)

    def declared(self) -> dict[str, Any]:
        every = {"catalog": CATALOG, "account": self.account_spec}
        return {block: every[block] for block in self.blocks}

    def declare(self, *blocks: str) -> None:
        """An edit of the spec: a new generation."""
        self.blocks, live = blocks, self.live
        assert live is not None
        meta = {**live["metadata"], "generation": live["metadata"]["generation"] + 1}
        spec = {"controlPlaneRef": live["spec"]["controlPlaneRef"], **self.declared()}
        self.home.put(self.order_kind, {**live, "metadata": meta, "spec": spec})

    def plane_spec(self, assigned: bool) -> dict[str, Any]:
        allowed = [self.ref.namespace] if assigned else []
        return {"korc": {"serviceRegistrations": {"allowedNamespaces": allowed}}}

    @property
    def reasons(self) -> tuple[str, ...]:
        return tuple(self.condition(type_).get("reason", "") for type_ in KIND.condition_types)

    def kind(self) -> StepRunner:
        return FakeService(self)


class FakeService(Dictated):
    """Steps that return the results set in the world."""

    _world: ServiceWorld

    def __init__(self, world: ServiceWorld) -> None:
        self._world = world

    async def provision_catalog(self, inputs: StepInput) -> Outcome:
        self._world.tasks.append(("provision_catalog", inputs))
        if not inputs.order.spec.get("catalog"):
            return Outcome(verdicts=(undeclared_block_verdict("catalog"),), fields={"catalog": None})
        return Outcome(verdicts=(found(self._world.catalog),), fields={"catalog": {"serviceID": "s"}})

    async def provision_account(self, inputs: StepInput) -> Outcome:
        self._world.tasks.append(("provision_account", inputs))
        if not inputs.order.spec.get("account"):
            return Outcome(verdicts=(undeclared_block_verdict("account"),), fields={"account": None})
        verdict = found(self._world.account)
        if self._world.nudged:
            self._world.nudged, self._world.generation = False, self._world.generation + 1
        return Outcome(verdicts=(verdict,), fields=self._fields())

    async def provision_account_credential(self, inputs: StepInput) -> Outcome:
        self._world.tasks.append(("provision_account_credential", inputs))
        return Outcome(verdicts=(found(self._world.credential),))

    async def publish_account(self, inputs: StepInput) -> Outcome:
        self._world.tasks.append(("publish_account", inputs))
        return Outcome(verdicts=(found(self._world.published),))

    async def nudge_account(self, nudge: RotationRequest) -> None:
        if self._world.nudge is not None:
            with as_application_errors():
                raise self._world.nudge
        if not self._world.generation:
            raise ApplicationError("the account has no user yet", type="NoUser", non_retryable=True)
        if nudge.generation == self._world.generation:
            self._world.nudged = True

    async def remove_registration(self, inputs: StepInput) -> RemovalOutcome:
        return found(self._world.remove)

    @override
    async def check(self, inputs: StepInput) -> CheckResult:
        return self.looked(self._both(inputs), due=self._world.nudged)

    def _both(self, inputs: StepInput) -> Outcome:
        world, spec = self._world, inputs.order.spec
        catalog = found(world.catalog) if spec.get("catalog") else undeclared_block_verdict("catalog")
        account = undeclared_block_verdict("account")
        if spec.get("account"):
            account = found(world.account)
            account = found(world.published) if account.status else account
        return Outcome(verdicts=(catalog, account), fields=self._fields())

    def _fields(self) -> dict[str, Any]:
        generation = {"passwordGeneration": self._world.generation} if self._world.generation else {}
        return {"account": {"secretName": "x-credentials", **generation}} if "account" in self._world.blocks else {}
