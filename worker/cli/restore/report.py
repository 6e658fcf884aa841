"""The result of `after-restore`, its text, and the progress display."""

import sys
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import count

from rich.console import Console
from rich.progress import MofNCompleteColumn, Progress

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import KORC_ENDPOINT
from activities.api.kubernetes.meta import Model
from activities.api.steps.decision import mention, reference_to
from activities.keystone import korc
from activities.keystone.children import adoption, ids
from worker.cli.output import show
from worker.cli.output.errors import print_stderr
from worker.cli.output.suggestions import cli, with_cluster_options
from worker.cli.restore.inventory import order_of

_OBJECTS_PER_LINE = 500
_MOST_ERRORS = 10


class RepairCounts(Model):
    """The number of objects that have needed each repair."""

    statuses: int = 0
    finalizers: int = 0
    passwords: int = 0
    logins: int = 0
    credentials: int = 0
    newer_credentials: int = 0


class ReportEntry(Model):
    """A child that needs a person's attention. `order` is empty for a plane's own object."""

    order: str
    child: str
    message: str = ""
    command: str = ""


class RestoreReport(Model):
    """The result of the command.

    replaced    projects that K-ORC had replaced, because it was started before the command
    unfinished  children with which K-ORC goes on
    without_id  children whose id a person has to record
    failed      children on which the API server has refused a write
    unlisted    the Users whose application credentials could not be listed
    namespaces  the restored namespaces whose records have got their new UID
    """

    dry_run: bool
    objects: int
    changes: RepairCounts
    replaced: list[ReportEntry]
    unfinished: list[ReportEntry]
    without_id: list[ReportEntry]
    failed: list[ReportEntry]
    unlisted: list[ReportEntry]
    namespaces: tuple[str, ...] = ()


def entry(child: Child, message: str = "", command: str = "") -> ReportEntry:
    order = order_of(child)
    named = mention(reference_to(child))
    return ReportEntry(order=order.workflow_id if order else "", child=named, message=message, command=command)


def replaced_project_entry(project: Child) -> ReportEntry:
    return entry(
        project, f"switches back to project {ids.recorded_id(project)} from replacement project {project.status.id}"
    )


def without_id(child: Child) -> ReportEntry:
    declared = korc.declared_resource(child)
    resource = f"the {child.kind.kind.lower()} that was named {adoption.name_of(child)!r}"
    if child.kind == KORC_ENDPOINT:
        resource = f"the {declared['interface']} endpoint that had the URL {declared['url']!r}"
    return entry(child, resource, with_cluster_options(ids.command_to_record(child, "<ID>")))


@contextmanager
def progress(total: int) -> Iterator[Callable[[], None]]:
    """Yields the function that counts one finished object. Stderr gets a bar, or occasional lines in a log."""
    if sys.stderr.isatty():
        columns = (*Progress.get_default_columns(), MofNCompleteColumn())
        with Progress(*columns, console=Console(stderr=True), transient=True) as bar:
            yield partial(bar.advance, bar.add_task("objects", total=total))
        return
    numbers = count(1)

    def advance() -> None:
        done = next(numbers)
        if done % _OBJECTS_PER_LINE == 0:
            print_stderr(f"{done} of {total} objects")

    yield advance


def print_text(report: RestoreReport) -> None:
    console = show.console()
    changes = report.changes
    console.print(f"Checked {report.objects} objects. {'Would change' if report.dry_run else 'Changed'}:")
    console.print(f"{changes.statuses:>7}  statuses, so that K-ORC sends nothing to Keystone")
    console.print(f"{changes.finalizers:>7}  objects' finalizers, so that K-ORC can remove them")
    console.print(f"{changes.passwords:>7}  users, which get a new password once the operator starts")
    console.print(f"{changes.credentials:>7}  application credentials and vhost users, which are replaced too")
    console.print(
        f"{changes.newer_credentials:>7}  application credentials from after the backup, which orders take over"
    )
    console.print(f"{changes.logins:>7}  Secrets, so that K-ORC does not try outdated passwords")
    console.print(f"{len(report.namespaces):>7}  namespaces' records, so that their orders keep their resources")
    _print_entries(
        console,
        "K-ORC had replaced these projects. Each replacement keeps its roles, so delete the replacement"
        " once it is unused:",
        report.replaced,
    )
    _print_entries(
        console,
        "The backup does not show these resources as fully provisioned. K-ORC will create them, or grant their roles:",
        report.unfinished,
    )
    _print_entries(
        console,
        "The backup has no Keystone ID for these resources. Look each one up in Keystone, where it may have been"
        f" renamed. If it was deleted and should not be recreated, use the ID {korc.NO_ID}. Without an ID, K-ORC resets"
        " or creates the resource:",
        report.without_id,
    )
    _print_entries(
        console, "These objects could not be updated. Check that K-ORC and the restore have stopped:", report.failed
    )
    for error, users in Counter(each.message for each in report.unlisted).most_common(_MOST_ERRORS):
        console.print()
        show.paragraph(console, f"The application credentials of {users} of the users could not be listed: {error}")
    console.print()
    show.paragraph(console, _next_step(report))


def _print_entries(console: Console, title: str, entries: Sequence[ReportEntry]) -> None:
    if not entries:
        return
    console.print()
    show.paragraph(console, title)
    for each in entries:
        console.print(" ", show.styled(f"{each.order or each.child}: {each.message or each.child}"))
        if each.command:
            console.print("   ", show.styled(each.command))


def _next_step(report: RestoreReport) -> str:
    if report.without_id or report.failed:
        return "Resolve the problems above, then run this command again before you start K-ORC."
    if report.unlisted:
        return (
            "Run this command again when Keystone responds, if necessary with --os-cloud. Everything else is prepared,"
            " so you can also continue without it. In that case, delete the application credentials that `c5c3-orders"
            " audit` lists as granted without an order."
        )
    if report.dry_run:
        return "This was a dry run, so nothing was written."
    return (
        "Next: repeat each `revoke` that you ran after the backup, and start K-ORC and c5c3-orders."
        f" Once the orders have settled, repeat each `rotate --now` too, and run `{cli()} audit --resync`."
    )
