"""The image's entry point. Its arguments are those of `c5c3-orders`, or a module of ours and its arguments.

Pods name modules: `worker`, `watcher`, `watcher.uninstall`, `worker.cli audit`. A chart of any release therefore runs
with this image.
"""

import os
import sys

PACKAGES = ("worker", "watcher")

if __name__ == "__main__":
    arguments = sys.argv[1:]
    names_module = bool(arguments) and arguments[0].partition(".")[0] in PACKAGES
    if not names_module:
        arguments = ["worker.cli", *arguments]
    # The program replaces this process, so it receives the signals that tini passes on.
    os.execv(sys.executable, [sys.executable, "-m", *arguments])
