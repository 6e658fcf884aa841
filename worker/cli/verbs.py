"""The parts that the commands share: the group, the options, and the completion of kinds and names."""

import difflib
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import click
from click import Context, Option, Parameter
from click.shell_completion import CompletionItem

from activities.api.kubernetes.kinds import Kind
from worker.cli import arguments
from worker.cli.output import errors, suggestions
from worker.runtime.imports import importing

TENANTS = "For tenants"
OTHER_KIND_ADVICE = "other kind"
"""The key in `ctx.meta` of the advice to print if no kind was specified, and the default kind has no such order."""
_SUBSTITUTES = {
    "": {
        **{
            verb: f"Use kubectl to change orders: kubectl {verb} --help"
            for verb in ("apply", "create", "edit", "patch")
        },
        "delete remove rm": "Use kubectl to change orders: kubectl delete --help",
        "events inspect logs show status trace": "Did you mean 'explain'?",
        "check diagnose": "Did you mean 'doctor'?",
        "suspend": "Did you mean 'pause'?",
        "resume": "Did you mean 'unpause'?",
        "reconcile sync": "Did you mean 'resync'?",
        "renew": "Did you mean 'rotate'?",
        "protect unprotect": (
            "The annotation c5c3.io/deletion-protection protects an order. See docs/how-to/deletion-protection.md"
        ),
        "uninstall": "To uninstall c5c3-orders, see docs/how-to/uninstall.md",
    },
    "plane": {
        "get list ls": "To list ControlPlanes: c5c3-orders list controlplanes",
        "describe explain show status": "To show a ControlPlane: c5c3-orders explain ControlPlane NAMESPACE/NAME",
        "create new": "Did you mean 'init'?",
        "delete remove rm": "To delete a ControlPlane, see docs/how-to/planes.md",
    },
    "new": {
        "database db": "Copy the example in docs/kinds/mariadbdatabase.md, or use `new service` with --database",
        "vhost": "Copy the example in docs/kinds/rabbitmqvhost.md, or use `new service` with --vhost",
        "credential project role user": "`c5c3-orders new team` prints a project, a user, its role and a credential",
        "controlplane plane": "To print a ControlPlane: c5c3-orders plane init --help",
    },
}
"""The advice for commands that people expect, by group and by their space-separated names.

Without it, click would suggest a command with a similar spelling, such as `rotate` for `protect`.
"""
_GROUPS = ("plane", "new", "openbao")
"""The commands that have subcommands."""


def kinds(ctx: Context) -> Sequence[Kind]:
    """Returns the kinds of order: the product's own, or those of a registry that was passed as `main(obj=registry)`."""
    return list(ctx.obj.resources.values()) if ctx.obj else arguments.KINDS


def _run(name: str, ctx: Context, params: dict[str, Any]) -> Any:
    with importing():
        from worker.cli import commands
    return commands.run(name, ctx.obj, params)


class OrderedGroup(click.Group):
    """Lists its commands in the order of their definition, each with its whole first sentence."""

    def list_commands(self, ctx: Context) -> list[str]:
        return list(self.commands)

    def format_commands(self, ctx: Context, formatter: click.HelpFormatter) -> None:
        _write_commands(formatter, "Commands", self.commands.values())

    def resolve_command(self, ctx: Context, args: list[str]) -> tuple[str | None, click.Command | None, list[str]]:
        if not ctx.resilient_parsing and (advice := self._advice_for(args[0], is_subcommand=ctx.parent is not None)):
            ctx.fail(f"No such command {args[0]!r}. {advice}")
        return super().resolve_command(ctx, args)

    def _advice_for(self, word: str, *, is_subcommand: bool) -> str:
        """Returns what to use instead of an unknown command. If it is "", click suggests a similar spelling."""
        for words, advice in _SUBSTITUTES.get(str(self.name) if is_subcommand else "", {}).items():
            if word in words.split():
                return advice
        if is_subcommand and not difflib.get_close_matches(word, self.commands):
            return f"Available commands: {', '.join(self.commands)}."
        return ""


