"""The commands and their options. `commands` has their functions. Exit codes:

0    success
1    failure: a missing order, a failed check, a timeout, or an unreachable cluster or Temporal
2    invalid arguments or settings
130  interrupted
"""

from __future__ import annotations

import gc
import importlib
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

import click
from click import Argument, Context, Option, Parameter

from worker.cli import FILES, arguments, errors
from workflows.api.kinds import KEYSTONE_SERVICE, MARIADB_DATABASE, Kind

PROGRAM = "c5c3-orders"
_KUBECTL_VERBS = {"get": "list", "describe": "explain", "resume": "unpause"}


def _kinds(ctx: Context) -> Sequence[Kind]:
    """The kinds of this invocation: those of `main(obj=registry)`, or the product's own."""
    return list(ctx.obj.resources.values()) if ctx.obj else arguments.KINDS


def _run(name: str, ctx: Context, given: dict[str, Any]) -> Any:
    gc.disable()  # imports leave no garbage, so collecting would only delay them
    try:
        from worker.cli import commands
    finally:
        gc.freeze()
        gc.enable()
    return commands.run(name, ctx.obj, given)


class _Program(click.Group):
    """Accepts options before the command, as kubectl does, and reports errors in the requested format."""

    def parse_args(self, ctx: Context, args: list[str]) -> list[str]:
        ctx.meta["json"] = bool(re.search(r" (-[Aw]*o[ =]?|--output[ =])json ", f" {' '.join(args)} "))
        args = [re.sub("^(-[no])=(?=.)", r"\1", each) for each in args]
        flags = tuple(flag for option in (*_COMMON, *_PLACE, _output()) for flag in option.opts)
        at = 0
        while at < len(args) and args[at].startswith(flags):
            at += 2 if args[at] in flags else 1
        end = at + 2 if args[at : at + 1] == [_plane.name] else at + 1
        with self._reported(ctx):
            return super().parse_args(ctx, [*args[at:end], *args[:at], *args[end:]] if at < len(args) else [])

    def invoke(self, ctx: Context) -> Any:
        with self._reported(ctx):
            return super().invoke(ctx)

    def resolve_command(self, ctx: Context, args: list[str]) -> tuple[str | None, click.Command | None, list[str]]:
        if args[0] in _KUBECTL_VERBS and not ctx.resilient_parsing:
            ctx.fail(f"No such command {args[0]!r}. Did you mean {_KUBECTL_VERBS[args[0]]!r}?")
        return super().resolve_command(ctx, args)

    def list_commands(self, ctx: Context) -> list[str]:
        return list(self.commands)

    @contextmanager
    def _reported(self, ctx: Context) -> Iterator[None]:
        try:
            yield
        except click.ClickException as error:
            ctx.exit(errors.report(error, as_json=ctx.meta["json"]))
        except KeyboardInterrupt:
            ctx.exit(130)


class _Verb(click.Command):
    """A command whose function is in `commands`. `resolve` checks the parameters that depend on each other."""

    def __init__(
        self, name: str, text: str, params: Sequence[Parameter], resolve: Callable[[Context], None] = lambda _: None
    ) -> None:
        super().__init__(name, params=[*params, *_COMMON], help=text)
        self._resolve = resolve

    def parse_args(self, ctx: Context, args: list[str]) -> list[str]:
        rest = super().parse_args(ctx, args)
        if not ctx.resilient_parsing:
            ctx.invoke(self._resolve, ctx)
        return rest

    def invoke(self, ctx: Context) -> None:
        ctx.exit(_run(str(self.name), ctx, ctx.params))


def _context_namespace(ctx: Context) -> str:
    from worker.cli import kubeconfig

    return kubeconfig.namespace(ctx.params["kubeconfig"], ctx.params["context"])


def _resolve_order(default_kind: str, ctx: Context) -> None:
    words, namespace, cluster = map(ctx.params.pop, ("order", "namespace", "cluster"))
    default = partial(_context_namespace, ctx)
    ctx.params["order"] = arguments.order(_kinds(ctx), words, namespace, cluster, default, default_kind)


def _resolve_list(ctx: Context) -> None:
    if ctx.params.pop("all_namespaces") and ctx.params["namespace"]:
        raise click.UsageError("--namespace and --all-namespaces exclude each other.")
    text = arguments.agreed("kind", ctx.params["kinds"], ctx.params.pop("kind"))
    ctx.params["kinds"] = {arguments.kind(_kinds(ctx), word) for word in text.split(",") if word}


def _complete_kind(ctx: Context, _: Parameter, typed: str) -> list[str]:
    names = [each.kind for each in _kinds(ctx)]
    short = [word for word, kind in arguments.SHORT_NAMES.items() if kind in names]
    matches = ([word for word in words if word.startswith(typed)] for words in (map(str.lower, names), names, short))
    return next(filter(None, matches), [])


