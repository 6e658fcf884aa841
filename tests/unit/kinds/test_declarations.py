"""The parts of a declaration that no served kind uses: longer chains of steps, and references by shared fields."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.support.example_kind import DELIVER, DELIVERY_READY, KIND, PROVISION
from watcher.index.references import References
from workflows.api.kinds import KEYSTONE_APPLICATION_CREDENTIAL, KEYSTONE_ROLE_ASSIGNMENT, SECRET
from workflows.api.meta import Meta
from workflows.declaration.kind import Beside, Children, Reference, Step
from workflows.declaration.sequence import run_steps
from workflows.reconcile.order import OrderRef
from workflows.reconcile.payloads import OrderSeen, StepInput
from workflows.reconcile.verdict import Outcome, Verdict, false


@pytest.mark.parametrize(
    ("fields", "reasons"), [({}, ["Ran", "WaitingForGroup", "Skipped"]), ({"id": "1"}, ["Ran"] * 3)]
)
async def test_steps_after_a_false_one_are_skipped_unless_they_run_despite_it(
    fields: dict[str, str], reasons: list[str]
) -> None:
    second = replace(DELIVER, despite=lambda inputs: "id" in inputs.order.status)
    third = Step("third", "", replace(DELIVERY_READY, type="Third"), second, lambda _: false("Third", "Skipped", ""))

    async def execute(step: Step, _: StepInput) -> Outcome:
        verdict = Verdict(type=step.condition.type, status=step is not PROVISION, reason="Ran", message="")
        return Outcome(verdicts=(verdict,), fields=fields)

    inputs = StepInput(ref=OrderRef.parse("ExampleGroup:a/b"), order=OrderSeen())
    outcome = await run_steps(replace(KIND, steps=(PROVISION, second, third)), inputs, execute)
    assert [verdict.reason for verdict in outcome.verdicts] == reasons


def test_shared_fields_link_orders_in_one_namespace_of_one_cluster() -> None:
    source, target = KEYSTONE_APPLICATION_CREDENTIAL, KEYSTONE_ROLE_ASSIGNMENT
    links = References([Reference(source, ("userRef", "projectRef"), target, "Held", "role")])
    credential, role = OrderRef.parse(f"{source.kind}:a/one"), OrderRef.parse(f"{target.kind}:a/two")
    pair = {"spec": {"userRef": {"name": "u"}, "projectRef": {"name": "p"}}}
    assert links.update(credential, pair) == set()
    assert links.update(role, {"spec": {**pair["spec"], "projectRef": {"name": "other"}}}) == set()
    for elsewhere in ("b/two", "a/two@edge"):
        assert links.update(OrderRef.parse(f"{target.kind}:{elsewhere}"), pair) == set()
    assert links.update(role, pair) == {credential}
    assert links.update(role, pair) == set()
    assert links.update(role, {**pair, "status": {"roleID": "1"}}) == {credential}
    assert links.update(credential, {**pair, "status": {"credentialID": "1"}}) == set()
    assert links.update(credential, None) == {role}


def test_children_of_one_kind_on_two_clusters_need_a_name() -> None:
    children = (Children(SECRET), Children(SECRET, Beside.ORDER))
    assert replace(KIND, children=children, on_targets=False).delivers
    with pytest.raises(ValueError, match="needs a `name`"):
        replace(KIND, children=children)


def test_an_orphaned_secret_of_another_kind_is_foreign() -> None:
    labels = {"c5c3.io/mariadbdatabase-name": "b", "c5c3.io/mariadbdatabase-namespace": "a"}
    meta = Meta(name="b-credentials", labels=labels, owner_references=({"kind": "Namespace"},))
    assert not KIND.marks(OrderRef.parse("ExampleGroup:a/b"), "uid").own(meta)
