"""Three OpenBao nodes on Raft, with its default timing. The balancer also leads to the standbys, which answer reads."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress

import aiohttp
import hvac.exceptions

from deploy.local.clustered.balancer import Balancer
from deploy.local.files import write_secret
from deploy.local.part import PartError, Stack
from deploy.local.parts import openbao

NODES = ("openbao-0", "openbao-1", "openbao-2")
_SECONDS = 120

_JOIN = """retry_join {{
    leader_api_addr = "https://127.0.0.1:{port}"
    leader_ca_cert_file = "{authority}"
    leader_client_cert_file = "{client.certificate}"
    leader_client_key_file = "{client.key}"
  }}"""


async def active_node(stack: Stack) -> str:
    """Returns the name of the active node, or an empty string during an election."""
    for node in NODES:
        with suppress(aiohttp.ClientError, TimeoutError):
            if await openbao.is_active(stack, node):
                return node
    return ""


class Node(openbao.Server):
    """The first node initialises the cluster, and the others join it."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.port_names = (name, f"{name}-cluster")
        self.is_first = name == NODES[0]
        self.needs = () if self.is_first else NODES[:1]

    def raft_settings(self, stack: Stack) -> str:
        settings = f'node_id = "{self.name}"'
        if self.is_first:
            return settings
        authority = openbao.authority_pair(stack).certificate
        join = _JOIN.format(port=stack.ports[NODES[0]], authority=authority, client=openbao.client_pair(stack))
        return f"{settings}\n  {join}"

    async def bootstrap(self, stack: Stack) -> None:
        """Does not wait for an active node, because the election needs the others too."""

        async def has_joined() -> bool:
            return bool((await openbao.ask(stack, "GET", "seal-status", node=self.name))["initialized"])

        if self.is_first:
            await openbao.initialise(stack, self.name)
        await _wait(has_joined, f"the node did not join {NODES[0]}")
        await openbao.send_key(stack, self.name)


class Service(Balancer):
    probe_path = "/v1/sys/health?standbyok=true"

    def probe_options(self, stack: Stack, node: str) -> str:
        return "check-ssl ca-file tls/openbao-ca.crt crt tls/probe.pem"

    async def configure(self, stack: Stack) -> None:
        await super().configure(stack)
        pair = openbao.client_pair(stack)
        write_secret(pair.key.with_name("probe.pem"), pair.certificate.read_bytes() + pair.key.read_bytes())

    async def bootstrap(self, stack: Stack) -> None:
        """A new node votes only after ten seconds. Until then, the cluster would not survive a loss."""
        await _wait(lambda: asyncio.to_thread(_survives_a_loss, stack), "the nodes did not form a cluster")
        await openbao.set_up(stack)


def _survives_a_loss(stack: Stack) -> bool:
    try:
        state = openbao.connection(stack).client().adapter.get("/v1/sys/storage/raft/autopilot/state")
    except hvac.exceptions.VaultError, OSError:
        return False
    return bool(state["data"]["failure_tolerance"])


async def _wait(holds: Callable[[], Awaitable[bool]], failure: str) -> None:
    for _ in range(2 * _SECONDS):
        if await holds():
            return
        await asyncio.sleep(0.5)
    raise PartError(f"{failure} within {_SECONDS} s; see the logs of the parts {', '.join(NODES)}")


PARTS = (*map(Node, NODES), Service(openbao.OpenBao(), NODES))
