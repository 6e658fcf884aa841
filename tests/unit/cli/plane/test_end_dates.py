"""Mistakes in `plane assign --expires`."""

import click
import pytest

from worker.cli.arguments import Assignment, end_date
from worker.cli.output.errors import CommandError
from worker.cli.plane.assignment_editor import AssignmentEditor


def test_end_date_of_a_misspelled_namespace_creates_no_assignment():
    editor = AssignmentEditor([{"namespace": "bio"}], [])
    with pytest.raises(CommandError, match="Did you mean bio"):
        editor.assign([Assignment("boi", "", (), expires=end_date("2099-03-31"))])
    editor.assign([Assignment("bio", "", (), expires=end_date("2099-03-31"))])
    assert editor.entries == [{"namespace": "bio", "expiresAt": "2099-03-31T23:59:59Z"}]


def test_day_that_does_not_exist_is_quoted_as_typed():
    with pytest.raises(click.BadParameter, match="'2099-02-30' is not"):
        end_date("2099-02-30")
