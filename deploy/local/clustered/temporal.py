"""Temporal's real server on PostgreSQL: two processes with all four services each, and the UI.

The namespace and the dynamic configuration are those of docs/how-to/temporal.md. The namespace is called `default`.
"""

import asyncio
import hashlib
from pathlib import Path
from typing import Any

import yaml

from deploy.local.clustered import postgresql
from deploy.local.clustered.balancer import Balancer
from deploy.local.commands import run
from deploy.local.files import write_secret
from deploy.local.kube import answers
from deploy.local.part import Part, PartError, Process, Stack
from deploy.local.parts import temporal
from deploy.local.provide import programs, tools

NODES = ("temporal-0", "temporal-1")
DATABASES = {"temporal": "postgresql/v12/temporal", "temporal_visibility": "postgresql/v12/visibility"}
"""Each database, and the name of its schema."""
CREATE_NAMESPACE = "operator namespace create --namespace default --retention 72h"
CREATE_ATTRIBUTES = "operator search-attribute create --namespace default" + "".join(
    f" --name {name} --type Keyword" for name in temporal.SEARCH_ATTRIBUTES
)

_SERVICES = {"frontend": "", "history": "-history", "matching": "-matching", "worker": "-worker"}
"""Each service, and the end of its port's name."""
_SHARDS = 16
_DYNAMIC = {
    "matching.enableFairness": [{"value": True}],
    "frontend.enableServerVersionCheck": [{"value": False}],  # it would call Temporal's makers
}
_PROBE = "/api/v1/system-info"
_ATTEMPTS = 60


class Schema(Part):
    """Creates the databases and their tables with Temporal's own tool."""

    name = "temporal-schema"
    needs = ("postgresql",)

    async def prepare(self, stack: Stack) -> None:
        await programs.provide(stack.home, "temporal-sql-tool")

    async def bootstrap(self, stack: Stack) -> None:
        login = {
            "SQL_PLUGIN": "postgres12",
            "SQL_HOST": "127.0.0.1",
            "SQL_PORT": str(stack.ports["postgresql"]),
            "SQL_USER": postgresql.USER,
            "SQL_PASSWORD": postgresql.password(stack),
        }
        tool = programs.path(stack.home, "temporal-sql-tool")
        for database, schema in DATABASES.items():
            for step in ("create-database", "setup-schema --version=0.0", f"update-schema --schema-name={schema}"):
                await run(tool, f"--database={database}", *step.split(), env=login, remedy="see PostgreSQL's log")


