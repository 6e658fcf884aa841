"""`python -m tests.chaos`: seeded runs of orders and faults on the real stack, with two workers.

A seed fixes the choices, but not their timing. After a violation the instance stays up.
"""

import argparse
import asyncio
import sys
from functools import partial

from temporalio.client import Client
from temporalio.contrib.pydantic import pydantic_data_converter

from deploy.local import stack
from deploy.local.keystone_api import KeystoneAPI
from deploy.local.parts import temporal
from tests.chaos.run import Run
from tests.support.stack.session import PARTS, PRODUCT
from tests.support.stack.stage import Stage
from tests.support.stack.workers import second_worker

say = partial(print, flush=True)


async def main(seeds: list[int], minutes: float, instance: str) -> int:
    await stack.down(instance, forget=True)
    here = await stack.up(instance, (*PARTS, *PRODUCT))
    client = await Client.connect(temporal.address(here), data_converter=pydantic_data_converter)
    async with second_worker(here), KeystoneAPI(here) as keystone:
        for seed in seeds:
            result = await Run(Stage(here, client, keystone, []), seed, say).play(60 * minutes)
            say(f"\nseed {seed}: {minutes:g} min, all Ready or gone {result.recovery:.0f} s after the last fault")
            for title, counts in result.counts.items():
                say(f"  {title}: " + ", ".join(f"{count} {what}" for what, count in counts.most_common()))
            for violation in result.violations:
                say(f"  {violation.sort.upper()}: {violation.text}")
            if result.violations:
                say(f"The instance {instance} stays up: make down INSTANCE={instance}")
                return 1
            say("  nothing is missing, left over, twice, foreign or leaked")
            say("  no access has outlived its order, and no disabled user was enabled")
    await stack.down(instance, forget=True)
    return 0


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="python -m tests.chaos", description=__doc__)
    parser.add_argument("--seeds", type=int, nargs="+", default=[1], help="one run for each (1)")
    parser.add_argument("--minutes", type=float, default=10, help="of faults in each run (10)")
    parser.add_argument("--instance", default="chaos", metavar="NAME")
    sys.exit(asyncio.run(main(**vars(parser.parse_args()))))