def _write_commands(formatter: click.HelpFormatter, title: str, commands: Iterable[click.Command]) -> None:
    with formatter.section(title):
        formatter.write_dl([(str(each.name), each.get_short_help_str(limit=sys.maxsize)) for each in commands])


class MainGroup(OrderedGroup):
    """Accepts options before the command, as kubectl does, and reports errors in the requested format.

    sections  the commands, under the titles that the help shows
    """

    def __init__(self, name: str, sections: Mapping[str, Sequence[click.Command]], **more: Any) -> None:
        super().__init__(name, [command for commands in sections.values() for command in commands], **more)
        self._sections = sections

    def format_commands(self, ctx: Context, formatter: click.HelpFormatter) -> None:
        for title, commands in self._sections.items():
            _write_commands(formatter, title, commands)

    def parse_args(self, ctx: Context, args: list[str]) -> list[str]:
        # Detect JSON output (`-o json`, `-ojson`, `-Ao json`, `--output=json`) here, because a usage error can occur
        # before click has parsed that option.
        ctx.meta["json"] = bool(re.search(r" (-[Aw]*o[ =]?|--output[ =])json ", f" {' '.join(args)} "))
        # Remove the `=` from `-n=shop` as kubectl does, because click would read the value as `=shop`.
        args = [re.sub("^(-[no])=(?=.)", r"\1", arg) for arg in args]
        with self._report_errors(ctx):
            return super().parse_args(ctx, _move_command_first(args))

    def invoke(self, ctx: Context) -> Any:
        with self._report_errors(ctx):
            return super().invoke(ctx)

    def resolve_command(self, ctx: Context, args: list[str]) -> tuple[str | None, click.Command | None, list[str]]:
        if args[0] == "help":
            args = [*args[1:], "--help"]
        return super().resolve_command(ctx, args)

    @contextmanager
    def _report_errors(self, ctx: Context) -> Iterator[None]:
        try:
            yield
        except click.ClickException as error:
            ctx.exit(errors.report(error, as_json=ctx.meta["json"]))
        except KeyboardInterrupt:
            ctx.exit(130)
        finally:
            # Flush now, because click handles a closed pipe quietly, whereas Python would report it at exit.
            print(end="", flush=True)


def _move_command_first(args: list[str]) -> list[str]:
    """Moves the command in front of the options: `-n shop list -o json` becomes `list -n shop -o json`.

    The result is empty if the arguments have no command.
    """
    flags = tuple(flag for option in (*COMMON, *PLACE, output()) for flag in option.opts)
    start = 0
    while start < len(args) and args[start].startswith(flags):
        # Skip two arguments for `-n shop`, and one if the value is attached, as in `-nshop`.
        start += 2 if args[start] in flags else 1
    if start >= len(args):
        return []
    end = start + 2 if args[start] in _GROUPS else start + 1
    return [*args[start:end], *args[:start], *args[end:]]


class ClusterCommand(click.Command):
    """A command that needs a cluster. `resolve` checks and combines the parameters that depend on each other."""

    def __init__(
        self, name: str, text: str, params: Sequence[Parameter], resolve: Callable[[Context], None] = lambda _: None
    ) -> None:
        super().__init__(name, params=[*params, *COMMON], help=text)
        self._resolve = resolve

    def parse_args(self, ctx: Context, args: list[str]) -> list[str]:
        rest = super().parse_args(ctx, args)
        if not ctx.resilient_parsing:
            ctx.invoke(self._resolve, ctx)
        return rest

    def invoke(self, ctx: Context) -> None:
        try:
            ctx.exit(_run(str(self.name), ctx, ctx.params))
        except errors.OrderNotFound as error:
            if advice := ctx.meta.get(OTHER_KIND_ADVICE):
                raise errors.CommandError(error.message, extra_lines=[advice]) from None
            raise


def context_namespace(ctx: Context) -> str:
    """Returns the namespace of the kubeconfig's context. Empty if it has none."""
    from worker.cli.cluster import kubeconfig

    return kubeconfig.namespace(ctx.params["kubeconfig"], ctx.params["context"])


