"""Runs `report`, and prints it as a table, as CSV or as JSON."""

import csv
import re
import sys
from collections.abc import Callable, Sequence

from rich.cells import cell_len, set_cell_size
from rich.console import Console
from rich.progress import Progress

from activities.api.orders.declaration import DeclaredKinds
from activities.api.text.commands import on_one_line
from activities.api.text.times import rfc3339
from worker.cli.audit.inventory import read_inventory
from worker.cli.cluster.clients import CliClients
from worker.cli.keystone import config
from worker.cli.output import show
from worker.cli.output.errors import print_stderr
from worker.cli.output.names import qualified_namespace
from worker.cli.report.report import ReportReader
from worker.cli.report.rows import Row

_UNKNOWN = "unknown"
_QUOTAS = {
    "instances": ("compute", "instances"),
    "cores": ("compute", "cores"),
    "ram_mib": ("compute", "ram"),
    "volumes": ("volume", "volumes"),
    "gigabytes": ("volume", "gigabytes"),
    "networks": ("network", "network"),
    "routers": ("network", "router"),
    "floating_ips": ("network", "floatingip"),
}
"""The quotas that have a column. JSON has all."""
_WIDTH = 120

type Columns = dict[str, Callable[[Row], str]]


async def run(clients: CliClients, *, plane: str | None, os_cloud: str | None, output: str) -> int:
    cloud = config.load(os_cloud) if os_cloud else None
    clusters = await clients.clusters()
    registry = DeclaredKinds(*(kind for kind in clients.registry if kind.removal))
    with Progress(console=Console(stderr=True), transient=True, disable=not sys.stderr.isatty()) as progress:
        listing = progress.add_task("Listing orders and their children", total=None)
        inventory = await read_inventory(clusters, registry)
        progress.remove_task(listing)
        report = await ReportReader(clusters.management, registry, inventory, cloud, progress).read(plane)
    if output in show.DATA:
        show.print_data(report, output, "\n".join(report.errors))
    elif output == "csv":
        print_csv(report.rows)
    else:
        print_table(report.rows, is_wide=output == "wide")
    for error in report.errors if output not in show.DATA else ():
        print_stderr(f"error: {error}")
    return 0 if report.complete else 1


def print_csv(rows: Sequence[Row]) -> None:
    names = ("control_plane", "namespace", "cluster", "type", "name", "id", "state", "ownership", "quota_class")
    lists = ("exceeded", "people", "groups", "tags")
    writer = csv.writer(sys.stdout)
    figures = [f"{column}_{part}" for column in _QUOTAS for part in ("used", "limit")]
    writer.writerow([*names, *figures, *lists, "expires_at"])
    for row in rows:
        writer.writerow(
            [
                *(_as_text(getattr(row, name)) for name in names),
                *(figure for column in _QUOTAS for figure in _figures(row, column)),
                *(_as_text(_joined(getattr(row, name), "; ")) for name in lists),
                rfc3339(row.expires_at) if row.expires_at else "",
            ]
        )


def _as_text(value: str | None) -> str:
    """Keeps a spreadsheet from reading a user's text as a formula, also if it splits cells at semicolons or tabs."""
    if value is None:
        return _UNKNOWN
    return re.sub(r"""(^|;)([\s"]*[-=+@\uff0b\uff0d\uff1d\uff20])""", r"\1'\2", on_one_line(value))


def _figures(row: Row, column: str) -> tuple[str, str]:
    """Returns usage and limit. They are empty if the row has no such quota."""
    service, key = _QUOTAS[column]
    quotas = row.quotas.get(service, {})
    if quotas is None:
        return _UNKNOWN, _UNKNOWN
    return (str(quotas[key].used), str(quotas[key].limit)) if key in quotas else ("", "")


def _joined(values: Sequence[str] | None, separator: str) -> str:
    return _UNKNOWN if values is None else separator.join(values)


def _quota_column(column: str) -> Callable[[Row], str]:
    def cell(row: Row) -> str:
        used, limit = _figures(row, column)
        if used in ("", _UNKNOWN):
            return used
        return f"{used}/{'∞' if limit == '-1' else limit}{'!' if '.'.join(_QUOTAS[column]) in row.exceeded else ''}"

    return cell


def print_table(rows: Sequence[Row], *, is_wide: bool) -> None:
    if not rows:
        print("no namespace is assigned")
        return
    columns: Columns = {
        "NAMESPACE": lambda row: qualified_namespace(*row.place) if row.namespace else _UNKNOWN,
        "TYPE": lambda row: row.type,
        "NAME": lambda row: _UNKNOWN if row.name is None else row.name,
        "STATE": lambda row: row.state + ("*" if row.ownership == "tag" else "") + ("!" if row.exceeded else ""),
        "CLASS": lambda row: row.quota_class,
        **{column.upper(): _quota_column(column) for column in (_QUOTAS if is_wide else ("cores", "gigabytes"))},
        "EXPIRES": lambda row: rfc3339(row.expires_at)[: None if is_wide else 10] if row.expires_at else "",
    }
    if is_wide:
        columns |= {
            "ID": lambda row: row.id,
            "CONTROLPLANE": lambda row: row.control_plane,
            "PEOPLE": lambda row: _joined(row.people, ","),
            "GROUPS": lambda row: _joined(row.groups, ","),
            "TAGS": lambda row: _joined(row.tags, ","),
        }
    lines = [list(columns), *([on_one_line(cell(row)) or "-" for cell in columns.values()] for row in rows)]
    widths = [max(map(cell_len, column)) for column in zip(*lines, strict=True)]
    while not is_wide and sum(widths) + show.GAP * (len(widths) - 1) > _WIDTH:
        widths[widths.index(max(widths))] -= 1
    for line in lines:
        cells = (
            set_cell_size(cell, width) if cell_len(cell) <= width else set_cell_size(cell, width - 1) + "…"
            for cell, width in zip(line, widths, strict=True)
        )
        print((" " * show.GAP).join(cells).rstrip())
    if any(row.ownership == "tag" for row in rows):
        print("* The namespace comes from the project's tag, which an administrator can edit.")
    if any(row.exceeded for row in rows):
        print("! The usage is above a limit. `-o json` names each such quota.")
