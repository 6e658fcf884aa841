"""Checks the existing projects that a namespace is to be allowed, and finds their ids."""

from __future__ import annotations

from collections.abc import Iterable

from worker.cli.arguments import ProjectName
from worker.cli.keystone.lists import KeystoneLister, Row
from worker.cli.output.errors import CommandError, print_stderr
from workflows.api.controlplane import ControlPlane
from workflows.keystone.projects import is_reserved
from workflows.keystone.provision.adoption import is_order_tag


class UnknownProject(CommandError):
    """Keystone has answered, and has no such project."""


def refuse_reserved(plane: ControlPlane, projects: Iterable[ProjectName]) -> None:
    for project in projects:
        if is_reserved(plane, project.name):
            raise CommandError(
                f"no order may use the project {project.name!r}, because the ControlPlane reserves that name", 2
            )


def find(lists: KeystoneLister, wanted: ProjectName) -> ProjectName:
    """Returns the project with its id. Raises UnknownProject, or KeystoneRequestError if a request fails."""
    domains = lists.all("/domains", name=wanted.domain)
    domain = _row_with_name(domains, wanted.domain, f"Keystone has no domain {wanted.domain!r}")
    projects = lists.all("/projects", name=wanted.name, domain_id=domain["id"])
    project = _row_with_name(
        projects, wanted.name, f"Keystone has no project {wanted}", "Use --project-domain to search another domain"
    )
    if wanted.id and wanted.id != project["id"]:
        raise UnknownProject(f"the project {wanted} has ID {project['id']}, not {wanted.id}")
    if not (project.get("enabled", True) and domain.get("enabled", True)):
        print_stderr(f"warning: the project {wanted} or its domain is disabled, so nobody can log in to it")
    if any(map(is_order_tag, project.get("tags") or ())):
        print_stderr(
            f"warning: the project {wanted} was created by an order. If that order still exists, the project will be"
            " shared with it"
        )
    return wanted._replace(id=project["id"])


def _row_with_name(rows: list[Row], name: str, missing: str, hint: str = "") -> Row:
    """Returns the row with exactly this name. Keystone's search also returns a name with another case or accents."""
    for row in rows:
        if row["name"] == name:
            return row
    if rows:
        hint = f"Did you mean {rows[0]['name']!r}?"
    raise UnknownProject(f"{missing}. {hint}" if hint else missing)
