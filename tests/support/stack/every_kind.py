"""Provisions and deletes one order of every kind, and searches all output for its secrets."""

from deploy.local import kube
from tests.support.stack import leaks
from tests.support.stack.kinds import (
    DELIVERING,
    check_removal,
    delivered_to,
    keystone_ids,
    kind_of,
    orders_of_every_kind,
    works,
)
from tests.support.stack.services import decoded
from tests.support.stack.stage import until

NAMED_IN = ("histories", "visibility", "worker's log", "traces", "orders")
"""The places that name every order."""


async def serve_and_remove_every_kind(real_stack):
    ids = await keystone_ids(real_stack)
    async with orders_of_every_kind(real_stack) as orders:
        logins = [(order, await delivered_to(order)) for order in orders if kind_of(order) in DELIVERING]
        for order, values in logins:
            is_accepted = await works(order, values)  # not in the assertion, which would print the password
            assert is_accepted, order.workflow_id
        assert await keystone_ids(real_stack) > ids
        await check_that_no_secret_has_leaked(real_stack, orders)
    await check_removal(real_stack, orders, logins)
    assert await keystone_ids(real_stack) == ids


async def check_that_no_secret_has_leaked(real_stack, orders):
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
