"""`make bench ARGS=--trace`: a timeline of the API requests of one order, which shows its critical path."""

import time
from collections.abc import Callable

from deploy.local.parts.operator import SYSTEM
from tests.bench.rounds import WARM_UP, Bench
from tests.support import audit


async def timeline(bench: Bench) -> str:
    """Lists the operator's requests and everyone's writes, each with the millisecond at which the server got it."""
    for _ in range(WARM_UP):
        await bench.round(1, order=True)
    mark, begun = bench.log.mark(), time.time()
    phases = await bench.round(1, order=True)
    lines = requests_since(bench.log, mark, begun, lambda at: (at - begun) * 1000)
    return "\n".join([*lines, *(f"until {phase}: {took}" for phase, took in phases.items())])


def requests_since(log: audit.Audit, mark: int, begun: float, clock: Callable[[float], float]) -> list[str]:
    """Returns a line for each request, which begins with what `clock` makes of the request's time."""
    lines = []
    for request in sorted(log.since(mark), key=lambda request: request.at):
        is_ours = request.user == audit.OPERATOR
        is_background = request.at < begun or request.namespace in (SYSTEM, "kube-system")
        if not is_background and (is_ours or request.verb in audit.WRITES):
            client = "operator" if is_ours else request.user.rpartition(":")[2]
            lines.append(f"{clock(request.at):6.0f}  {client:<24}{request}")
    return lines
