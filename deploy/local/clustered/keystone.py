"""Two Keystone processes that share a memcached, with a lockout rule and a password history."""

import getpass

from deploy.local import ports
from deploy.local.clustered.balancer import CLOSE_CONNECTIONS, Balancer
from deploy.local.part import Part, Process, Stack
from deploy.local.parts import keystone
from deploy.local.provide.packaged import MEMCACHED

NODES = ("keystone-0", "keystone-1")

_SECTIONS = """[cache]
enabled = true
backend = dogpile.cache.pymemcache
memcache_servers = 127.0.0.1:{port}
enable_retry_client = true
hashclient_dead_timeout = 5

[security_compliance]
lockout_failure_attempts = 5
lockout_duration = 1800
unique_last_password_count = 5
"""


class Memcached(Part):
    name = "memcached"
    port_names = (name,)

    async def prepare(self, stack: Stack) -> None:
        await MEMCACHED.provide(stack.home)

    def process(self, stack: Stack) -> Process:
        options = ("--listen=127.0.0.1", f"--port={stack.ports[self.name]}", f"--user={getpass.getuser()}")
        return Process((str(MEMCACHED.program(stack.home)), *options, "--threads=1"), MEMCACHED.variables(stack.home))

    async def ready(self, stack: Stack) -> bool:
        return await ports.listens(stack.ports[self.name])


class Node(keystone.Keystone):
    """Both have the same files. The second starts once the first has made the schema."""

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.needs = (*self.needs, Memcached.name) if name == NODES[0] else NODES[:1]

    def sections(self, stack: Stack) -> str:
        return _SECTIONS.format(port=stack.ports[Memcached.name])


class Service(Balancer):
    probe_path = "/v3"

    def probe_options(self, stack: Stack, node: str) -> str:
        return f"check-ssl ca-file tls/keystone-ca.crt {CLOSE_CONNECTIONS}"


PARTS = (Memcached(), *map(Node, NODES), Service(keystone.Keystone(), NODES))
