"""`python -m watcher`."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, NoReturn

from watcher.settings import WatcherSettings
from worker.runtime import start

if TYPE_CHECKING:
    from activities.api.orders.declaration import DeclaredKinds


def main(
    argv: Sequence[str] | None = None, *, prog: str = "python -m watcher", registry: DeclaredKinds | None = None
) -> NoReturn:
    """Runs the watcher and exits: 0 after a requested stop, 1 with a message after a failure."""
    settings = start.configure(WatcherSettings, argv, prog, "Watches the clusters and signals the orders' workflows.")
    with start.importing():
        from activities.kinds.registry import served_kinds
        from watcher.program import run
    served = served_kinds(settings.plane_namespaces or None, rotations=settings.serves_rotations)
    start.exit_process(run(settings, registry or served))


if __name__ == "__main__":
    main()
