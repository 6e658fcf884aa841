"""The effect of the statements on schemas, users and connections of a real MariaDB, through a real OpenBao."""

import asyncio
import os
import subprocess
import time
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import pymysql
import pytest
import pytest_asyncio

from activities.api.planes.openbao import OpenBaoAddress
from activities.clients.errors import OpenBaoError
from activities.clients.openbao.connection import OpenBaoConnection, build_tls_context
from activities.clients.openbao.sessions import Session
from activities.kinds.mariadbdatabase.sql import (
    CHARACTER_SET,
    COLLATION,
    DatabaseUsers,
    check_revoked_script,
    cleanup_script,
    create_script,
    disconnect_script,
    drop_recreated_script,
    drop_script,
    role,
)
from activities.mariadb.database_engine import DatabaseTenant, Encryption
from deploy.local import stack as stacks
from deploy.local.authority import issue
from deploy.local.part import Part, Stack
from deploy.local.parts import mariadb, openbao
from deploy.local.ports import is_free
from deploy.openbao.bootstrap import Bootstrap, Reviewer
from tests import ROOT
from tests.support.deploy.tokens import JWT
from tests.support.pages import blocks
from tests.support.stack.sql_program import OBJECTS, TABLES, is_open

NAME = "order.openstack.reports-12345678-database-claim"


@dataclass
class Bank:
    """Connections to two servers, with case-sensitive and case-insensitive names. The second has no events."""

    stack: Stack
    folding: Stack

    def sql(self, *statements: str, folding: bool = False) -> list[str]:
        rows = mariadb.execute(self.folding if folding else self.stack, *((each, ()) for each in statements))
        return [str(row[0]) for row in rows]

    def issue(self, schema, namespace="openstack", limit=0):
        """Returns a new user's name, a function that connects as that user, and a function that ends its lease."""
        client = openbao.connection(self.stack).client()
        name = f"order.openstack.{schema}-{namespace}"
        client.write_data(f"database/mariadb/roles/{name}", data=role(schema, namespace, limit))
        issued = client.read(f"database/mariadb/creds/{name}")
        user, password = issued["data"]["username"], issued["data"]["password"]
        port = (self.folding if namespace == "folding" else self.stack).ports["mariadb"]

        def connect(*statements):
            made = pymysql.connect(
                host="127.0.0.1", port=port, user=user, password=password, database=schema, autocommit=True
            )
            for text in statements:
                made.cursor().execute(text)
            return made

        return user, connect, lambda: client.sys.revoke_lease(issued["lease_id"])

    def has_user(self, user, *, folding=False):
        return user in self.sql("SELECT User FROM mysql.user", folding=folding)

    @asynccontextmanager
    async def session(self) -> AsyncIterator[Session]:
        """A session like the worker's, but logged in as root."""
        connection = openbao.connection(self.stack)
        pair = openbao.client_pair(self.stack)
        keys = {"ca.crt": Path(connection.verify), "tls.crt": pair.certificate, "tls.key": pair.key}
        context = build_tls_context({key: file.read_bytes() for key, file in keys.items()})
        deadline = time.monotonic() + 60
        opened = OpenBaoConnection(OpenBaoAddress(server=connection.url), context, "", 30, lambda: deadline)
        opened._adapter.token = connection.token
        with ThreadPoolExecutor(4) as pool:
            yield Session(opened, pool)


@contextmanager
def serving(stack: Stack, part: Part, *more: str) -> Iterator[None]:
    """The part's process, up."""
    process = part.process(stack)
    assert process is not None
    log = stack.folder / f"{part.name}.log"
    with log.open("wb") as out:
        argv = (*process.argv, *more)
        server = subprocess.Popen(argv, stdout=out, stderr=out, env={**os.environ, **process.env}, cwd=process.cwd)
    try:
        deadline = time.monotonic() + 60
        while not asyncio.run(part.ready(stack)):
            assert server.poll() is None, log.read_text()
            assert time.monotonic() < deadline
            time.sleep(0.1)
        yield
    finally:
        server.terminate()
        server.wait()


