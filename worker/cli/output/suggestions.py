"""Adds the user's --kubeconfig and --context to suggested commands, because another cluster may have the same order.

This happens when text is printed, so it also covers the commands in an order's status. The options follow the name of
the program, where both kubectl and this CLI accept them.
"""

from __future__ import annotations

import re
import shlex

import click
from click.core import ParameterSource

_TENANT_VERBS = "new|list|get|explain|describe|wait|credentials|resync|rotate|refresh|pause|unpause"
_VERBS = {
    "c5c3-orders": f"{_TENANT_VERBS}|install|plane|revoke|doctor|selftest|audit|after-restore|version|openbao setup"
    "|(?<=start `c5c3-orders )run",
    "kubectl": "-n|annotate|apply|create|delete|describe|explain|get|label|patch",
}
_LIMITED_VERBS = f"{__name__}.verbs"
_END_OF_COMMAND = re.compile(r"[`|&]|[.,;] |$")
_RUNS_ELSEWHERE = {
    "c5c3-orders": re.compile(r"in a worker pod|` (on the same machine|with your own kubeconfig)"),
    "kubectl": re.compile(r"(`|\brun) on cluster "),
}
"""The words with which a text sends the user to a place where the options do not apply."""


def remember_option(ctx: click.Context, option: click.Parameter, value: object) -> object:
    """Records --kubeconfig or --context. It is the callback of these options."""
    # The next c5c3-orders command reads C5C3_KUBECONFIG too, but kubectl does not.
    is_inherited = ctx.get_parameter_source(str(option.name)) is ParameterSource.ENVIRONMENT
    if value:
        for program in ("kubectl",) if is_inherited else _VERBS:
            ctx.meta.setdefault(__name__, {}).setdefault(program, {})[option.opts[0]] = value
    return value


def limit_to_tenant_commands(namespace: str) -> None:
    """Keeps the options out of the platform team's commands, because they may select a target cluster."""
    if ctx := click.get_current_context(silent=True):
        ctx.meta[_LIMITED_VERBS] = {"c5c3-orders": _TENANT_VERBS, "kubectl": f"-n {re.escape(namespace)} |explain"}


def with_cluster_options(text: str) -> str:
    """Returns the text with the recorded options in each command that lacks them."""
    ctx = click.get_current_context(silent=True)
    meta = ctx.meta if ctx else {}
    for program, options in meta.get(__name__, {}).items():
        if not _RUNS_ELSEWHERE[program].search(text):
            text = _insert_options(text, program, meta.get(_LIMITED_VERBS, _VERBS)[program], options)
    return text


def _insert_options(text: str, program: str, verbs: str, options: dict[str, object]) -> str:
    def insert(match: re.Match[str]) -> str:
        arguments = _END_OF_COMMAND.split(text[match.end() :], maxsplit=1)[0]
        return shlex.join([program, *(f"{name}={value}" for name, value in options.items() if name not in arguments)])

    # A command after `--` runs in a pod.
    return re.sub(rf"(?<!-- )(?<![\w/-]){program}(?= ({verbs})\b)", insert, text)
