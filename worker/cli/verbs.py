"""The parts that the commands share: the group, the options, and the completion of kinds and names."""

from __future__ import annotations

import gc
import re
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import click
from click import Context, Option, Parameter

from worker.cli import arguments, errors
from workflows.api.kinds import Kind

_OF_KUBECTL = ("apply", "create", "delete", "edit", "patch")
_GROUPS = ("plane", "openbao")
"""The commands that have subcommands."""


def kinds(ctx: Context) -> Sequence[Kind]:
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


class Group(click.Group):
    """Lists its commands in the order of their definition, each with its whole first sentence."""

    def list_commands(self, ctx: Context) -> list[str]:
        return list(self.commands)

    def format_commands(self, ctx: Context, formatter: click.HelpFormatter) -> None:
        rows = [(name, command.get_short_help_str(limit=sys.maxsize)) for name, command in self.commands.items()]
        with formatter.section("Commands"):
            formatter.write_dl(rows)


class Program(Group):
    """Accepts options before the command, as kubectl does, and reports errors in the requested format."""

    def parse_args(self, ctx: Context, args: list[str]) -> list[str]:
        ctx.meta["json"] = bool(re.search(r" (-[Aw]*o[ =]?|--output[ =])json ", f" {' '.join(args)} "))
        args = [re.sub("^(-[no])=(?=.)", r"\1", each) for each in args]
        flags = tuple(flag for option in (*COMMON, *PLACE, output()) for flag in option.opts)
        at = 0
        while at < len(args) and args[at].startswith(flags):
            at += 2 if args[at] in flags else 1
        end = at + 2 if args[at:] and args[at] in _GROUPS else at + 1
        with self._reported(ctx):
            return super().parse_args(ctx, [*args[at:end], *args[:at], *args[end:]] if at < len(args) else [])

    def invoke(self, ctx: Context) -> Any:
        with self._reported(ctx):
            return super().invoke(ctx)

    def resolve_command(self, ctx: Context, args: list[str]) -> tuple[str | None, click.Command | None, list[str]]:
        if args[0] in _OF_KUBECTL and not ctx.resilient_parsing:
            ctx.fail(f"No such command {args[0]!r}. Orders are written with kubectl: kubectl {args[0]} --help")
        if args[0] == "resume" and not ctx.resilient_parsing:
            ctx.fail("No such command 'resume'. Did you mean 'unpause'?")
        if args[0] == "help":
            return super().resolve_command(ctx, [*args[1:], "--help"])
        return super().resolve_command(ctx, args)

    @contextmanager
    def _reported(self, ctx: Context) -> Iterator[None]:
        try:
            yield
        except click.ClickException as error:
            ctx.exit(errors.report(error, as_json=ctx.meta["json"]))
        except KeyboardInterrupt:
            ctx.exit(130)


class Verb(click.Command):
    """A command whose function is in `commands`. `resolve` checks the parameters that depend on each other."""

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
        ctx.exit(_run(str(self.name), ctx, ctx.params))


def context_namespace(ctx: Context) -> str:
    from worker.cli import kubeconfig

    return kubeconfig.namespace(ctx.params["kubeconfig"], ctx.params["context"])


def complete_kind(ctx: Context, _: Parameter, typed: str) -> list[str]:
    names = [each.kind for each in kinds(ctx)]
    short = [word for word, kind in arguments.SHORT_NAMES.items() if kind in names]
    matches = ([word for word in words if word.startswith(typed)] for words in (map(str.lower, names), names, short))
    return next(filter(None, matches), [])


def complete_order(ctx: Context, param: Parameter, typed: str) -> list[str]:
    """Completes the kind, and after it the names on the cluster."""
    words = ctx.params.get("words") or ()
    if not words and "/" not in typed:
        return complete_kind(ctx, param, typed)
    word = words[0] if words else typed.partition("/")[0]
    with suppress(click.ClickException):
        if len(words) < 2:
            given = {key: ctx.params[key] for key in ("kubeconfig", "context", "cluster")}
            given["kind"] = arguments.kind(kinds(ctx), word)
            given["namespace"] = ctx.params["namespace"] or context_namespace(ctx)
            found = (name if words else f"{word}/{name}" for name in _run("names", ctx, given))
            return [each for each in found if each.startswith(typed)]
    return []


def output(*more: str) -> Option:
    return Option(
        ["-o", "--output"], type=click.Choice(["text", "json", "yaml", *more]), default="text", help="Output format."
    )


def namespace(text: str) -> Option:
    return Option(["-n", "--namespace"], type=arguments.namespace, help=text)


def duration(flag: str, default: str, text: str) -> Option:
    return Option([flag], type=arguments.duration, default=default, show_default=True, help=text)


COMMON = (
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
PLACE = (
    namespace("The order's namespace. Default: that of the kubeconfig's context."),
    Option(["--cluster"], metavar="NAME", help="The order's target cluster. Default: management."),
)
TIMEOUT = duration("--timeout", "60s", "How long to wait, such as 30s or 5m.")