@pytest.fixture(scope="module")
def bank(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Bank]:
    free = [port for port in range(32200, 32300) if is_free(port)]
    names = ("openbao", "openbao-cluster", "mariadb")
    folder = tmp_path_factory.mktemp("schemas")
    made = Stack("test", stacks.home(), folder, dict(zip(names, free, strict=False)))
    folds = replace(made, folder=tmp_path_factory.mktemp("folding"), ports={"mariadb": free[3]})
    for stack, part in ((made, openbao.OpenBao()), (made, mariadb.MariaDB()), (folds, mariadb.MariaDB())):
        asyncio.run(part.prepare(stack))
    with (folder / "openbao" / "openbao.hcl").open("a") as configuration:
        configuration.write('default_lease_ttl = "1h"\nmax_lease_ttl = "12h"\n')
    pair = issue(openbao.authority_pair(made), folder, "maria", ("127.0.0.1", "maria.folding.svc"))
    options = ("--lower-case-table-names=1", f"--ssl-cert={pair.certificate}", f"--ssl-key={pair.key}")
    with (
        serving(made, openbao.OpenBao()),
        serving(made, mariadb.MariaDB()),
        serving(folds, mariadb.MariaDB(), "--event-scheduler=DISABLED", *options),
    ):
        asyncio.run(openbao.initialise(made))
        asyncio.run(openbao.unseal(made))
        steps = Bootstrap(openbao.connection(made), minimal=False)
        steps.secret_engines()
        reviewer = Reviewer("https://127.0.0.1:1", openbao.authority_pair(made).certificate.read_text(), JWT)
        steps.auth(reviewer, "c5c3-operator", "c5c3-system")
        for namespace, on in (("openstack", made), ("folding", folds)):
            tenant = DatabaseTenant("openstack", namespace, f"127.0.0.1:{on.ports['mariadb']}")
            steps.database_tenant(tenant, mariadb.root_password(on))
        yield Bank(made, folds)


@pytest_asyncio.fixture
async def session(bank: Bank) -> AsyncIterator[Session]:
    async with bank.session() as made:
        yield made


async def test_existing_foreign_schema_is_neither_claimed_nor_dropped(bank: Bank, session: Session) -> None:
    bank.sql("CREATE DATABASE invoices", "CREATE TABLE invoices.paid (n INT)")
    assert not await session.run(NAME, create_script("invoices", "u1", "openstack"))
    assert not await session.run(NAME, drop_script("invoices", "u1", "openstack", with_data=True))
    assert bank.sql("SHOW TABLES FROM invoices") == ["paid"]


async def test_claimed_schema_can_be_reclaimed_and_dropped_only_by_its_order(bank: Bank, session: Session) -> None:
    for _ in range(2):
        assert await session.run(NAME, create_script("reports", "u1", "openstack"))
    assert not await session.run(NAME, create_script("reports", "u2", "openstack"))
    assert not await session.run(NAME, drop_script("reports", "u2", "openstack", with_data=True))
    bank.sql("CREATE TABLE reports.t (s VARCHAR(20))", "INSERT INTO reports.t VALUES ('🚀')")
    assert not await session.run(NAME, drop_script("reports", "u1", "openstack", with_data=False))
    assert await session.run(NAME, drop_script("reports", "u1", "openstack", with_data=True))
    assert "reports" not in bank.sql("SHOW DATABASES")
    assert await session.run(NAME, drop_script("reports", "u1", "openstack", with_data=True)), "gone is gone"


async def test_schema_recreated_by_mariadb_operator_is_dropped_only_while_empty_and_unclaimed(
    bank: Bank, session: Session
) -> None:
    anew = f"CREATE DATABASE anew CHARACTER SET = '{CHARACTER_SET}' COLLATE = '{COLLATION}'"
    for statements, goes in (
        ((anew,), True),
        ((anew, "CREATE TABLE anew.t (n INT)"), False),
        (("CREATE DATABASE anew",), False),
        ((f"{anew} COMMENT 'u2'",), False),
    ):
        bank.sql(*statements)
        assert not await session.run(NAME, drop_script("anew", "u1", "openstack", with_data=True))
        assert await session.run(NAME, drop_recreated_script("anew", "openstack")) == goes
        bank.sql("DROP DATABASE IF EXISTS anew")


