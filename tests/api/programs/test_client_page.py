"""The program of docs/how-to/temporal-client.md, run as it stands there."""

import asyncio
import sys

from tests import ROOT
from tests.support.pages import blocks
from workflows.keystoneproject import reasons


async def test_temporal_client_example_in_the_docs_prints_the_output_shown_there(product):
    page = ROOT / "docs/how-to/temporal-client.md"
    (program,) = blocks(page, "python")
    (output,) = blocks(page, "text")
    await product.world.plane()
    async with product.world.korc.playing():
        ref = await product.world.order()
        await product.reads(ref, reasons.PROVISIONED)
        arguments = (product.client.service_client.config.target_host, product.client.namespace, ref.workflow_id)
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-c", program.text, *arguments, cwd=ROOT, stdout=asyncio.subprocess.PIPE
        )
        printed, _ = await process.communicate()
    assert printed.decode() == output.text == "ProjectReady True ProjectProvisioned\n"
