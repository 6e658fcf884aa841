"""Whatever name a tenant chooses, a suggested command is shown with the intended arguments, or not at all."""

import shlex
from datetime import UTC, datetime

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st
from markdown_it import MarkdownIt

from activities.api.specs.keystoneproject import KeystoneProjectSpec
from activities.api.steps.decision import Observed
from activities.api.text.commands import NOT_SHOWN, command_spans, on_one_line, shorten
from activities.kinds.keystoneproject.decide import decide
from tests.support.command_line import given_options
from tests.support.pasting import HOSTILE_NAMES, pasted_arguments
from tests.support.things import order, plane
from worker.cli.listing.table import TITLES, Table
from worker.cli.output import show
from workflows import display
from workflows.schedule import NextWait, ReconcileResult

ORDER, PLANE = order(), plane()
ASSIGN = f"c5c3-orders plane assign {PLANE.key} {ORDER.namespace}"
RENAME = "openstack project set"
PIECES = (
    *"'\"`\\$;&|<>()*_#!.:- \t\n\r\x1b\xa0\u2028\u202eaé",
    *("  ", "``", " `", ". ", "; ", " (", "&#39;", "$(id)", "</html>", "but got 500 instead: ", "https://", "--"),
    *(" `kubectl get '", ": kubectl get ", "run c5c3-orders explain ", '{"error":{"title":"\\u0027"}}'),
)
ANY_NAME = st.lists(st.sampled_from(PIECES) | st.characters(codec="utf-8"), min_size=1, max_size=12).map("".join)


def for_any_name(test):
    for name in HOSTILE_NAMES:
        test = example(name=name, size=60)(test)
    seeded = settings(max_examples=200, derandomize=True, database=None, deadline=None)
    return seeded(given(name=ANY_NAME, size=st.integers(20, 500))(test))


def not_allowed(name):
    spec = KeystoneProjectSpec(control_plane_ref={"name": "cp"}, project_name=name, existing=True)
    return decide(ORDER, spec, PLANE, Observed(now=datetime.now(UTC))).verdict


def suggestions(name):
    """Returns a status message and a remedy of `audit`, each with the start of its command and all of it."""
    option = f"--project{'=' if name.startswith('-') else ' '}{shlex.quote(name)}"
    rename = f"{RENAME} --name={shlex.quote(name)} 1234"
    return (
        (not_allowed(name).message, ASSIGN, f"`{ASSIGN} {option}`"),
        (f"Rename the project {name!r} in the order. Otherwise: {rename}", RENAME, rename),
    )


def assert_whole_or_absent(lines, start, command):
    assert [line for line in lines if start in line and command not in line] == []
    # A command that was broken after its first word would leave a line that starts with the rest.
    assert (start.split(" ", 1)[1] in " ".join(lines)) == any(command in line for line in lines)


def rendered(markdown):
    """Returns the text of each code span as a browser shows it, and fails if the prose has a part of a command."""
    tokens = [token for block in MarkdownIt().parse(markdown) for token in block.children or ()]
    assert not [token for token in tokens if token.type != "code_inline" and "--" in token.content]
    return [" ".join(token.content.split()) for token in tokens if token.type == "code_inline"]


@for_any_name
def test_status_has_the_name_as_one_argument(name, size):
    message = not_allowed(name).message
    arguments = shlex.split(message[message.index(ASSIGN) : message.rindex("`")])
    assert arguments in ([*ASSIGN.split(), "--project", name], [*ASSIGN.split(), f"--project={name}"])


@for_any_name
def test_cli_prints_the_whole_command_on_one_line_at_any_width(name, size):
    for message, start, command in suggestions(name):
        row = dict.fromkeys(TITLES, "False") | {"MESSAGE": message}
        with given_options("--kubeconfig=k", "--context=prod"):
            paragraph = [line.plain for line in show.wrap_lines(show.styled(message), size)]
            listed = [line.plain for line in Table([row], size).render(row)]
        assert_whole_or_absent(paragraph, start, command)
        assert_whole_or_absent(listed, start, command)
        assert not name.isprintable() or any(command in line for line in paragraph)


@for_any_name
def test_ui_shows_the_whole_command_as_code_and_no_part_of_it_in_a_summary(name, size):
    for message, start, command in suggestions(name):
        result = ReconcileResult(verdicts=(not_allowed(name).model_copy(update={"message": message}),))
        spans = rendered(display.details("Waiting", result, NextWait(), in_grace=False))
        assert_whole_or_absent(spans, start, command)
        assert name not in HOSTILE_NAMES or any(command in span for span in spans)
        assert start.split()[0] + " p" not in display.plain_summary(message)


@for_any_name
def test_shortened_message_ends_before_or_after_the_command(name, size):
    for message, start, command in suggestions(name):
        short = shorten(f"{message}. {'More. ' * 100}", size)
        assert len(short.encode()) <= size
        assert_whole_or_absent([short], start, command)


@pytest.mark.parametrize("name", HOSTILE_NAMES)
def test_shell_runs_one_command_with_the_name_unchanged(name):
    assert pasted_arguments(show.styled(not_allowed(name).message).plain) == [*ASSIGN.split()[1:], "--project", name]


def test_only_the_command_with_a_control_character_is_left_out():
    message = "Run `kubectl get 'a\tb'`,\nand then `kubectl get 'a b'`."
    assert on_one_line(message) == f"Run {NOT_SHOWN}, and then `kubectl get 'a b'`."


@pytest.mark.parametrize("piece", [" `a'", ' `"', "run kubectl ", "run kubectl '"])
def test_search_of_a_large_message_with_many_false_starts_finishes(piece):
    """A quadratic search would exceed the test's timeout."""
    assert command_spans(piece * 100_000)