async def test_claiming_a_schema_leaves_no_temporary_user_or_role(bank: Bank, session: Session) -> None:
    users = bank.sql("SELECT User FROM mysql.user")
    assert await session.run(NAME, create_script("traceless", "u1", "openstack"))
    assert bank.sql("SELECT User FROM mysql.user") == users
    assert await session.read_role(NAME) is None


async def test_exactly_one_of_several_concurrent_claims_gets_the_schema(bank: Bank) -> None:
    async def ask(number: int) -> bool:
        async with bank.session() as one:
            return await one.run(f"{NAME}-{number}", create_script("wanted", f"u{number}", "openstack"))

    assert sorted(await asyncio.gather(*map(ask, range(4)))) == [False, False, False, True]


@pytest.mark.parametrize("first", ["reports", "Reports"])
async def test_case_of_schema_names_matters_only_if_it_matters_to_the_server(
    bank: Bank, session: Session, first: str
) -> None:
    second = first.swapcase()
    for schema, key, folded in ((first, "u1", True), (second, "u2", False)):
        assert await session.run(NAME, create_script(schema, key, "folding")) == folded
        assert await session.run(NAME, create_script(schema, key, "openstack"))
    assert {first, second} <= {*bank.sql("SHOW DATABASES")}
    for schema, key in ((first, "u1"), (second, "u2")):
        for namespace in ("folding", "openstack"):
            assert await session.run(NAME, drop_script(schema, key, namespace, with_data=True))


async def test_server_that_requires_tls_is_verified_with_the_planes_ca(bank: Bank, session: Session) -> None:
    steps, port = Bootstrap(openbao.connection(bank.stack)), bank.folding.ports["mariadb"]
    password, address = mariadb.root_password(bank.folding), f"127.0.0.1:{port}"
    ca = openbao.authority_pair(bank.stack).certificate
    bank.sql("SET GLOBAL require_secure_transport = ON", folding=True)
    try:
        for encryption, answers in (
            (None, False),
            (Encryption(), True),
            (Encryption(required=False), True),
            (Encryption(ca.read_text(), "maria.folding.svc"), True),
            (Encryption(ca.read_text(), "other.folding.svc"), False),
        ):
            steps.database_tenant(DatabaseTenant("openstack", "folding", address, encryption=encryption), password)
            if answers:
                assert await session.run(NAME, create_script("sealed", "u1", "folding"))
            else:
                with pytest.raises(OpenBaoError, match=r"Access denied|certificate is valid for"):
                    await session.run(NAME, create_script("sealed", "u1", "folding"))
    finally:
        with pymysql.connect(host="127.0.0.1", port=port, user="root", password=password, ssl_ca=str(ca)) as root:
            root.cursor().execute("SET GLOBAL require_secure_transport = OFF")
        steps.database_tenant(DatabaseTenant("openstack", "folding", address), password)


async def test_credential_lease_lasts_two_days_despite_openbaos_default_ttl(bank: Bank) -> None:
    client = openbao.connection(bank.stack).client()
    path = "order.openstack.lives-12345678-database"
    client.write_data(f"database/mariadb/roles/{path}", data=role("reports", "openstack"))
    issued = client.read(f"database/mariadb/creds/{path}")
    assert issued["lease_duration"] == 48 * 3600
    for mount in ("sys/mounts/database/mariadb", "sys/auth/kubernetes/management"):
        assert client.read(f"{mount}/tune")["data"]["max_lease_ttl"] >= 72 * 3600
    client.write_data(f"sys/leases/revoke-prefix/database/mariadb/creds/{path}", data={"sync": True})


async def test_claim_on_an_unreachable_server_raises_a_transient_error(bank: Bank, session: Session) -> None:
    steps = Bootstrap(openbao.connection(bank.stack))
    steps.database_tenant(DatabaseTenant("openstack", "away", "127.0.0.1:1"), "x")
    with pytest.raises(OpenBaoError, match="connection refused") as caught:
        await session.run(NAME, create_script("reports", "u1", "away"))
    assert caught.value.transient


