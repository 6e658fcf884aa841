"""The errors that end a command, and the text of messages."""

import html
import json
import re
import shlex
import sys
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

import click
from click.core import ParameterSource

# -- response bodies ---------------------------------------------------------------------------------------------------
# Makes the HTTP response bodies that K-ORC quotes in a message readable. JSON output keeps the exact message.
#
# Keystone sends JSON, and a proxy in front of it HTML.

_BEFORE_BODY = re.compile(r"(but got \d{3} instead:\s*)")
_END_OF_PAGE = re.compile(r"</html>\s*", re.IGNORECASE)
_TITLE = re.compile(r"<title>([^<]*)</title>", re.IGNORECASE)
_TAG = re.compile(r"<[^<>]*>")


def simplify_bodies(message: str) -> str:
    """Returns the message with each quoted JSON error or HTML page replaced by its text. Other bodies stay."""
    parts = _BEFORE_BODY.split(message)
    # The split returns [text, separator, body, separator, body, ...], so the bodies are at even indexes from 2.
    for number in range(2, len(parts), 2):
        body = parts[number]
        parts[number] = _html_page_text(body) if body.startswith("<") else _json_error_text(body)
    return "".join(parts)


def _json_error_text(body: str) -> str:
    try:
        answer, end = json.JSONDecoder().raw_decode(body)
        error = answer["error"]
        text = ": ".join(error[key] for key in ("title", "message") if error.get(key))
    except ValueError, LookupError, TypeError, AttributeError, RecursionError:
        return body
    return text + body[end:].lstrip("\n") if text else body


def _html_page_text(body: str) -> str:
    page, *after = _END_OF_PAGE.split(body, maxsplit=1)
    title = _TITLE.search(page)
    text = " ".join(html.unescape(title[1] if title else _TAG.sub(" ", page)).split())
    return " ".join(filter(None, (text, *after)))


# -- suggested commands ------------------------------------------------------------------------------------------------
# Adds the user's --kubeconfig and --context to suggested commands, because another cluster may have the same order.
#
# This happens when text is printed, so it also covers the commands in an order's status. The options follow the name of
# the program, where both kubectl and this CLI accept them.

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


# -- errors ------------------------------------------------------------------------------------------------------------
# The errors that end a command, and messages on stderr.

CONTROL_CHARACTERS = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\ud800-\udfff]+")
"""Characters that control a terminal, break a line, change the direction of text, or cannot be encoded."""


class CommandError(click.ClickException):
    """The command has failed.

    `message` gives the reason, and `extra_lines` further reasons, each printed on its own line.
    """

    def __init__(self, message: str, exit_code: int = 1, extra_lines: Sequence[str] = ()) -> None:
        self.lines = (message, *extra_lines)
        super().__init__("\n".join(self.lines))
        self.code = exit_code


class OrderNotFound(CommandError):
    """The order that the arguments name does not exist."""


def report(error: click.ClickException, *, as_json: bool) -> int:
    """Prints the error and returns the exit code. Stderr always gets the text, because scripts capture stdout."""
    code = error.code if isinstance(error, CommandError) else error.exit_code
    if as_json:
        print(json.dumps(error_fields(error.format_message(), code)), flush=True)
    if isinstance(error, CommandError):
        for line in error.lines:
            print_stderr(f"error: {line}")
    else:
        error.show()
    return code


def error_fields(message: str, exit_code: int) -> dict[str, object]:
    """Returns the field `error`, which the JSON output of every failed command has."""
    return {"error": {"message": with_cluster_options(message), "exitCode": exit_code}}


def print_stderr(text: str) -> None:
    """Prints an error, a warning or a note on stderr."""
    print(sanitize_line(text), file=sys.stderr)


def sanitize_line(text: str) -> str:
    """Returns the text on one line without control characters, so that a cluster's text cannot control the terminal.

    All printed text passes through here, so this also completes the commands that it suggests.
    """
    return CONTROL_CHARACTERS.sub(" ", with_cluster_options(simplify_bodies(text))).strip()