class Node(Part):
    """The second starts after the first, because only one can initialise the cluster's record."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.needs = (Schema.name,) if name == NODES[0] else NODES[:1]
        services = [name + suffix for suffix in _SERVICES.values()]
        self.port_names = (*services, *(f"{port}-ring" for port in services), f"{name}-http", f"{name}-metrics")

    async def prepare(self, stack: Stack) -> None:
        await programs.provide(stack.home, "temporal-server")

    async def configure(self, stack: Stack) -> None:
        write_secret(stack.folder / self.name / "dynamic.yaml", yaml.safe_dump(_DYNAMIC).encode())
        write_secret(self._file(stack), yaml.safe_dump(self._configuration(stack)).encode())

    def process(self, stack: Stack) -> Process:
        program = programs.path(stack.home, "temporal-server")
        argv = (str(program), f"--config-file={self._file(stack)}", "--allow-no-auth", "start")
        version = hashlib.sha256(self._file(stack).read_bytes()).hexdigest()
        return Process(argv, cwd=stack.folder / self.name, version=version)

    async def ready(self, stack: Stack) -> bool:
        return await answers(f"http://127.0.0.1:{stack.ports[f'{self.name}-http']}{_PROBE}")

    def _file(self, stack: Stack) -> Path:
        return stack.folder / self.name / "server.yaml"

    def _configuration(self, stack: Stack) -> dict[str, Any]:
        def port(suffix: str) -> int:
            return stack.ports[self.name + suffix]

        services = {
            name: {"rpc": {"grpcPort": port(suffix), "membershipPort": port(f"{suffix}-ring"), "bindOnLocalHost": True}}
            for name, suffix in _SERVICES.items()
        }
        services["frontend"]["rpc"]["httpPort"] = port("-http")
        cluster = {"enabled": True, "initialFailoverVersion": 1, "rpcAddress": temporal.address(stack)}
        return {
            "log": {"stdout": True, "level": "warn"},
            "persistence": {
                "defaultStore": "temporal",
                "visibilityStore": "temporal_visibility",
                "numHistoryShards": _SHARDS,
                "datastores": {database: {"sql": _store(stack, database)} for database in DATABASES},
            },
            "global": {
                "membership": {"maxJoinDuration": "30s", "broadcastAddress": "127.0.0.1"},
                "metrics": {"prometheus": {"timerType": "histogram", "listenAddress": f"127.0.0.1:{port('-metrics')}"}},
            },
            "services": services,
            "clusterMetadata": {
                "failoverVersionIncrement": 10,
                "masterClusterName": "active",
                "currentClusterName": "active",
                "clusterInformation": {"active": cluster},
            },
            "dynamicConfigClient": {"filepath": "dynamic.yaml", "pollInterval": "10s"},
        }


def _store(stack: Stack, database: str) -> dict[str, Any]:
    return {
        "pluginName": "postgres12",
        "databaseName": database,
        "connectAddr": f"127.0.0.1:{stack.ports['postgresql']}",
        "connectProtocol": "tcp",
        "user": postgresql.USER,
        "password": postgresql.password(stack),
        # Each of the eight services has a pool for each database, and PostgreSQL admits 100 connections.
        "maxConns": 5,
        "maxIdleConns": 5,
    }


class Frontend(Balancer):
    suffixes = ("", "-http")
    probe_path = _PROBE

    def probe_options(self, stack: Stack, node: str) -> str:
        return f"port {stack.ports[f'{node}-http']}"

    async def prepare(self, stack: Stack) -> None:
        await super().prepare(stack)
        await tools.choose(stack, "temporal")

    async def ready(self, stack: Stack) -> bool:
        return await answers(f"http://127.0.0.1:{stack.ports['temporal-http']}{_PROBE}")

    async def bootstrap(self, stack: Stack) -> None:
        """Repeats the commands, because each server needs some seconds to see a new namespace."""
        for attempt in range(1, _ATTEMPTS + 1):
            try:
                if not await self.ordinary.ready(stack):
                    await _command(stack, CREATE_NAMESPACE)
                await _command(stack, CREATE_ATTRIBUTES)
                return
            except PartError:
                if attempt == _ATTEMPTS:
                    raise
                await asyncio.sleep(1)


async def _command(stack: Stack, words: str) -> None:
    connection = (f"--address={temporal.address(stack)}", "--disable-config-file", "--disable-config-env")
    await run(tools.link(stack, "temporal"), *words.split(), *connection, remedy=f"see the {NODES[0]} log")


class UI(Part):
    name = "temporal-ui"
    needs = ("temporal",)
    port_names = (name,)
    later = True

    async def prepare(self, stack: Stack) -> None:
        await programs.provide(stack.home, self.name)
        settings = {
            "temporalGrpcAddress": temporal.address(stack),
            "host": "127.0.0.1",
            "port": stack.ports[self.name],
            "enableUi": True,
            "cors": {"cookieInsecure": True},  # it has no TLS
        }
        write_secret(stack.folder / self.name / "config" / "base.yaml", yaml.safe_dump(settings).encode())

    def process(self, stack: Stack) -> Process:
        return Process((str(programs.path(stack.home, self.name)), "start"), cwd=stack.folder / self.name)

    async def ready(self, stack: Stack) -> bool:
        return await answers(f"http://127.0.0.1:{stack.ports[self.name]}/api/v1/namespaces/default")


PARTS = (Schema(), *map(Node, NODES), Frontend(temporal.Temporal(), NODES), UI())