def _complete_order(ctx: Context, param: Parameter, typed: str) -> list[str]:
    """Completes the kind, and after it the names on the cluster."""
    words = ctx.params.get("order") or ()
    if not words and "/" not in typed:
        return _complete_kind(ctx, param, typed)
    word = words[0] if words else typed.partition("/")[0]
    with suppress(click.ClickException):
        if len(words) < 2:
            given = {key: ctx.params[key] for key in ("kubeconfig", "context", "cluster")}
            given["kind"] = arguments.kind(_kinds(ctx), word)
            given["namespace"] = ctx.params["namespace"] or _context_namespace(ctx)
            found = (name if words else f"{word}/{name}" for name in _run("names", ctx, given))
            return [each for each in found if each.startswith(typed)]
    return []


def _output(*more: str) -> Option:
    return Option(["-o", "--output"], type=click.Choice(["text", "json", *more]), default="text", help="Output format.")


def _namespace(text: str) -> Option:
    return Option(["-n", "--namespace"], type=arguments.namespace, help=text)


def _duration(flag: str, default: str, text: str) -> Option:
    return Option([flag], type=arguments.duration, default=default, show_default=True, help=text)


_COMMON = (
    Option(
        ["--kubeconfig"],
        type=click.Path(path_type=Path, dir_okay=False),
        envvar="C5C3_KUBECONFIG",
        help="Default: KUBECONFIG, or ~/.kube/config.",
    ),
    Option(["--context"], metavar="NAME", help="The kubeconfig's context of the management cluster."),
    Option(
        ["--temporal-address"],
        metavar="HOST:PORT",
        envvar=["C5C3_TEMPORAL_ADDRESS", "TEMPORAL_ADDRESS"],
        help="Default: TEMPORAL_ADDRESS, or localhost:7233.",
    ),
    Option(
        ["--temporal-namespace"],
        metavar="NAME",
        envvar=["C5C3_TEMPORAL_NAMESPACE", "TEMPORAL_NAMESPACE"],
        help="Default: TEMPORAL_NAMESPACE, or 'default'.",
    ),
    Option(["--temporal-ui"], metavar="URL", envvar="TEMPORAL_UI", help="For links. Default: TEMPORAL_UI."),
    Option(["--task-queue"], metavar="NAME", help="The workers' task queue. Default: c5c3-orders."),
)
_PLACE = (
    _namespace("The order's namespace. Default: that of the kubeconfig's context."),
    Option(["--cluster"], metavar="NAME", help="The order's target cluster. Default: management."),
)
_TIMEOUT = _duration("--timeout", "60s", "How long to wait, such as 30s or 5m.")


def _on_order(name: str, text: str, *options: Option, default_kind: str = "") -> _Verb:
    """A command for one order. All of them take the same arguments."""
    order = Argument(["order"], nargs=-1, required=True, metavar="ORDER", shell_complete=_complete_order)
    text += f"\n\nORDER is {arguments.FORMS}." + (f" The default KIND is {default_kind}." if default_kind else "")
    return _Verb(name, text, [order, *_PLACE, *options, _output()], partial(_resolve_order, default_kind))


def _server(name: str, text: str) -> click.Command:
    """Passes all arguments, including --help, to the program that `python -m NAME` starts."""
    return click.Command(
        name,
        callback=lambda argv: importlib.import_module(f"{name}.__main__").main(argv, prog=f"{PROGRAM} {name}"),
        params=[Argument(["argv"], nargs=-1, type=click.UNPROCESSED)],
        context_settings={"ignore_unknown_options": True},
        add_help_option=False,
        help=text,
    )


@click.command("completion")
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
def _completion(shell: str) -> None:
    """Print the script for a shell's tab completion.

    \b
    ~/.bashrc:                   source <(c5c3-orders completion bash)
    ~/.zshrc, after compinit:    source <(c5c3-orders completion zsh)
    ~/.config/fish/config.fish:  c5c3-orders completion fish | source
    """
    from click.shell_completion import shell_complete

    shell_complete(main, {}, PROGRAM, "_C5C3_ORDERS_COMPLETE", f"{shell}_source")


@click.group("plane")
def _plane() -> None:
    """Describe an existing OpenStack as a ControlPlane."""


