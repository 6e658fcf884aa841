"""The options of `install` and `new`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import click
from click import Argument, Option

from worker.cli import arguments, verbs

_LONGEST_PROJECT_NAME = 64
"""Keystone's limit, which also holds for the name of a domain."""
_LONGEST_DESCRIPTION = 255


def _items(text: str) -> list[str]:
    items = [item.strip() for item in text.split(",") if item.strip()]
    if not items:
        raise click.BadParameter("it is empty.")
    return items


def _namespaces(text: str) -> list[str]:
    return [arguments.object_name(item) for item in _items(text)]


def _flat(lists: Sequence[Sequence[str]]) -> list[str]:
    return list(dict.fromkeys(item for items in lists for item in items))


def _plane(text: str) -> tuple[str, str]:
    namespace, slash, name = text.partition("/")
    if not slash:
        raise click.BadParameter(f"{text!r} is not NAMESPACE/NAME, as in my-cloud/mine.")
    return arguments.object_name(namespace), arguments.object_name(name)


def _keystone_name(text: str) -> str:
    name = text.strip()
    if not name or len(name) > _LONGEST_PROJECT_NAME or "," in name:
        raise click.BadParameter(f"it must have 1 to {_LONGEST_PROJECT_NAME} characters, and no comma.")
    return name


@click.command(
    "install",
    params=[
        Option(
            ["--serve"],
            type=_namespaces,
            multiple=True,
            metavar="NAMESPACE",
            help="The namespace for your ControlPlane. Repeatable.",
        ),
        Option(
            ["--operator-namespace"],
            type=arguments.object_name,
            default="c5c3-system",
            envvar="C5C3_OPERATOR_NAMESPACE",
            metavar="NAME",
            help="The product's namespace. Default: c5c3-system.",
        ),
        *verbs.CLUSTER,
    ],
)
def install(serve: Sequence[Sequence[str]], **given: Any) -> None:
    """Print what `run` needs in the cluster.

    That is the namespaces, CRDs, roles and admission policies. Nothing is written. Never pipe this into `kubectl
    delete`, which would delete every order.

    \b
    c5c3-orders install --serve my-cloud | kubectl apply --server-side -f -
    """
    from worker.cli.manifests import install

    click.echo(install.manifests(serve=_flat(serve), **given), nl=False)


@click.group("new", cls=verbs.OrderedGroup)
def new() -> None:
    """Print orders, for Git or `kubectl apply -f -`."""


@new.command(
    "team",
    params=[
        Argument(["name"], type=arguments.object_name),
        Option(["--plane"], type=_plane, required=True, metavar="NAMESPACE/NAME", help="The ControlPlane."),
        Option(["-n", "--namespace"], type=arguments.object_name, metavar="NAME", help="Of the orders. Default: NAME."),
        Option(["--with-namespace"], is_flag=True, help="Print the Namespace too."),
        Option(["--project"], type=_keystone_name, metavar="NAME", help="Its name in Keystone. Default: NAME."),
        Option(["--description"], metavar="TEXT", help="The description of a new project."),
        Option(["--existing"], is_flag=True, help="Use a project that Keystone has already."),
        Option(
            ["--project-domain", "domain"],
            type=_keystone_name,
            metavar="DOMAIN",
            help="The existing project's domain. Default: the plane's.",
        ),
        Option(
            ["--role", "roles"],
            type=_items,
            multiple=True,
            metavar="NAME",
            help="A role on the project. Default: member. Repeatable.",
        ),
        Option(
            ["--group", "groups"],
            type=arguments.group_name,
            multiple=True,
            metavar="NAME[@DOMAIN]",
            help="A group of people that gets the roles too. Repeatable.",
        ),
        *verbs.CLUSTER,
    ],
)
def _team(project: str | None, description: str | None, existing: bool, domain: str | None, **given: Any) -> None:
    """Print a project, a user, its role and an application credential.

    A new project is retained: it stays in Keystone when its order is deleted. Nothing is written.

    \b
    c5c3-orders new team books --plane my-cloud/mine | kubectl apply -f -
    """
    if domain and not existing:
        raise click.UsageError("--project-domain needs --existing. A new project is made in the plane's domain.")
    if description and existing:
        raise click.UsageError("--description excludes --existing, because an existing project is never changed.")
    if len(description or "") > _LONGEST_DESCRIPTION:
        raise click.UsageError(f"--description has more than {_LONGEST_DESCRIPTION} characters.")
    fields = {
        "projectName": project,
        "description": description,
        "existing": existing,
        "domainName": domain,
        "deletionPolicy": None if existing else "Retain",
    }
    given["namespace"] = given["namespace"] or given["name"]
    given["roles"] = _flat(given["roles"]) or ["member"]
    given["groups"] = list(dict.fromkeys(given["groups"]))
    from worker.cli.manifests import team

    click.echo(team.manifests(project={key: value for key, value in fields.items() if value}, **given), nl=False)
