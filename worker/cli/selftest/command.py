"""The options of `selftest`."""

from __future__ import annotations

import click
from click import Context, Option

from worker.cli import verbs
from worker.cli.manifests.commands import PLANE, ROLES, roles_of


def _resolve(ctx: Context) -> None:
    ctx.params["roles"] = roles_of(ctx.params["roles"])
    ctx.params["namespace"] = ctx.params["namespace"] or verbs.context_namespace(ctx)
    if not ctx.params["namespace"]:
        raise click.UsageError("Name a namespace that may order from the plane, with -n.")


selftest = verbs.Verb(
    "selftest",
    "Order a team, log in, rotate its credential, and delete it again.\n\nIt needs only the role edit in a namespace"
    " that may order from the plane. The team has a random name, and is also deleted after a failure or Ctrl-C."
    " The exit code is 1 if a step fails.",
    [
        verbs.namespace("The namespace for the orders. Default: that of the kubeconfig's context."),
        PLANE,
        ROLES,
        Option(["--auth-url"], metavar="URL", help="Keystone's address, if the delivered one works only in a cluster."),
        verbs.duration("--timeout", "2m", "How long each step may wait."),
        verbs.output(),
    ],
    _resolve,
)
