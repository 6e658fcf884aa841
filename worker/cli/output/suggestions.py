"""Adds the user's --kubeconfig and --context to suggested commands, because another cluster may have the same order.

This happens when text is printed, so it also covers the commands in an order's status. The options follow the name of
the program, where both kubectl and this CLI accept them.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable
from dataclasses import dataclass, field

import click
from click.core import ParameterSource

_CLI = "c5c3-orders"
_KUBECTL_VERBS = "-n|annotate|apply|create|delete|describe|explain|get|label|patch"
_END_OF_COMMAND = re.compile(r"[`|&]|[.,;] |$")


@dataclass
class _Invocation:
    """The running command's options, and a pattern for the verbs that get them, both by program."""

    options: dict[str, dict[str, object]] = field(default_factory=dict)
    verbs: dict[str, str] = field(default_factory=dict)
    tenant_verbs: str = ""
    advice_for_elsewhere: set[str] = field(default_factory=set)


def _invocation() -> _Invocation:
    ctx = click.get_current_context(silent=True)
    return ctx.meta.setdefault(__name__, _Invocation()) if ctx else _Invocation()


def remember_commands(names: Iterable[str], tenant_names: Iterable[str]) -> None:
    """Records the commands that accept the options, and those of them that tenants use."""
    _invocation().verbs = {_CLI: "|".join(names), "kubectl": _KUBECTL_VERBS}
    _invocation().tenant_verbs = "|".join(tenant_names)


def remember_option(ctx: click.Context, option: click.Parameter, value: object) -> object:
    """Records --kubeconfig or --context. It is the callback of these options."""
    # The next c5c3-orders command reads C5C3_KUBECONFIG too, but kubectl does not.
    is_inherited = ctx.get_parameter_source(str(option.name)) is ParameterSource.ENVIRONMENT
    if value:
        for program in ("kubectl",) if is_inherited else (_CLI, "kubectl"):
            _invocation().options.setdefault(program, {})[option.opts[0]] = value
    return value


def limit_to_tenant_commands(namespace: str) -> None:
    """Keeps the options out of the platform team's commands, because they may select a target cluster."""
    _invocation().verbs = {_CLI: _invocation().tenant_verbs, "kubectl": f"-n {re.escape(namespace)} |explain"}


def runs_elsewhere(advice: str) -> str:
    """Returns the advice, and keeps the options out of any text with it, because it is for another host or cluster."""
    _invocation().advice_for_elsewhere.add(advice)
    return advice


def run_command() -> str:
    """Returns `c5c3-orders run` with the options. It gets them only here, because texts also use it as a name."""
    return _insert_options(f"{_CLI} run", _CLI, "run")


def with_cluster_options(text: str) -> str:
    """Returns the text with the recorded options in each command that lacks them."""
    if not any(advice in text for advice in _invocation().advice_for_elsewhere):
        for program in _invocation().options:
            text = _insert_options(text, program, _invocation().verbs[program])
    return text


def _insert_options(text: str, program: str, verbs: str) -> str:
    def insert(match: re.Match[str]) -> str:
        arguments = _END_OF_COMMAND.split(text[match.end() :], maxsplit=1)[0]
        options = _invocation().options.get(program, {})
        return shlex.join([program, *(f"{name}={value}" for name, value in options.items() if name not in arguments)])

    # A command after `--` runs in a pod.
    return re.sub(rf"(?<!-- )(?<![\w/-]){program}(?= ({verbs})\b)", insert, text)
