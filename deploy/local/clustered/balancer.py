"""HAProxy in the place of a Kubernetes Service.

As with a Service, a lost node still gets new connections until two probes have failed. A failed connection is not tried
on another node, and by default open connections stay with a node that does not answer.
"""

from collections.abc import Mapping, Sequence

from deploy.local.files import write_secret
from deploy.local.part import Part, Process, Stack
from deploy.local.provide.packaged import HAPROXY

CLOSE_CONNECTIONS = "on-marked-down shutdown-sessions"
"""For the servers of K-ORC and the topology operator. Their requests have no time limit, and would wait for ever."""

_DEFAULTS = """global
  maxconn 2000
  nbthread 1

defaults
  mode tcp
  balance roundrobin
  retries 0
  timeout connect 5s
  timeout check 5s
  timeout client 24h
  timeout server 24h
  option httpchk
  default-server check inter 2s fall 2 rise 1
"""


class Balancer(Part):
    """Forwards the ports of an ordinary part to the nodes. Readiness and variables are the ordinary part's.

    suffixes  the ends of the ports' names: "-management" leads from `rabbitmq-management` to `rabbitmq-0-management`
    """

    suffixes: tuple[str, ...] = ("",)
    probe_path = "/"

    def __init__(self, ordinary: Part, nodes: Sequence[str]) -> None:
        self.ordinary = ordinary
        self.nodes = nodes
        self.name = ordinary.name
        self.needs = (*ordinary.needs, *nodes)
        self.port_names = tuple(self.name + suffix for suffix in self.suffixes)

    def probe_options(self, stack: Stack, node: str) -> str:
        """Returns HAProxy's options for the probe of a node, such as its port."""
        raise NotImplementedError

    def why_skipped(self, stack: Stack) -> str:
        return self.ordinary.why_skipped(stack)

    async def prepare(self, stack: Stack) -> None:
        await HAPROXY.provide(stack.home)

    async def configure(self, stack: Stack) -> None:
        write_secret(stack.folder / self.name / "haproxy.cfg", self._configuration(stack).encode())

    def process(self, stack: Stack) -> Process:
        argv = (str(HAPROXY.program(stack.home)), "-db", "-f", "haproxy.cfg")
        return Process(argv, HAPROXY.variables(stack.home), stack.folder / self.name, self._configuration(stack))

    async def ready(self, stack: Stack) -> bool:
        return await self.ordinary.ready(stack)

    def exports(self, stack: Stack) -> Mapping[str, str]:
        return self.ordinary.exports(stack)

    def _configuration(self, stack: Stack) -> str:
        lines = [_DEFAULTS]
        for suffix in self.suffixes:
            lines.append(f"listen {self.name}{suffix}")
            lines.append(f"  bind 127.0.0.1:{stack.ports[self.name + suffix]}")
            lines.append(f"  http-check send meth GET uri {self.probe_path} hdr host localhost")
            for node in self.nodes:
                address = f"127.0.0.1:{stack.ports[node + suffix]}"
                lines.append(f"  server {node} {address} {self.probe_options(stack, node)}")
        return "\n".join([*lines, ""])
