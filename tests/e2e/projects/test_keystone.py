"""Projects in the Keystone of an External plane, and Keystone's comparison of names."""

from collections.abc import Callable

import pytest

from tests.support.stack.stage import Order, Plane, Stage

pytestmark = pytest.mark.timeout(1800)
Place = Callable[..., Order]


async def test_order_on_an_external_plane_becomes_ready(place: Place) -> None:
    order = await place("ext", namespace="team-ext", plane=Plane("cp-ext", "openstack-ext")).place()
    await order.is_ready()
    assert len(await order.rows()) == 1


async def test_an_existing_project_in_another_spelling_collides(real_stack: Stage, place: Place) -> None:
    """Keystone on MariaDB compares without case and accents, so K-ORC's probe finds it."""
    order = place("spelling")
    foreign = await real_stack.keystone.create("projects", name=order.name.upper(), domain_id="default")
    try:
        await order.place()
        await order.reads("ProjectCollision")
        assert await order.managed() is None
    finally:
        await real_stack.keystone.delete("projects", foreign["id"])
