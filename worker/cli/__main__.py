"""The commands and their options. `commands` finds and runs their functions. Exit codes:

0    success
1    failure: a missing order, a failed check, a timeout, or an unreachable system
2    invalid arguments or settings
130  interrupted
"""

import importlib
import json
import os
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

import click
from click import Argument, Context, Option, Parameter

from activities.api.kubernetes.kinds import KEYSTONE_SERVICE, MARIADB_DATABASE
from activities.api.text.commands import on_one_line
from worker.cli import FILES, arguments, resolve, verbs
from worker.cli.manifests.commands import install, new
from worker.cli.output.errors import CommandError, print_stderr
from worker.cli.plane.group import plane
from worker.cli.selftest.command import selftest
from worker.cli.verbs import PLACE, TIMEOUT, ClusterCommand, MainGroup, output
from worker.runtime.imports import importing

PROGRAM = "c5c3-orders"
_ORDER = f"ORDER is {arguments.FORMS}."
_FILES = (
    Option(
        ["-f", "--filename"],
        multiple=True,
        metavar="PATH",
        shell_complete=verbs.complete_file,
        help="Select the orders in a file, a directory, or - (stdin).",
    ),
    Option(["-R", "--recursive"], is_flag=True, help="Read the directories in -f recursively."),
)
_OS_CLOUD = Option(
    ["--os-cloud"],
    metavar="NAME",
    help="A clouds.yaml entry with admin credentials. Default: the ControlPlane's admin credential.",
)
_OPERATOR_NAMESPACE = Option(
    ["--operator-namespace"], metavar="NAME", help="The operator's namespace. Default: c5c3-system."
)
_SELECTION = (
    Option(["-A", "--all-namespaces"], is_flag=True, help="Select orders in all namespaces."),
    Option(["-l", "--selector"], multiple=True, metavar="LABELS", help="Only orders with these labels, as in kubectl."),
    Option(["--plane"], metavar="[NAMESPACE/]NAME", help="Only orders of this ControlPlane."),
)


def _order_argument(metavar: str, *, required: bool = False) -> Argument:
    return Argument(["args"], nargs=-1, required=required, metavar=metavar, shell_complete=verbs.complete_order)


def _list_command(name: str, text: str, *, in_context: bool) -> ClusterCommand:
    options = [
        _order_argument("[KIND[,KIND]... | ORDER...]"),
        Option(["--kind"], metavar="KIND", shell_complete=verbs.complete_kind, help="Only orders of this kind."),
        verbs.namespace("Only orders in this namespace."),
        *_FILES,
        *_SELECTION,
        Option(["--cluster"], metavar="NAME", help="management, a target cluster, or all (the default)."),
        Option(["--not-ready"], is_flag=True, help="Only orders that are not Ready."),
        Option(["--reason"], metavar="REASON", help="Only orders with this reason on a condition."),
        Option(["-w", "--watch", "follow"], is_flag=True, help="After the list, print a line for every change."),
        output("wide", "name"),
    ]
    return ClusterCommand(name, f"{text}\n\n{_ORDER}", options, partial(resolve.list_arguments, in_context=in_context))


def _order_command(name: str, text: str, *options: Option, default_kind: str = "") -> ClusterCommand:
    """Returns a command that acts on one order. All of those take the same arguments."""
    text += f"\n\n{_ORDER}"
    if default_kind:
        text += f" The default KIND is {default_kind}."
    params = [_order_argument("ORDER", required=True), *PLACE, *options, output()]
    return ClusterCommand(name, text, params, partial(resolve.one_order, default_kind))


def _orders_command(name: str, text: str) -> ClusterCommand:
    params = [_order_argument("ORDER...", required=True), *PLACE, output()]
    return ClusterCommand(name, f"{text}\n\n{_ORDER}", params, resolve.several_orders)


def _passthrough_command(name: str, package: str, text: str) -> click.Command:
    """Returns a command that passes all its arguments, including --help, to `python -m PACKAGE`."""

    def start(argv: Sequence[str]) -> None:
        module = importlib.import_module(f"{package}.__main__")
        click.get_current_context().exit(module.main(argv, prog=f"{PROGRAM} {name}") or 0)

    return click.Command(
        name,
        callback=start,
        params=[Argument(["argv"], nargs=-1, type=click.UNPROCESSED, shell_complete=verbs.complete_file)],
        context_settings={"ignore_unknown_options": True},
        add_help_option=False,
        help=text,
    )


