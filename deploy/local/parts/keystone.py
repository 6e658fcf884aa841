"""Keystone 30 in its own virtual environment, over MariaDB, behind uvicorn with TLS.

The database itself is queried to decide whether it needs initialising, so no marker can go stale. The schema compares
names ignoring case and accents, like a production Keystone on MySQL.
"""

import asyncio
import base64
import hashlib
import secrets
import ssl
from pathlib import Path

import pymysql

from deploy.local.authority import LOCAL_NAMES, Pair, authority, issue
from deploy.local.commands import password, run
from deploy.local.files import write_secret
from deploy.local.part import Part, Process, Stack, say
from deploy.local.parts import mariadb
from deploy.local.provide import venvs

REGION = "RegionOne"
INTERNAL_URL = "http://cp-keystone.openstack.svc:5000/v3"
"""The Service of the plane `cp`. Only K-ORC and the stand-ins reach it, through their proxy."""
_REMEDY = "check the log for the cause, or remove the instance's directory to start over"

# keystone reads the arguments of whatever program it runs in: it must not see uvicorn's.
# One thread, as is usual for Keystone. With more, a request can be refused while another one loads the policy.
# Garbage is collected seldom, and never among the objects of its start.
_WSGI = """import gc
import sys

gc.set_threshold(50_000)
sys.argv = sys.argv[:1]
from a2wsgi import WSGIMiddleware
from keystone.server.wsgi import initialize_public_application

application = WSGIMiddleware(initialize_public_application(), workers=1)
gc.freeze()
"""

# `keystone-manage db_sync` and `bootstrap` in one go: each alone spends seconds on importing keystone.
_MANAGE = """import gc
import sys

gc.disable()
from keystone.cmd import cli
from keystone.conf import CONF

file, *words = sys.argv[1:]
for command in (["db_sync"], ["bootstrap", *words]):
    CONF.clear()
    cli.main(argv=["keystone-manage", "--config-file", file, *command])
"""

_CONFIGURATION = """[DEFAULT]
use_stderr = true
default_log_levels = keystone=WARNING,oslo=WARNING,sqlalchemy=WARNING
public_endpoint = {url}

[api]
response_validation = ignore

[database]
connection = mysql+pymysql://keystone:{password}@127.0.0.1:{port}/keystone?charset=utf8mb3
max_pool_size = 20

[identity]
password_hash_rounds = 4

[token]
expiration = 14400

[fernet_tokens]
key_repository = {folder}/fernet

[fernet_receipts]
key_repository = {folder}/fernet

[credential]
key_repository = {folder}/credential

{sections}"""


def auth_url(stack: Stack, node: str = "keystone") -> str:
    """The `auth_url` for clients, or that of one node of a clustered stack."""
    return f"https://127.0.0.1:{stack.ports[node]}/v3"


def admin_password(stack: Stack) -> str:
    """The password of the user `admin`, generated once."""
    return password(_folder(stack) / "admin-password")


def authority_pair(stack: Stack) -> Pair:
    """The authority that Keystone's certificate is signed by."""
    return authority(_folder(stack) / "tls", "keystone-ca")


def rules_file(stack: Stack) -> Path:
    """More of keystone.conf, such as `[security_compliance]`. It is empty at first, and read at each start."""
    return _folder(stack) / "rules.conf"