@_plane.command("init")
@click.argument("name", type=arguments.object_name)
@click.option(
    "-n", "--namespace", type=arguments.object_name, metavar="NAME", help="Default: that of the kubeconfig's context."
)
@click.option("--os-cloud", metavar="NAME", help="The admin's cloud in clouds.yaml. Default: OS_CLOUD.")
@click.option(
    "--assign",
    type=arguments.assignment,
    multiple=True,
    metavar="NAMESPACE[@CLUSTER][=ROLE,...]",
    help="A namespace that may order, and the roles that it may request. Repeatable.",
)
@click.option(
    "--allow-services",
    type=arguments.object_name,
    multiple=True,
    metavar="NAMESPACE",
    help="A namespace that may order KeystoneServices, and so any role. Repeatable.",
)
@click.option("--without-secret", is_flag=True, help="Print the ControlPlane alone, for Git.")
def _init_plane(namespace: str | None, **given: Any) -> None:
    """Print a Secret and a ControlPlane for `kubectl apply -f -`.

    The admin's login is read as `openstack` reads it: from clouds.yaml, secure.yaml and the OS_* variables. It is tried
    once. Nothing is written.
    """
    from worker.cli import kubeconfig

    if not (namespace := namespace or kubeconfig.namespace(None, None)):
        raise click.UsageError("The plane lacks the namespace. Add -n NAMESPACE.")
    from worker.cli.plane import init

    click.echo(init.manifests(namespace=namespace, **given), nl=False)


def _version(ctx: Context, _: Parameter, wanted: bool) -> None:
    if wanted and not ctx.resilient_parsing:
        from worker.runtime.release import version

        click.echo(f"{PROGRAM} {version()}")
        ctx.exit()


_COMMANDS = (
    _Verb(
        "list",
        "List the orders of all clusters, and the served ControlPlanes.",
        [
            Argument(["kinds"], required=False, metavar="[KIND[,KIND]...]", shell_complete=_complete_kind),
            Option(["--kind"], metavar="KIND", shell_complete=_complete_kind, help="Only orders of this kind."),
            _namespace("Only orders in this namespace."),
            Option(["-A", "--all-namespaces"], is_flag=True, help="Orders in all namespaces (the default)."),
            Option(["--cluster"], metavar="NAME", default="all", help="management, a target, or all (the default)."),
            Option(["--not-ready"], is_flag=True, help="Only orders that are not Ready."),
            Option(["--reason"], metavar="REASON", help="Only orders with this reason on a condition."),
            Option(["-w", "--watch", "follow"], is_flag=True, help="After the list, print a line for every change."),
            _output("wide"),
        ],
        _resolve_list,
    ),
    _on_order("explain", "Show an order's conditions, remedies, children and steps."),
    _on_order(
        "wait",
        "Wait until an order is Ready or deleted.",
        Option(
            ["--for", "goal"],
            type=arguments.goal,
            default="ready",
            help="ready (the default), delete, or condition=TYPE[=False].",
        ),
        _TIMEOUT,
    ),
    _on_order(
        "resync",
        "Reconcile an order now and show the result.",
        _TIMEOUT,
        Option(["--no-wait"], is_flag=True, help="Do not wait for the result."),
    ),
    _on_order("rotate", "Replace an order's credential.", _TIMEOUT, default_kind=KEYSTONE_SERVICE.kind),
    _on_order("refresh", "Fetch a new credential for a MariaDBDatabase.", _TIMEOUT, default_kind=MARIADB_DATABASE.kind),
    _on_order("pause", "Stop all writes for an order, including its deletion."),
    _on_order("unpause", "Resume a paused order."),
    _Verb(
        "doctor",
        "Check the installation and suggest remedies. Read-only.",
        [
            Option(["--operator-namespace"], metavar="NAME", help="The product's namespace. Default: c5c3-system."),
            Option(
                ["--service-account"], metavar="NAME", default="", help="Its ServiceAccount. Default: c5c3-operator."
            ),
            _duration("--stuck-after", "10m", "How long a deletion may take."),
            _output(),
        ],
    ),
    _Verb(
        "audit",
        "Compare Keystone and OpenBao with the orders. Read-only.\n\nOpenBao is reached as `bao` reaches it, by"
        " BAO_ADDR and BAO_TOKEN. The exit code is 1 after a finding or an error.",
        [
            Option(["--plane"], metavar="[NAMESPACE/]NAME", help="Only this ControlPlane."),
            Option(["--os-cloud"], metavar="NAME", help="An admin's cloud in clouds.yaml. Default: the plane's login."),
            _output(),
        ],
    ),
    _plane,
    _server("worker", "Run the worker, which reconciles orders."),
    _server("watcher", "Run the watcher, which signals changes to the workflows."),
    click.Command("files", callback=lambda: click.echo(FILES), help="Print the folder with docs/ and deploy/."),
    _completion,
)

main = _Program(
    PROGRAM,
    _COMMANDS,
    help="Inspect, repair and serve the orders of an OpenStack control plane.",
    epilog="\b\nExamples:\n  c5c3-orders list --not-ready\n  c5c3-orders explain keystoneproject/reporting -n team-a"
    "\n\n\b\nShort names of kinds:\n" + "\n".join(f"  {a:<12}{b}" for a, b in arguments.SHORT_NAMES.items()),
    params=[Option(["--version"], is_flag=True, expose_value=False, callback=_version, help="Show the version.")],
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 110},
)

if __name__ == "__main__":
    main(prog_name=PROGRAM)
