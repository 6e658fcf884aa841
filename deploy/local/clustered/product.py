"""A second worker and a second watcher. Each starts with the first, and the first keeps its ordinary name."""

from deploy.local.parts.product import Program

WORKERS = ("worker", "worker-1")
WATCHERS = ("watcher", "watcher-1")


def _replicas(first_name: str, second_name: str) -> tuple[Program, Program]:
    first = Program(first_name)
    first.needs = (*first.needs, second_name)
    return first, Program(second_name)


PARTS = (*_replicas(*WORKERS), *_replicas(*WATCHERS))