class Keystone(Part):
    needs: tuple[str, ...] = ("mariadb",)
    patience = 120

    def __init__(self, name: str = "keystone") -> None:
        self.name = name
        self.port_names = (name,)
        self._begun: dict[Path, asyncio.Task[None]] = {}

    def sections(self, stack: Stack) -> str:
        """Returns the sections of keystone.conf in which a clustered stack differs."""
        return "[cache]\nenabled = true\nbackend = dogpile.cache.memory\n"

    async def prepare(self, stack: Stack) -> None:
        """The virtual environment (a minute, once for all instances), keys and configuration."""
        await venvs.provide(stack.home, "keystone")
        folder = _folder(stack)
        issue(authority_pair(stack), folder / "tls", "keystone", LOCAL_NAMES)
        write_secret(folder / "wsgi.py", _WSGI.encode())
        configuration = _CONFIGURATION.format(
            url=auth_url(stack).removesuffix("/v3"),
            password=password(folder / "database-password"),
            port=stack.ports["mariadb"],
            folder=folder,
            sections=self.sections(stack),
        )
        write_secret(folder / "keystone.conf", configuration.encode())
        rules_file(stack).touch()
        for kind in ("fernet", "credential"):
            for number in ("0", "1"):  # the staged key and the primary one
                if not (folder / kind / number).exists():
                    write_secret(folder / kind / number, base64.urlsafe_b64encode(secrets.token_bytes(32)))
            (folder / kind).chmod(0o700)  # or keystone warns at each start

    async def configure(self, stack: Stack) -> None:
        """Initialises the database in parallel with the server's start. The server needs it only for requests."""
        self._begun[stack.folder] = asyncio.create_task(_fill(stack))

    def process(self, stack: Stack) -> Process:
        """Runs a single process, because the ordinary cache is in its memory.

        With the cache, listing projects takes 0.04 s of CPU instead of 1.0 s (63 queries, mostly for the same token's
        roles). Writes invalidate the affected entries.

        gunicorn is avoided because its threads lost TLS connections and idle connections block its sync workers. The
        keep-alive timeout exceeds the clients', so the server never closes a connection during a request.
        """
        folder = _folder(stack)
        argv = (
            *(str(venvs.path(stack.home, "keystone") / "bin" / "python"), "-m", "uvicorn"),
            *("--host=127.0.0.1", f"--port={stack.ports[self.name]}"),
            f"--ssl-certfile={folder / 'tls' / 'keystone.crt'}",
            f"--ssl-keyfile={folder / 'tls' / 'keystone.key'}",
            *("--interface=asgi3", "--lifespan=off"),
            *("--timeout-keep-alive=300", "--timeout-graceful-shutdown=3"),
            "--log-level=info",  # a line for each request, which the benchmark counts
            "wsgi:application",
        )
        files = ("keystone.conf", "rules.conf", "wsgi.py", "tls/keystone.crt")
        read = hashlib.sha256(b"".join((folder / file).read_bytes() for file in files))
        return Process(argv, _variables(folder), folder, read.hexdigest())

    async def ready(self, stack: Stack) -> bool:
        """Whether the version document is served, over TLS that verifies."""
        return await asyncio.to_thread(_answers, auth_url(stack, self.name), authority_pair(stack).certificate)

    async def bootstrap(self, stack: Stack) -> None:
        """Waits for the database initialisation that `configure` started."""
        if begun := self._begun.pop(stack.folder, None):
            await begun


async def _fill(stack: Stack) -> None:
    """Creates schema, admin, roles and catalog unless they exist."""
    if await asyncio.to_thread(_filled, stack):
        return
    say("creating the database schema")
    folder = _folder(stack)
    await asyncio.to_thread(
        mariadb.execute,
        stack,
        ("CREATE DATABASE IF NOT EXISTS keystone CHARACTER SET utf8mb3 COLLATE utf8mb3_general_ci", ()),
        ("CREATE OR REPLACE USER 'keystone'@'%%' IDENTIFIED BY %s", (password(folder / "database-password"),)),
        ("GRANT ALL PRIVILEGES ON keystone.* TO 'keystone'@'%'", ()),
    )
    url = auth_url(stack)
    await run(
        venvs.path(stack.home, "keystone") / "bin" / "python",
        *("-c", _MANAGE, folder / "keystone.conf"),
        *("--bootstrap-username", "admin", "--bootstrap-project-name", "admin", "--bootstrap-role-name", "admin"),
        *("--bootstrap-service-name", "keystone", "--bootstrap-region-id", REGION),
        *("--bootstrap-public-url", url, "--bootstrap-internal-url", INTERNAL_URL, "--bootstrap-admin-url", url),
        env={**_variables(folder), "OS_BOOTSTRAP_PASSWORD": admin_password(stack)},
        remedy=_REMEDY,
    )


def _folder(stack: Stack) -> Path:
    return stack.folder / "keystone"


def _variables(folder: Path) -> dict[str, str]:
    return {
        "OS_KEYSTONE_CONFIG_DIR": str(folder),
        "OS_KEYSTONE_CONFIG_FILES": "keystone.conf;rules.conf",
        "PYTHONWARNINGS": "ignore",
    }


def _answers(url: str, certificate: Path) -> bool:
    from urllib.request import urlopen

    try:
        with urlopen(url, timeout=2, context=ssl.create_default_context(cafile=str(certificate))) as answer:
            return bool(answer.status == 200)
    except OSError:
        return False


def _filled(stack: Stack) -> bool:
    """The last thing that the bootstrap writes is the catalog's endpoints."""
    query = "SELECT COUNT(DISTINCT interface) FROM keystone.endpoint WHERE url = IF(interface = 'internal', %s, %s)"
    try:
        return bool(mariadb.execute(stack, (query, (INTERNAL_URL, auth_url(stack))))[0][0] == 3)
    except pymysql.MySQLError:
        return False


PARTS = (Keystone(),)