def complete_kind(ctx: Context, _: Parameter, incomplete: str) -> list[str]:
    """Completes a kind in one spelling only, so that the shell does not offer each kind three times."""
    names = [kind.kind for kind in kinds(ctx)]
    short_names = [short for short, name in arguments.SHORT_NAMES.items() if name in names]
    for spellings in ([name.lower() for name in names], names, short_names):
        if matches := [spelling for spelling in spellings if spelling.startswith(incomplete)]:
            return matches
    return []


def complete_order(ctx: Context, param: Parameter, incomplete: str) -> list[str]:
    """Completes the kind, and after it the names of the orders that the cluster has."""
    earlier = ctx.params.get("args") or ()
    if earlier and arguments.is_whole_order(earlier[0]):
        earlier = ()
    if len(earlier) > 1:
        return []
    # If the kind is a separate argument, as in `ksuser ow<Tab>`, complete only the name.
    if earlier:
        candidates = _order_names(ctx, earlier[0])
    elif "/" in incomplete:
        # The kind is part of this argument, as in `ksuser/ow<Tab>`, so the candidates must include it.
        kind = incomplete.partition("/")[0]
        candidates = [f"{kind}/{name}" for name in _order_names(ctx, kind)]
    else:
        return complete_kind(ctx, param, incomplete)
    return [candidate for candidate in candidates if candidate.startswith(incomplete)]


def complete_file(_: Context, __: Parameter, incomplete: str) -> list[CompletionItem]:
    """Lets the shell complete a path."""
    return [CompletionItem(incomplete, type="file")]


def _order_names(ctx: Context, kind: str) -> list[str]:
    """Returns the names of the kind's orders. Empty after any error, because a completion cannot show one."""
    with suppress(click.ClickException):
        params = {key: ctx.params[key] for key in ("kubeconfig", "context", "cluster")}
        params["kind"] = arguments.kind(kinds(ctx), kind)
        params["namespace"] = ctx.params["namespace"] or context_namespace(ctx)
        return list(_run("names", ctx, params))
    return []


def output(*more: str) -> Option:
    return Option(
        ["-o", "--output"], type=click.Choice(["text", "json", "yaml", *more]), default="text", help="Output format."
    )


def namespace(text: str) -> Option:
    return Option(["-n", "--namespace"], type=arguments.namespace, help=text)


def duration(flag: str, default: str, text: str) -> Option:
    return Option([flag], type=arguments.duration, default=default, show_default=True, help=text)


CLUSTER = (
    Option(
        ["--kubeconfig"],
        type=click.Path(path_type=Path, dir_okay=False),
        envvar="C5C3_KUBECONFIG",
        callback=suggestions.remember_option,
        help="The kubeconfig file. Default: KUBECONFIG, or ~/.kube/config.",
    ),
    Option(
        ["--context"],
        metavar="NAME",
        callback=suggestions.remember_option,
        help="The kubeconfig context for the management cluster.",
    ),
)
COMMON = (
    *CLUSTER,
    Option(
        ["--temporal-address"],
        metavar="HOST:PORT",
        envvar=["C5C3_TEMPORAL_ADDRESS", "TEMPORAL_ADDRESS"],
        help="The Temporal server. Default: TEMPORAL_ADDRESS, or localhost:7233.",
    ),
    Option(
        ["--temporal-namespace"],
        metavar="NAME",
        envvar=["C5C3_TEMPORAL_NAMESPACE", "TEMPORAL_NAMESPACE"],
        help="The Temporal namespace. Default: TEMPORAL_NAMESPACE, or 'default'.",
    ),
    Option(
        ["--temporal-ui"],
        metavar="URL",
        envvar="TEMPORAL_UI",
        help="The Temporal UI URL, for links. Default: TEMPORAL_UI.",
    ),
    Option(["--task-queue"], metavar="NAME", help="The workers' task queue. Default: c5c3-orders."),
)
PLACE = (
    namespace("The order's namespace. Default: the current namespace."),
    Option(["--cluster"], metavar="NAME", help="The order's target cluster. Default: management."),
)
TIMEOUT = duration("--timeout", "60s", "How long to wait, such as 30s or 5m.")
