"""Builds the step context of a MariaDBDatabase."""

from __future__ import annotations

from typing import Any

from activities.kinds.mariadbdatabase.context import DatabaseContext
from tests.support.decisions.databases import plane
from tests.support.steps.contexts import context
from workflows.api.kinds import MARIADB_DATABASE


def database_context(**order: Any) -> DatabaseContext:
    return DatabaseContext.of(context(MARIADB_DATABASE, over=plane(), **order))