@click.command("completion")
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
def _completion(shell: str) -> None:
    """Print the tab completion script for a shell.

    \b
    ~/.bashrc:                   source <(c5c3-orders completion bash)
    ~/.zshrc, after compinit:    source <(c5c3-orders completion zsh)
    ~/.config/fish/config.fish:  c5c3-orders completion fish | source
    """
    from click.shell_completion import shell_complete

    shell_complete(main, {}, PROGRAM, "_C5C3_ORDERS_COMPLETE", f"{shell}_source")


@click.command("version", params=[_OPERATOR_NAMESPACE, output(), *verbs.CLUSTER])
@click.option("--client", is_flag=True, help="Do not contact the cluster.")
def _version(output: str, client: bool, **where: Any) -> None:
    """Print the versions of the CLI and the operator.

    In text output, the operator's version goes to stderr. The command succeeds even if that version is unknown.
    """
    from worker.runtime.release import version

    versions = {"version": version()}
    if output == "text":
        click.echo(f"{PROGRAM} {version()}")
    if not client and (operator := _operator_version(**where)):
        versions["operatorVersion"] = on_one_line(operator)
        if output == "text":
            print_stderr(f"operator {operator}")
    if output == "json":
        click.echo(json.dumps(versions))
    elif output == "yaml":
        click.echo("\n".join(f"{key}: {value}" for key, value in versions.items()))


def _operator_version(kubeconfig: Path | None, context: str | None, operator_namespace: str | None) -> str:
    """Returns "" if no cluster is configured, or after printing why the version is unknown."""
    if not (kubeconfig or context or _has_default_cluster()):
        return ""
    with importing():
        from worker.cli import commands
        from worker.cli.cluster import operator_version
    try:
        namespace = commands.checked_settings(operator_namespace=operator_namespace).operator_namespace
        return operator_version.read(kubeconfig, context, namespace)
    except CommandError as error:
        print_stderr(f"operator version unknown: {error}")
        return ""


def _has_default_cluster() -> bool:
    """True in a pod or with a kubeconfig. This avoids the module `kubeconfig`, which imports the Kubernetes client."""
    is_named = any(map(os.environ.get, ("KUBECONFIG", "KUBERNETES_SERVICE_HOST")))
    return is_named or os.path.exists(os.path.expanduser("~/.kube/config"))


def _version_option(ctx: Context, _: Parameter, wanted: bool) -> None:
    if wanted and not ctx.resilient_parsing:
        ctx.invoke(_version, client=True)
        ctx.exit()


