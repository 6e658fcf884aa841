"""The `c5c3-orders` CLI, and the Temporal worker that runs the workflows and activities.

`cli/` contains the commands, and is most of this package. `program.py` starts the worker, and `assembly.py` registers
its workflows and activities. `runtime/` has the startup code, the Temporal connection and the telemetry, which the
watcher uses too.
"""
