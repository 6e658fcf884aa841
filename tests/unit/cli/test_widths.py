"""Output on narrow terminals."""

import io

import pytest
from rich.console import Console

from tests.support.order_summaries import order
from worker.cli.listing import listing
from worker.cli.output import show


@pytest.mark.parametrize("width", range(60, 200, 10))
def test_a_list_has_the_name_the_reason_and_the_message_at_every_width(width: int) -> None:
    refused = order(("ProjectReady", "False", "ReferencedByApplicationCredentials", "Deletion waits " + "long " * 60))
    refused = refused.model_copy(update={"kind": "KeystoneApplicationCredential", "name": "nightly-export-of-reports"})
    out = io.StringIO()
    listing.print_table(Console(file=out, width=width), [refused])
    assert max(map(len, out.getvalue().splitlines())) <= width
    for part in ("team-a/nightly-export-of-reports", "ReferencedByApplicationCredentials", "Deletion waits"):
        assert part in out.getvalue()


@pytest.mark.parametrize("width", [40, 80, 120])
@pytest.mark.parametrize(
    ("text", "whole"),
    [
        ("Assign it with its roles: `{}`. Then wait.", "c5c3-orders plane assign openstack/cp team-a=member,reader"),
        ("To have it replaced: {}. Then wait.", "kubectl -n openstack label secret k-orc-clouds-yaml --overwrite a=b"),
        ("Its events have the cause ({}); and more", "kubectl -n openstack describe externalsecret shop-1234-database"),
        ("-> {}", "c5c3-orders explain KeystoneApplicationCredential:team-ext/nightly-export-of-reports"),
        ("It waits for the Secret {} to appear.", "openstack/" + "nightly-export-" * 5 + "credentials"),
    ],
)
def test_no_command_or_name_is_broken_across_lines(text: str, whole: str, width: int) -> None:
    out = io.StringIO()
    row = show.Row([show.styled("CredentialReady"), show.styled("False")], [show.styled(text.format(whole))])
    show.table(Console(file=out, width=width), [row])
    lines = out.getvalue().splitlines()
    assert [line for line in lines if whole in line]
    assert [line for line in lines if len(line) > width and whole not in line] == []
    assert out.getvalue().split() == ["CredentialReady", "False", *text.format(whole).split()]


def test_watch_output_that_starts_empty_fits_later_orders_into_the_terminal_width(monkeypatch, capsys) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    printer = listing.EventPrinter([], "text", "")
    for _ in range(2):
        printer.show(listing.OrderEvent(type="ADDED", order=order()))
    lines = capsys.readouterr().out.splitlines()
    assert max(map(len, lines)) <= 80
    assert sum(line.startswith("KIND") for line in lines) == 2
