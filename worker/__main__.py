"""`python -m worker`."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, NoReturn

from worker.runtime import start
from worker.settings import WorkerSettings

if TYPE_CHECKING:
    from activities.engine.steps import Registry


def main(
    argv: Sequence[str] | None = None, *, prog: str = "python -m worker", registry: Registry | None = None
) -> NoReturn:
    """Runs the worker and exits: 0 after a requested stop, 1 with a message after a failure."""
    settings = start.configure(WorkerSettings, argv, prog, "Runs the workflows and activities that reconcile orders.")
    with start.importing():
        from activities.kinds.registry import served_kinds
        from worker.program import run
        from workflows.registry import with_workflows
    # Register the ControlPlane workflow even if no namespace is configured, so that the workflows of previously managed
    # ControlPlanes can finish.
    served = served_kinds(settings.plane_namespaces, rotations=settings.serves_rotations)
    start.exit_process(run(settings, registry or with_workflows(served)))


if __name__ == "__main__":
    main()
