"""Builds the step context of a MariaDBDatabase."""

from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

from activities.api.kubernetes.kinds import MARIADB_DATABASE, SECRET
from activities.api.planes.openbao import CLIENT, CLIENT_KEYS
from activities.kinds.mariadbdatabase.removal import SchemaDisposition
from activities.kinds.mariadbdatabase.sql import SchemaKey, SchemaName
from activities.kinds.mariadbdatabase.steps.context import DatabaseContext
from activities.kinds.mariadbdatabase.steps.replicas import ReplicatedServers
from activities.kinds.mariadbdatabase.steps.schema import DeletedSchema
from tests.support.decisions.databases import plane
from tests.support.steps.contexts import context


def session_with(run: AsyncMock) -> SimpleNamespace:
    """An OpenBao session in which `run` receives all SQL scripts, including the read-only ones."""
    return SimpleNamespace(run=run, query=run, revoke=AsyncMock())


def database_context(**order: Any) -> DatabaseContext:
    return DatabaseContext.from_context(context(MARIADB_DATABASE, over=plane(), **order))


def issue_certificate(ctx: DatabaseContext) -> None:
    ctx.replace_read(ctx.management, SECRET, "openstack", CLIENT, {"data": dict.fromkeys(CLIENT_KEYS, "eA==")})


def deleted_schema(ctx: DatabaseContext, disposition: SchemaDisposition, *, had_children: bool = True) -> DeletedSchema:
    return DeletedSchema(
        name=SchemaName("shop"),
        claim_name="claim",
        key=SchemaKey("key"),
        had_children=had_children,
        disposition=disposition,
        servers=ReplicatedServers(ctx),
    )
