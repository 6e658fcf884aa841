"""A fake OpenBao with its database engine. It receives the requests of the product's real connection class."""

import asyncio
import json
import re
import time
from collections.abc import AsyncIterator, Callable, Mapping
from concurrent.futures import Executor, Future
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any, cast, override

from activities.api.planes.openbao import OpenBaoAddress
from activities.clients.errors import OpenBaoError
from activities.clients.openbao.connection import Body, OpenBaoConnection
from activities.clients.openbao.sessions import OpenBao, Session, query_role_name
from tests.support import clock, read_only
from tests.support.fakes.mariadb import Away, FakeMariaDB, SqlError, order_of


class _Inline(Executor):
    """An executor that runs calls immediately in this thread."""

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        done = Future[Any]()
        try:
            done.set_result(fn(*args, **kwargs))
        except Exception as error:
            done.set_exception(error)
        return done


class FakeOpenBao(OpenBao):
    """leases   the role of each user
    calls    the product's operations so far
    refuse   the error to raise, by operation
    servers  the address of each session
    members  the servers of a replicated MariaDB to which it has a connection. With `members_hang`, none answers
    latency  the seconds that each of the product's requests takes. It needs the virtual clock
    """

    def __init__(self, mariadb: FakeMariaDB) -> None:
        super().__init__()
        self._pool = cast(Any, _Inline())
        self.mariadb = mariadb
        self.roles: dict[str, Body] = {}
        self.leases: dict[str, str] = {}
        self.up = True
        self.calls: list[str] = []
        self.refuse: dict[str, OpenBaoError] = {}
        self.servers: list[OpenBaoAddress] = []
        self.members: list[FakeMariaDB] = []
        self.members_hang = False
        self.latency = 0.0
        self._users = 0
        self._issued_with: dict[str, Body] = {}

    @asynccontextmanager
    @override
    async def session(
        self,
        address: OpenBaoAddress,
        tls_data: Mapping[str, bytes],
        until: Callable[[], float],
        seconds: float | None = None,
    ) -> AsyncIterator[Any]:
        assert all(tls_data.get(key) for key in ("ca.crt", "tls.crt", "tls.key"))
        self.servers.append(address)
        self.record("login")
        async with super().session(address, tls_data, until, seconds) as session:
            try:
                yield _Recorded(session, self)
            finally:
                self.calls.append("close")

    def record(self, operation: str) -> None:
        if operation in ("write", "revoke", "delete", "kill", "run"):
            read_only.note_write(f"{operation} in OpenBao")
        self.calls.append(operation)
        if operation in self.refuse:
            raise self.refuse[operation]

    @override
    def _open(
        self, address: OpenBaoAddress, tls_data: Mapping[str, bytes], until: Callable[[], float], seconds: float
    ) -> OpenBaoConnection:
        connection = _Wire(self, address, seconds, until)
        connection.login(address.mount)
        return connection

    def credential(self, path: str) -> dict[str, str] | None:
        """A new user for External Secrets, or None."""
        status, body = self.answer("GET", path, None) if self.up else (0, {})
        return body["data"] if status == 200 else None

    def answer(self, method: str, path: str, body: Body | None) -> tuple[int, Body]:
        """Status and body."""
        if path.startswith("auth/"):
            return 200, {"auth": {"client_token": "s.token"}}
        what, _, name = path.rpartition("/")
        match method, what:
            case "GET", "database/mariadb/roles":
                return (200, {"data": self.roles[name]}) if name in self.roles else (404, {"errors": []})
            case "POST", "database/mariadb/roles":
                self.roles[name] = {**self.roles.get(name, {}), **(body or {})}
            case "DELETE", "database/mariadb/roles":
                self.roles.pop(name, None)
            case "GET", "database/mariadb/creds":
                return self._issue(name)
            case "POST", "sys/leases/revoke-prefix/database/mariadb/creds":
                for user in [each for each, role in self.leases.items() if role == name]:
                    try:
                        self.end_lease(user)
                    except Away as error:
                        return 500, {"errors": [str(error)]}
            case _:
                return 404, {"errors": [f"no handler for route {path}"]}
        return 204, {}

    def end_lease(self, user: str) -> None:
        """Runs the role's present statements, or without the role those that it had at the beginning of the lease."""
        name = self.leases[user]
        for statement in self.roles.get(name, self._issued_with[user])["revocation_statements"]:
            self.mariadb.execute(statement.replace("{{name}}", user), order_of(name))
        del self.leases[user]

    def _issue(self, name: str) -> tuple[int, Body]:
        if name not in self.roles:
            return 400, {"errors": [f"unknown role: {name}"]}
        server = self.mariadb
        connection = self.roles[name]["db_name"]
        if number := connection.partition(".")[2]:
            if int(number) >= len(self.members):
                return 500, {"errors": [f'failed to find entry for connection with name: "{connection}"']}
            server = self.members[int(number)]
            statements = str(self.roles[name]["creation_statements"])
            assert not re.search("CREATE|ALTER|DROP|GRANT|REVOKE", statements), "a replica would diverge"
        self._users += 1
        user = f"v-order-{self._users}"
        try:
            for statement in self.roles[name]["creation_statements"]:
                server.execute(statement.replace("{{name}}", user), order_of(name))
        except (Away, SqlError) as error:
            return 500, {"errors": [f"1 error occurred:\n\t* {error}\n\n"]}
        self.leases[user] = name
        self._issued_with[user] = self.roles[name]
        return 200, {"data": {"username": user, "password": f"p-{self._users}"}}


@dataclass
class _Recorded:
    """The product's session, with each operation recorded."""

    session: Session
    openbao: FakeOpenBao

    async def read_role(self, name: str) -> Body | None:
        self.openbao.record("read")
        return await self.session.read_role(name)

    async def write_role(self, name: str, role: Body) -> None:
        self.openbao.record("write")
        await self.session.write_role(name, role)

    async def revoke(self, name: str) -> None:
        self.openbao.record("revoke")
        await self.session.revoke(name)

    async def delete_role(self, name: str) -> None:
        self.openbao.record("delete")
        await self.session.delete_role(name)

    async def run(self, name: str, role: Body, seconds: float | None = None) -> bool:
        """A refused operation still takes effect, as if its response were lost."""
        if self.openbao.members_hang and "." in role["db_name"]:
            await asyncio.sleep(seconds or 30)
            raise OpenBaoError("OpenBao gave no answer")
        result = await self.session.run(name, role, seconds)
        if "KILL" in role["creation_statements"][0]:
            self.openbao.record("kill")
        else:
            self.openbao.record("run" if name.endswith("-claim") else "check")
        return result

    async def query(self, owner: str, script: Body, seconds: float | None = None) -> bool:
        return await self.run(query_role_name(owner), script, seconds)


class _Wire(OpenBaoConnection):
    """The product's connection, with the engine at its other end."""

    def __init__(self, engine: FakeOpenBao, bao: OpenBaoAddress, seconds: float, until: Callable[[], float]) -> None:
        super().__init__(bao, cast(Any, None), "jwt", seconds, until)
        self._engine = engine

    @override
    def _send_following_redirect(self, method: str, path: str, body: Body | None, seconds: float) -> tuple[int, bytes]:
        if not self._engine.up:
            raise ConnectionRefusedError("connection refused")
        if latency := self._engine.latency:
            left = min(seconds, self._until() - time.monotonic())
            clock.block(max(0, min(latency, left)))
            if left < latency:
                raise TimeoutError("read timed out")
        status, said = self._engine.answer(method, path, body)
        return status, json.dumps(said).encode()