@pytest.mark.parametrize("namespace", ["openstack", "folding"])
async def test_definers_are_locked_and_others_dropped_whatever_the_case_of_the_name(bank, session, namespace):
    folding = namespace == "folding"
    own = DatabaseUsers("Mixed_Case", b"", namespace)
    assert await session.run(NAME, create_script(own.schema, "u1", namespace, is_new=True))
    steps = [TABLES, *([text] for text in OBJECTS if not (folding and "EVENT" in text))]
    names, connections = [], []
    for statements in steps:
        user, connect, end_lease = bank.issue(own.schema, namespace)
        names.append(user)
        connections.append(connect(*statements))
        assert not await session.run(NAME, check_revoked_script(own))
        end_lease()
    assert await session.run(NAME, check_revoked_script(own))
    assert all(map(is_open, connections))

    assert await session.run(NAME, disconnect_script(own, drop_locked=True))
    assert not any(map(is_open, connections))
    assert [user for user in names if bank.has_user(user, folding=folding)] == names[1:]

    assert await session.run(NAME, drop_script(own.schema, "u1", namespace, with_data=True))
    assert bank.sql(f"SELECT Event_priv FROM mysql.db WHERE User='{names[1]}'", folding=folding) == ["N"]
    assert await session.run(NAME, cleanup_script(own.schema, namespace))
    assert not any(bank.has_user(user, folding=folding) for user in names)


async def test_new_schema_is_closed_to_the_connections_and_locked_users_of_an_earlier_one(bank, session):
    assert await session.run(NAME, create_script("wiki", "u1", "openstack", is_new=True))
    connections = []
    for statements in (TABLES, (OBJECTS[0], "USE information_schema")):
        user, connect, end_lease = bank.issue("wiki")
        connections.append(connect(*statements))
        end_lease()
    assert await session.run(NAME, create_script("wiki", "u1", "openstack", is_new=True))
    assert not await session.run(NAME, create_script("wiki", "u2", "openstack", is_new=True))
    assert all(map(is_open, connections))

    bank.sql("DROP DATABASE wiki")
    assert await session.run(NAME, create_script("wiki", "u2", "openstack", is_new=True))
    assert (any(map(is_open, connections)), bank.has_user(user)) == (False, False)


async def test_user_stays_locked_if_its_lease_ends_while_a_table_cannot_be_searched(bank, session):
    bank.sql("CREATE DATABASE busy")
    user, connect, end_lease = bank.issue("busy")
    creating = asyncio.create_task(asyncio.to_thread(connect, "CREATE TABLE slow AS SELECT SLEEP(100) AS a"))
    while "User sleep" not in await asyncio.to_thread(bank.sql, "SELECT STATE FROM information_schema.PROCESSLIST"):
        assert not creating.done()
    end_lease()
    assert (bank.has_user(user), creating.done()) == (True, False)

    assert await session.run(NAME, disconnect_script(DatabaseUsers("busy", b"", "openstack")))
    with pytest.raises(pymysql.OperationalError):
        await creating


@pytest.mark.parametrize("state", ["DROP TABLE t", "LOCK TABLES t WRITE, v WRITE"])
async def test_broken_or_locked_view_keeps_its_definer_and_no_other_user(bank, state):
    bank.sql("CREATE OR REPLACE DATABASE broken")
    definer, connect, end_definer = bank.issue("broken")
    other, _, end_other = bank.issue("broken")
    with connect(*TABLES, OBJECTS[0], state):
        end_definer()
        end_other()
    assert (bank.has_user(definer), bank.has_user(other)) == (True, False)


@pytest.mark.parametrize("privilege", ["PROCESS", "CONNECTION ADMIN"])
async def test_closing_reports_a_user_of_openbao_that_has_only_one_of_its_two_privileges(bank, session, privilege):
    bank.sql(
        "CREATE DATABASE IF NOT EXISTS guarded",
        "CREATE OR REPLACE USER weak IDENTIFIED BY 'weak'",
        f"GRANT SELECT, CREATE USER, {privilege} ON *.* TO weak",
    )
    tenant = DatabaseTenant("openstack", "weak", f"127.0.0.1:{bank.stack.ports['mariadb']}")
    config = {**tenant.connection("weak"), "username": "weak"}
    openbao.connection(bank.stack).client().write_data(f"database/mariadb/config/{tenant.name}", data=config)
    _, connect, _ = bank.issue("guarded")
    with connect() as connection:
        assert not await session.run(NAME, disconnect_script(DatabaseUsers("guarded", b"", "weak")))
        assert is_open(connection)


