"""The life cycles have left no secret in anything that people read. tests/e2e/conftest.py runs this file last."""

from __future__ import annotations

import pytest

from activities.clients.kube.clusters import REGISTRATION_LABEL
from deploy.local import kube
from deploy.local.parts import operator, planes
from tests.support.stack import leaks
from tests.support.stack.kinds import orders_of_every_kind
from tests.support.stack.services import decoded
from tests.support.stack.stage import unique, until

pytestmark = pytest.mark.timeout(900)

NAMED_IN = ("histories", "visibility", "worker's log", "traces", "orders")
"""The places that name every order."""


@pytest.fixture
async def unreadable_registration(real_stack):
    """A cluster's kubeconfig that is no YAML. A parser's error would quote it."""
    content = unique("kubeconfig-with-a-secret")
    real_stack.secrets.add(content)
    secret = planes.secret(operator.CLUSTERS, "unreadable", kubeconfig=f"users: [{content}")
    secret["metadata"]["labels"] = REGISTRATION_LABEL
    await kube.apply(real_stack.stack, "management", [secret])
    yield
    await real_stack.delete("management", "secrets", operator.CLUSTERS, "unreadable")


@pytest.mark.row("T07")
async def test_no_secret_value_appears_in_any_output_that_people_read(real_stack, unreadable_registration):
    async with orders_of_every_kind(real_stack) as orders:

        async def untraced():
            return [each.name for each in orders if not any(each.name.encode() in body for body in real_stack.traces)]

        await until(untraced, lambda names: not names)
        places, values = await leaks.readable(real_stack), await leaks.secret_values(real_stack)
        real_stack.secrets |= values  # the search at the session's end covers the removal

        # The search has every delivered value, and it would find a value in the places.
        for order in orders:
            secret = await kube.get(
                real_stack.stack, order.cluster, "secrets", order.namespace, f"{order.name}-credentials"
            )
            assert secret is None or values.intersection(decoded(secret).values()), order.workflow_id
            found = leaks.leaks(places, {order.name})
            assert {f"a secret value is in the {place}" for place in NAMED_IN} <= set(found), order.workflow_id
        assert all(places.values())

        found = leaks.leaks(places, values)
        assert found == []
