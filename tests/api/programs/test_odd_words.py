"""Orders survive any text from K-ORC or users, despite the limits of Temporal and the API server."""

import pytest

from activities.kinds.keystoneproject import reasons
from tests.support.programs import Product
from tests.support.waiting import until


@pytest.mark.parametrize("letter", ["x", "é", "漢", "😀", "\n"], ids=["ascii", "two bytes", "three", "four", "newline"])
async def test_very_long_korc_message_is_truncated_and_the_order_still_becomes_ready(
    product: Product, letter: str
) -> None:
    world = product.world
    await world.plane()
    ref = await world.order()
    await world.korc.projects.absent(world.probe_of(ref))
    await world.korc.projects.let_go(world.probe_of(ref))
    await world.korc.projects.there(world.project_of(ref), 30)
    words = "invalid configuration creating resource: expected 201, but got 400: " + letter * 32_000
    await world.korc.projects.terminal(world.project_of(ref), words)
    live = await product.reads(ref, reasons.FAILED)
    message = next(c["message"] for c in live["status"]["conditions"] if c["type"] == "ProjectReady")
    assert len(message.encode()) <= 32768
    assert words[:200] in message
    await world.korc.projects.available(world.project_of(ref))
    await product.reads(ref, reasons.PROVISIONED)


async def test_project_name_of_multibyte_characters_is_provisioned_and_deleted(product: Product) -> None:
    world = product.world
    await world.plane()
    name = "😀" * 64
    ref = await world.order(project=name)
    await product.reads(ref, reasons.PROBING)
    async with world.korc.playing():
        await product.reads(ref, reasons.PROVISIONED)
        assert world.keystone.names("Project") == [name]
        await world.delete(ref)
        await product.gone(ref)


async def test_missing_plane_with_the_longest_name_is_reported_as_not_found(product: Product) -> None:
    world = product.world
    ref = await world.order(plane="p" * 253)
    await product.reads(ref, "ControlPlaneNotFound")
    await until(lambda: product.is_open(ref))
    await world.delete(ref)
    await product.gone(ref)
    await product.closed(ref)


async def test_project_name_with_markup_and_quotes_is_provisioned_unchanged(product: Product) -> None:
    world = product.world
    await world.plane()
    name = "a'b\"c`d|e\\f<g>&{h}%s\ni"
    ref = await world.order(project=name)
    async with world.korc.playing():
        live = await product.reads(ref, reasons.PROVISIONED)
    assert live["status"]["projectName"] == name
    assert world.keystone.names("Project") == [name]
