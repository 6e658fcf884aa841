"""Adds the user's --kubeconfig and --context to the commands that the CLI builds.

Without them, a pasted command could act on another cluster that has the same order. The options are never added to a
message from a cluster, because a value in it can look like a command.
"""

import re
import shlex

import click
from click.core import ParameterSource

_CLI = "c5c3-orders"
_PROGRAM = re.compile(rf"\b({_CLI}|kubectl)(?= )")
# Not in click's context, because threads cannot see that.
_recorded: dict[str, dict[str, object]] = {_CLI: {}, "kubectl": {}}


def remember_option(ctx: click.Context, option: click.Parameter, value: object) -> object:
    """Records --kubeconfig or --context. It is the callback of these options."""
    # The next c5c3-orders command reads C5C3_KUBECONFIG too, but kubectl does not.
    is_inherited = ctx.get_parameter_source(str(option.name)) is ParameterSource.ENVIRONMENT
    for program, options in _recorded.items():
        options[option.opts[0]] = None if is_inherited and program == _CLI else value
        ctx.call_on_close(options.clear)
    return value


def cluster_options(program: str = "kubectl") -> list[str]:
    """Returns the options with which the program uses the cluster of the running command."""
    return [f"{name}={value}" for name, value in _recorded[program].items() if value]


def cli() -> str:
    """Returns the start of a `c5c3-orders` command."""
    return shlex.join([_CLI, *cluster_options(_CLI)])


def kubectl() -> str:
    """Returns the start of a `kubectl` command."""
    return shlex.join(["kubectl", *cluster_options()])


def with_cluster_options(own_text: str) -> str:
    """Adds the options to the first command in a text that has no value before that command."""
    return _PROGRAM.sub(lambda match: cli() if match[0] == _CLI else kubectl(), own_text, count=1)
