"""Simulates the life of an application credential, with only the pure decisions."""

from dataclasses import replace
from itertools import count

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import KORC_APPLICATION_CREDENTIAL, KORC_PROJECT, SECRET
from activities.api.orders.rotation import CredentialStatus, Schedule
from activities.api.steps.decision import Body, Decision, ObjectKey, Observed, Write, WriteOperation, fingerprint
from activities.keystone import korc
from activities.keystone.logins.credentials import decide_credentials
from activities.keystone.logins.login import Login
from activities.kinds.keystoneapplicationcredential import decide
from tests.support.decisions.service_orders import Live
from tests.support.decisions.tenants import HOUR, children, inputs, membership
from tests.support.tenants import CREDENTIAL
from tests.support.things import ABSENT, NOW, condition, conflict, stopped

KIND, LOGIN = KORC_APPLICATION_CREDENTIAL, {"clouds.yaml": "login"}


class Story:
    """One order with a clock, K-ORC and a delivery. Each write is checked against the invariants."""

    def __init__(self) -> None:
        self.series = replace(
            decide.credential_terms(inputs(CREDENTIAL), children(CREDENTIAL), membership(), ()), creation_blocker=None
        )
        self.login = Login(
            children=self.series.children,
            order_id=self.series.order_id,
            user_order_id=self.series.user_order_id,
            content=LOGIN,
            user_id="user",
            project_id="project",
            grace_period=self.series.schedule.grace_period,
        )
        self.live, self.status, self.now, self._ids = Live(), CredentialStatus(), NOW, count()
        self.blocked = self.failing = False
        self.delivered = ""
        self.secrets: dict[str, str] = {}
        """The secret that Keystone accepts, by the credential's id."""
        self._pending: dict[str, Body] = {}
        self.schedule(10, 2)
        self.settle()

    @property
    def credentials(self) -> dict[int, Child]:
        return self.series.children.generations(KIND, "credential-v", self._seen)

    @property
    def _seen(self) -> Observed:
        return Observed(children=self.live.children, now=self.now)

    def works(self, child: Child) -> bool:
        expiry = korc.credential_expiry(child)
        return bool(child.status.id) and not child.deleting and (expiry is None or expiry > self.now)

    def wait(self, hours: float) -> None:
        self.now += hours * HOUR

    def schedule(self, interval: int, grace: int) -> None:
        self.series = replace(self.series, schedule=Schedule(interval=interval * HOUR, grace_period=grace * HOUR))

    def raise_by(self, step: int) -> None:
        self.series = replace(self.series, spec_generation=max([self.series.spec_generation, *self.credentials]) + step)

    def lose_status(self) -> None:
        self.status = CredentialStatus()

    def lose_secret(self, number: int) -> None:
        if self._seen.get(self.series.secret(number)):
            self.live.drop(self.series.secret(number))

    def reconcile(self, *, report: bool = True) -> Decision:
        for _ in range(12):
            decision = decide_credentials(self.series, self.status, self.login, decide.REPORTING, self._seen)
            if not decision.writes:
                break
            for write in decision.writes:
                self._write(write)
        assert not decision.writes, "the writes do not end"
        status = CredentialStatus.model_validate(decision.fields)
        if status.id and (secret := self._secret(status.generation or 0)) and not self.blocked:
            assert self.secrets[status.id] == secret, "the delivered secret does not fit its credential"
            self.delivered = status.id
            self.live.put(
                self.series.delivered_secret, data={"application_credential_id": fingerprint(status.id.encode())}
            )
        self.status = status if report else self.status
        return decision

    def respond(self) -> bool:
        """K-ORC's turn. True if it had work."""
        before = self.live.children
        self.live.children = {name: child for name, child in before.items() if not child.deleting}
        for name, body in list(self._pending.items()):
            id_, age = f"id-{next(self._ids)}", NOW - self.now
            if name.endswith("-search-probe"):
                self.live.put(self._pending.pop(name), *ABSENT, age=age)
                continue
            self.secrets[id_] = self._secret(int(name.rpartition("-v")[2])) if body["kind"] == KIND else "none"
            if not self.secrets[id_]:
                continue
            del self._pending[name]
            if body["kind"] == KIND and self.failing:
                self.live.put(body, *stopped(conflict("refused")), age=age)
            else:
                done = (
                    condition(*each, "Success", since=self.now)
                    for each in (("Available", "True"), ("Progressing", "False"))
                )
                self.live.put(body, *done, id_=id_, age=age, resource={"projectID": "project"})
        return before != self.live.children

    def settle(self) -> Decision:
        for _ in range(20):
            before, decision = (self.status, self.delivered), self.reconcile()
            if not self.respond() and before == (self.status, self.delivered):
                return decision
        raise AssertionError(f"the order does not settle: {decision}")

    def _secret(self, number: int) -> str:
        secret = self._seen.get(self.series.secret(number))
        return secret.data["value"] if secret else ""

    def _write(self, write: Write) -> None:
        name = ObjectKey(write.kind, write.namespace, write.name)
        child = self.live.children.get(name)
        if child is None and write.kind == SECRET:
            self.live.put(write.body, data={**LOGIN, "value": f"secret-{next(self._ids)}"})
        elif child is None:
            self.live.put(write.body)
            self._pending[write.name] = write.body
        elif write.operation is WriteOperation.PATCH:
            assert set(write.body["spec"]) == {"cloudCredentialsRef"}
            self.live.children[name] = child.model_copy(update={"spec": child.spec | write.body["spec"]})
        else:
            assert write.operation is WriteOperation.DELETE, "a generation is written once"
            self._delete(write, child)

    def _delete(self, write: Write, child: Child) -> None:
        self._pending.pop(write.name, None)
        self.live.drop(write.body)
        if write.kind != KIND:
            return
        if self.works(child):
            assert child.status.id != self.delivered, "the delivered credential is deleted while it works"
            probe = self.live.children.get(ObjectKey(KORC_PROJECT, "openstack", f"{write.name}-probe"))
            assert probe, "a credential is deleted without a record"
        meta = child.metadata.model_copy(update={"deletion_timestamp": self.now})
        self.live.children[write.key] = child.model_copy(update={"metadata": meta})
