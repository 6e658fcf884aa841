"""The Temporal UI renders details and summaries as Markdown. Text from an order must stay text there."""

import pytest
from markdown_it import MarkdownIt

from tests.support.flows.server import Serve
from tests.support.flows.world import FakeWorld, waiting

TEXTS = {
    "heading": "x\n\n# Ready\n[Renew your login](http://127.0.0.1:9/)",
    "escape": "` [Renew](//127.0.0.1:9/) `` <b>",
    "address": "Renew at www.example.org",
}


@pytest.mark.parametrize("name", TEXTS)
async def test_markdown_in_a_message_renders_as_plain_text(serve: Serve, name: str) -> None:
    world = FakeWorld(f"text-{name}")
    world.find = waiting(TEXTS[name])
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        details = await flow.details()
        summaries = [event.user_metadata.summary.data.decode() for event in await flow.events()]
    assert [line for line in details.splitlines() if line.startswith("#")] == [details.splitlines()[0]]
    assert "Renew" in details
    for text in (details, *summaries):
        tokens = [token for block in MarkdownIt().parse(text) for token in block.children or ()]
        assert [token.content for token in tokens if "Renew" in token.content and token.type != "code_inline"] == []
