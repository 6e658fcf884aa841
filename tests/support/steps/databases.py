"""Builds the step context of a MariaDBDatabase."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

from activities.kinds.mariadbdatabase.context import DatabaseContext
from tests.support.decisions.databases import plane
from tests.support.steps.contexts import context
from workflows.api.kinds import MARIADB_DATABASE


def session_with(run: AsyncMock) -> SimpleNamespace:
    """An OpenBao session in which `run` receives all SQL scripts, including the read-only ones."""
    return SimpleNamespace(run=run, query=run, revoke=AsyncMock())


def database_context(**order: Any) -> DatabaseContext:
    return DatabaseContext.from_context(context(MARIADB_DATABASE, over=plane(), **order))
