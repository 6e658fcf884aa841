"""The commands of an installed wheel, in which this file is `c5c3_orders/__init__.py`.

Public packages are also called `workflows` and `watcher`, so the wheel keeps its files in the folder `c5c3_orders`. A
`.pth` file appends that folder to the import path, where other packages take precedence. The commands put it first.
"""

import sys
from importlib.machinery import PathFinder
from importlib.util import module_from_spec


def main() -> None:
    """`c5c3-orders`"""
    _come_first()
    from worker.cli.__main__ import start

    start()


def openbao() -> int:
    """`c5c3-orders-openbao`, the earlier name of `c5c3-orders openbao`."""
    _come_first()
    from deploy.openbao.__main__ import main

    return main(prog="c5c3-orders-openbao")


def _come_first() -> None:
    sys.path[:0] = __path__
    # The wheel's `deploy` is a namespace package, which would lose to a regular package anywhere on the path.
    if spec := PathFinder.find_spec("deploy", __path__):
        sys.modules["deploy"] = module_from_spec(spec)
