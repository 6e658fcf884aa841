"""`python -m worker`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, NoReturn

from worker.runtime import start
from worker.settings import WorkerSettings

if TYPE_CHECKING:
    from workflows.declaration.kind import Registry


def main(
    argv: Sequence[str] | None = None, *, prog: str = "python -m worker", registry: Registry | None = None
) -> NoReturn:
    """Runs the worker and exits: 0 after a requested stop, 1 with a message after a failure."""
    settings = start.configure(WorkerSettings, argv, prog, "Runs the workflows and activities that reconcile orders.")
    with start.importing():
        from worker.program import run
        from workflows.api.kinds import CREDENTIAL_ROTATION
        from workflows.registry import with_planes
    # Even without a namespace, because the run of a plane that is no longer served has to end.
    served = with_planes(settings.plane_namespaces)
    served = served if settings.serves_rotations else served.leaving(CREDENTIAL_ROTATION)
    start.leave(run(settings, registry or served))


if __name__ == "__main__":
    main()