_FOR_TENANTS = (
    new,
    _list_command(
        "list",
        "List orders in all namespaces and clusters.\n\nAlso lists the ControlPlanes that c5c3-orders manages.",
        in_context=False,
    ),
    _list_command("get", "Like list, but defaults to the current namespace.", in_context=True),
    _order_command("explain", "Show an order's conditions, suggested fixes, child objects and steps."),
    _order_command("describe", "Alias for explain."),
    ClusterCommand(
        "wait",
        f"Wait until orders are Ready or deleted.\n\n{_ORDER} With --all, -A, -l or --plane, you can specify kinds but"
        " not names. -n alone selects all orders in that namespace.",
        [
            _order_argument("[ORDER...]"),
            *PLACE,
            *_FILES,
            Option(["--all", "everything"], is_flag=True, help="Select all orders in the namespace."),
            *_SELECTION,
            Option(
                ["--for", "goal"],
                type=arguments.parse_wait_goal,
                metavar="GOAL",
                default="ready",
                help="ready (the default), delete, or condition=TYPE[=False].",
            ),
            TIMEOUT,
            output(),
        ],
        resolve.wait_arguments,
    ),
    ClusterCommand(
        "credentials",
        f"Print one key of an order's Secret, using your own permissions.\n\n{_ORDER} The default KEY is"
        " clouds.yaml for Keystone credentials, and transport_url for a RabbitMQVhost. A MariaDBDatabase has the"
        " default url only with secret.formats: [URL], so otherwise specify a KEY such as password.",
        [_order_argument("ORDER [KEY]", required=True), *PLACE],
        resolve.order_and_key,
    ),
    ClusterCommand(
        "resync",
        f"Reconcile an order now, check Keystone for drift, and show the result.\n\n{_ORDER}",
        [
            _order_argument("[ORDER]"),
            *PLACE,
            Option(["--all", "everything"], is_flag=True, help="Resync all orders in the namespace."),
            verbs.duration("--timeout", "2m", "How long to wait, such as 30s or 5m."),
            Option(["--no-wait"], is_flag=True, help="Do not wait for the result."),
            output(),
        ],
        resolve.resync_arguments,
    ),
    _order_command(
        "rotate",
        "Replace an order's credential.\n\nWorks for Keystone credentials, databases and vhosts.",
        TIMEOUT,
        Option(
            ["--now"],
            is_flag=True,
            help="After a leak: revoke all older credentials immediately, and wait for the revocation.",
        ),
        default_kind=KEYSTONE_SERVICE.kind,
    ),
    _order_command(
        "refresh", "Like rotate, but only for a MariaDBDatabase.", TIMEOUT, default_kind=MARIADB_DATABASE.kind
    ),
    _orders_command("pause", "Pause reconciliation of orders, including their deletion."),
    _orders_command("unpause", "Resume paused orders."),
)
_FOR_PLATFORM_TEAMS = (
    install,
    plane,
    ClusterCommand(
        "revoke",
        "Revoke all access provisioned for a namespace, and reject its orders. No data is deleted.\n\nFor the platform"
        " team. Exits with code 1 unless all of that access is revoked or, with --undo, restored.",
        [
            Argument(["tenant"], metavar="NAMESPACE[@CLUSTER]"),
            Option(["--cluster"], metavar="NAME", help="The namespace's target cluster. Default: management."),
            Option(
                ["--plane"],
                metavar="[NAMESPACE/]NAME",
                help="Apply only to this ControlPlane and any others in the same namespace.",
            ),
            Option(
                ["--disable-projects"],
                is_flag=True,
                help="Also disable the projects that the namespace's orders created.",
            ),
            Option(["--undo"], is_flag=True, help="Restore access, with new credentials."),
            Option(["-y", "--yes"], is_flag=True, help="Skip the confirmation prompt."),
            verbs.duration("--timeout", "5m", "How long to wait for the result."),
            output(),
        ],
        resolve.revoke_arguments,
    ),
    ClusterCommand(
        "offboard",
        "Revoke a namespace's access, and optionally delete everything that its team has left.\n\nIt uses your own"
        " OpenStack admin credential, prints its plan, and can be run again at any point. Exits with code 1 if any"
        " access stays or, with --delete, any project.",
        [
            Argument(["tenant"], metavar="NAMESPACE[@CLUSTER]"),
            Option(["--cluster"], metavar="NAME", help="The namespace's target cluster. Default: management."),
            Option(
                ["--os-cloud"], metavar="NAME", help="A clouds.yaml entry with admin credentials. Default: OS_CLOUD."
            ),
            Option(
                ["--delete"],
                is_flag=True,
                help="Also delete the team's projects with their resources, its namespace and its assignment.",
            ),
            Option(
                ["--project", "named_projects"],
                type=arguments.project_id,
                multiple=True,
                metavar="ID",
                help="Delete this project although it has a manual role, or shares a network or image. Repeatable.",
            ),
            Option(["--dry-run"], is_flag=True, help="Only print the plan."),
            Option(["-y", "--yes"], is_flag=True, help="Skip the confirmation prompt."),
            verbs.duration("--timeout", "10m", "How long to wait for each step."),
        ],
        resolve.split_tenant,
    ),
    ClusterCommand(
        "report",
        "List each namespace's projects, schemas and vhosts, with their usage.\n\nThis includes retained ones, and"
        " changes nothing. Exits with code 1 if a service or cluster cannot be read.",
        [
            Option(["--plane"], metavar="[NAMESPACE/]NAME", help="Only this ControlPlane."),
            _OS_CLOUD,
            output("wide", "csv"),
        ],
    ),
    ClusterCommand(
        "hand-over",
        "Give a namespace the data and credentials that earlier namespaces of its name have left.\n\nFor the platform"
        " team. First verify that the namespace belongs to the same team. After a target cluster was rebuilt or"
        " restored, use --cluster with --all-namespaces.",
        [
            Argument(["tenant"], metavar="[NAMESPACE[@CLUSTER]]", required=False),
            Option(["--cluster"], metavar="NAME", help="The namespace's target cluster. Default: management."),
            Option(["-A", "--all-namespaces"], is_flag=True, help="Apply to all namespaces of the --cluster."),
            Option(
                ["--plane"],
                metavar="[NAMESPACE/]NAME",
                help="Apply only to this ControlPlane and any others in the same namespace.",
            ),
            Option(["--dry-run"], is_flag=True, help="Show the affected orders without handing anything over."),
            output(),
        ],
        resolve.hand_over_arguments,
    ),
    ClusterCommand(
        "doctor",
        "Check the installation and suggest fixes. Read-only.\n\n-o wide also lists the checks that have passed.",
        [
            _OPERATOR_NAMESPACE,
            Option(
                ["--service-account"],
                metavar="NAME",
                default="",
                help="The operator's ServiceAccount. Default: c5c3-operator.",
            ),
            verbs.namespace("For tenants: the namespace to check. Default: the current namespace."),
            verbs.duration("--stuck-after", "10m", "Report a deletion as stuck after this long."),
            output("wide"),
        ],
    ),
    selftest,
    ClusterCommand(
        "audit",
        "Compare Keystone and OpenBao with the orders. Neither is changed.\n\nLike `bao`, this command connects to"
        " OpenBao using BAO_ADDR and BAO_TOKEN. Exits with code 1 if there is a finding or an error.",
        [
            Option(["--plane"], metavar="[NAMESPACE/]NAME", help="Only this ControlPlane."),
            _OS_CLOUD,
            Option(
                ["--resync", "with_resync"],
                is_flag=True,
                help="Resync the affected orders, so that their status reports the findings.",
            ),
            Option(
                ["--accept-role", "accepted_roles"],
                multiple=True,
                metavar="NAME",
                help="A role that may be granted without an order, such as rating. Repeatable.",
            ),
            Option(
                ["--accept-trustee", "accepted_trustees"],
                multiple=True,
                metavar="USER",
                help="The name or ID of a user who may be given trusts, such as heat. Repeatable.",
            ),
            output(),
        ],
    ),
    ClusterCommand(
        "after-restore",
        "Prepare a restored cluster, so that K-ORC does not revert changes in Keystone.\n\nRun this while K-ORC and"
        " c5c3-orders are stopped. Once they are started, the orders get new credentials. Exits with code 1 if an"
        " object could not be prepared.",
        [
            Option(["--dry-run"], is_flag=True, help="Show the changes without applying them."),
            Option(["--keep-passwords"], is_flag=True, help="Keep the restored passwords, which may be outdated."),
            _OS_CLOUD,
            _OPERATOR_NAMESPACE,
            output(),
        ],
    ),
    _passthrough_command("openbao", "deploy.openbao", "Prepare OpenBao's mounts, roles and policies."),
)
_PROGRAMS = (
    _passthrough_command("run", "watcher.standalone", "Run the worker, the watcher and a built-in Temporal server."),
    _passthrough_command("worker", "worker", "Run the worker, which reconciles orders."),
    _passthrough_command("watcher", "watcher", "Run the watcher, which signals changes to the workflows."),
)
_OTHERS = (
    click.Command(
        "files", callback=lambda: click.echo(FILES), help="Print the directory that contains docs/ and deploy/."
    ),
    _completion,
    _version,
)

main = MainGroup(
    PROGRAM,
    {
        verbs.TENANTS: _FOR_TENANTS,
        "For platform teams": _FOR_PLATFORM_TEAMS,
        "Operator components": _PROGRAMS,
        "Other": _OTHERS,
    },
    help="Inspect and manage self-service OpenStack orders, and run the operator.",
    epilog="\b\nExamples:\n  c5c3-orders wait -f tenant.yaml"
    "\n  c5c3-orders list -n team-a --not-ready\n  c5c3-orders explain keystoneproject/reporting -n team-a"
    "\n\n\b\nShort names of kinds:\n"
    + "\n".join(f"  {short:<12}{kind}" for short, kind in arguments.SHORT_NAMES.items()),
    params=[
        Option(["--version"], is_flag=True, expose_value=False, callback=_version_option, help="Show the version.")
    ],
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 110},
)


def start() -> None:
    """Runs the CLI as a process."""
    if sys.argv[1:2] in (["credentials"], ["wait"], ["get"], ["list"]):
        # Scripts call these often, and they use less than half of what their modules and libraries import.
        sys.set_lazy_imports("all")
    main(prog_name=PROGRAM)


if __name__ == "__main__":
    start()