async def test_user_of_another_template_is_closed_if_it_is_delivered_and_is_never_kept(bank, session):
    bank.sql("CREATE DATABASE custom")
    tenant = DatabaseTenant("openstack", "custom", f"127.0.0.1:{bank.stack.ports['mariadb']}")
    config = {**tenant.connection(mariadb.root_password(bank.stack)), "username_template": "app_{{random 8}}"}
    openbao.connection(bank.stack).client().write_data(f"database/mariadb/config/{tenant.name}", data=config)
    user, connect, end_lease = bank.issue("custom", "custom")
    connection = connect(*TABLES, OBJECTS[0])
    end_lease()
    assert await session.run(NAME, disconnect_script(DatabaseUsers("custom", user.encode(), "custom")))
    assert (is_open(connection), bank.has_user(user)) == (False, False)


async def test_connection_limit_counts_for_each_login(bank):
    bank.sql("CREATE DATABASE limited")
    (_, first, _), (_, second, _) = bank.issue("limited", limit=2), bank.issue("limited", limit=2)
    with first(), first(), second(), pytest.raises(pymysql.OperationalError, match="max_user_connections"):
        first()


async def test_statements_of_the_manual_lock_a_user_and_mend_a_dropped_definer(bank):
    bank.sql("CREATE DATABASE manual")
    user, connect, _ = bank.issue("manual")
    list_logins, lock, mend_account = blocks(ROOT / "docs/how-to/restore.md", "sql")
    (list_objects,) = blocks(ROOT / "docs/how-to/restore.md", "mysql")
    (list_connections,) = blocks(ROOT / "EARLIER_UPGRADES.md", "sql")

    def run(block):
        text = block.text.replace("invoices", "manual").replace("v-kubernetes-order.open-AbCdEfGh", user)
        return bank.sql(*text.split(";")[:-1])

    with connect(*TABLES, *OBJECTS) as connection:
        assert run(list_logins) == [user]
        run(lock)
        assert (run(list_logins), run(list_objects)) == ([], [])
        bank.sql(f"DROP USER '{user}'")
        assert run(list_objects) == ["VIEW", "TRIGGER", "PROCEDURE", "EVENT"]
        assert str(connection.thread_id()) in run(list_connections)
    run(mend_account)
    assert bank.sql("CALL manual.p(1)", "SELECT a FROM manual.v") == ["2"]

    bank.sql(f"DELETE FROM mysql.global_priv WHERE User='{user}'", "FLUSH PRIVILEGES")
    assert (run(list_logins), len(run(list_objects))) == ([], 4)
    run(mend_account)
    assert bank.sql("SELECT a FROM manual.v") == ["2"]


async def test_user_with_the_manuals_privileges_can_take_the_place_of_root(bank, session):
    bank.sql(
        "CREATE USER issuer IDENTIFIED BY 'its-password'",
        "GRANT CREATE USER, PROCESS, CONNECTION ADMIN ON *.* TO issuer",
        "GRANT SELECT ON mysql.* TO issuer",
        "GRANT ALL PRIVILEGES ON `team%`.* TO issuer WITH GRANT OPTION",
    )
    tenant = DatabaseTenant("openstack", "issuer", f"127.0.0.1:{bank.stack.ports['mariadb']}")
    config = {**tenant.connection("its-password"), "username": "issuer"}
    openbao.connection(bank.stack).client().write_data(f"database/mariadb/config/{tenant.name}", data=config)
    assert await session.run(NAME, create_script("team_a", "u1", "issuer", is_new=True))
    user, connect, end_lease = bank.issue("team_a", "issuer")
    connection = connect(*TABLES, *OBJECTS[:2])
    end_lease()
    assert await session.run(NAME, disconnect_script(DatabaseUsers("team_a", b"", "issuer"), drop_locked=True))
    assert (is_open(connection), bank.has_user(user)) == (False, True)
    assert await session.run(NAME, drop_script("team_a", "u1", "issuer", with_data=True))
    assert await session.run(NAME, cleanup_script("team_a", "issuer"))
    assert not bank.has_user(user)
