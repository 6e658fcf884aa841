"""The options of `selftest`."""

import click
from click import Context, Option

from worker.cli import verbs
from worker.cli.manifests.commands import PLANE, ROLES, roles_of


def _resolve(ctx: Context) -> None:
    ctx.params["roles"] = roles_of(ctx.params["roles"])
    ctx.params["namespace"] = ctx.params["namespace"] or verbs.context_namespace(ctx)
    if not ctx.params["namespace"]:
        raise click.UsageError("Use -n to specify a namespace that is allowed to order from the ControlPlane.")


selftest = verbs.ClusterCommand(
    "selftest",
    "Test the installation end to end with temporary orders.\n\nOrders a project, a user, role assignments and an"
    " application credential under a random name, logs in, rotates the credential, and deletes the orders. The orders"
    " are also deleted after a failure or Ctrl-C.\n\nRequires only the Kubernetes role `edit` in a namespace that is"
    " allowed to order from the ControlPlane. The exit code is 1 if a step fails.",
    [
        verbs.namespace("The namespace for the orders. Default: the namespace of the kubeconfig context."),
        PLANE,
        ROLES,
        Option(
            ["--auth-url"],
            metavar="URL",
            help="The Keystone URL to use if the URL in the Secret is reachable only inside the cluster.",
        ),
        verbs.duration("--timeout", "2m", "The maximum time to wait for each step."),
        verbs.output(),
    ],
    _resolve,
)
