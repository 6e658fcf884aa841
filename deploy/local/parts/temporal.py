"""Temporal: the server with its UI, on a file database, with the search attributes registered.

The dev server of Temporal's own CLI. With the pragmas below its SQLite is five to seven times faster; a crash of the
process loses nothing, a power cut may.
"""

from pathlib import Path

from deploy.local.kube import answers
from deploy.local.part import Part, PartError, Process, Stack, external
from deploy.local.provide import tools

SEARCH_ATTRIBUTES = ("OrderKind", "OrderNamespace", "OrderCluster", "ControlPlane", "OrderReady", "OrderReason")
# Partitions spread a task queue over servers. In one process they only forward polls and tasks to each other.
ONE_PARTITION = tuple(f"--dynamic-config-value=matching.numTaskqueue{use}Partitions=1" for use in ("Read", "Write"))


def address(stack: Stack) -> str:
    return external("TEMPORAL") or f"127.0.0.1:{stack.ports['temporal']}"


def database(stack: Stack) -> Path:
    return stack.folder / "temporal" / "temporal.db"


class Temporal(Part):
    """Starts no process if C5C3_STACK_TEMPORAL names an existing server."""

    name = "temporal"
    port_names = ("temporal", "temporal-ui", "temporal-http", "temporal-metrics")

    async def prepare(self, stack: Stack) -> None:
        if external("TEMPORAL"):
            return
        if database(stack).exists() and not tools.link(stack, "temporal").is_symlink():
            # An earlier version of the stack made the database, and it always ran the copy from PyPI.
            await tools.choose(stack, "temporal", tools.fallback("temporal"))
        await tools.choose(stack, "temporal")
        database(stack).parent.mkdir(parents=True, exist_ok=True)

    def process(self, stack: Stack) -> Process | None:
        if external("TEMPORAL"):
            return None
        program = tools.link(stack, "temporal").readlink()
        argv = [str(program), "server", "start-dev", "--ip=127.0.0.1", "--log-level=warn"]
        argv += [f"--db-filename={database(stack)}"]
        flags = ("--port", "--ui-port", "--http-port", "--metrics-port")
        argv += [f"{flag}={stack.ports[name]}" for flag, name in zip(flags, self.port_names, strict=True)]
        argv += ["--sqlite-pragma=journal_mode=wal", "--sqlite-pragma=synchronous=off"]
        argv += ["--dynamic-config-value=matching.enableFairness=true", *ONE_PARTITION]
        argv += ["--dynamic-config-value=system.enableActivityEagerExecution=true"]  # the default from server 1.32 on
        argv += [f"--search-attribute={name}=Keyword" for name in SEARCH_ATTRIBUTES]
        argv += ["--disable-config-file", "--disable-config-env"]
        # The CLI must not find the settings of a person's own Temporal.
        return Process(tuple(argv), {"HOME": str(stack.folder / "temporal")})

    async def ready(self, stack: Stack) -> bool:
        if external("TEMPORAL"):
            return True
        return await answers(f"http://127.0.0.1:{stack.ports['temporal-http']}/api/v1/namespaces/default")

    async def bootstrap(self, stack: Stack) -> None:
        if external("TEMPORAL"):
            await _check(address(stack))

    def exports(self, stack: Stack) -> dict[str, str]:
        found = {"TEMPORAL_ADDRESS": address(stack)}
        if not external("TEMPORAL"):
            found["TEMPORAL_UI"] = f"http://127.0.0.1:{stack.ports['temporal-ui']}"
        return found


async def _check(where: str) -> None:
    """Checks the search attributes of an external server without changing it."""
    # These imports take half a second and are needed only for an external server.
    from temporalio.api.operatorservice.v1 import ListSearchAttributesRequest
    from temporalio.client import Client
    from temporalio.service import RPCError

    try:
        client = await Client.connect(where)
        request = ListSearchAttributesRequest(namespace="default")
        listed = await client.operator_service.list_search_attributes(request)
    except (RPCError, RuntimeError) as error:
        raise PartError(f"C5C3_STACK_TEMPORAL={where} is unreachable: {error}") from None
    if missing := [name for name in SEARCH_ATTRIBUTES if name not in listed.custom_attributes]:
        flags = " ".join(f"--name {name} --type Keyword" for name in missing)
        command = f"temporal operator search-attribute create --address {where} {flags}"
        raise PartError(f"Temporal at {where} lacks search attributes: run `{command}`")


PARTS = (Temporal(),)
