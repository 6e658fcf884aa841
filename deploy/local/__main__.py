"""`python -m deploy.local`: manages a local stack of real servers.

  up [--parts a,b]      start the stack; run it again to repair failed parts
  up --clustered        start several nodes of each system; the instance keeps this setting
  down [--forget]       stop the stack; --forget deletes its data, keys and logs
  status                show the state, age and ports of each part
  logs PART [-f]        print the log of a part
  kill PART             kill a part to simulate a crash
  start PART            start a stopped part
  env                   print shell exports: eval "$(python -m deploy.local env)"
  switchover [--lag S]  switch the ControlPlane's MariaDB to another primary, and update its Service S seconds later

Every command accepts --instance NAME (default: demo), and instances can run side by side.
All servers listen on 127.0.0.1 and store their data in $C5C3_STACK_HOME or ~/.cache/c5c3-orders.
To use existing services instead of starting them:

  C5C3_STACK_KUBECONFIG, C5C3_STACK_TARGET_KUBECONFIG   admin kubeconfigs for the two clusters
  C5C3_STACK_TEMPORAL, C5C3_STACK_OPENBAO               addresses (host:port; https://host:port)
  C5C3_STACK_OTLP                                       where the worker and watcher send traces (http://host:port)
  C5C3_STACK_WITHOUT=korc,cert-manager,…                parts that your own cluster already has

C5C3_STACK_TEMPORAL_SINCE=1.32 sets the minimum Temporal server version for a new instance.
C5C3_STACK_KORC and C5C3_STACK_KORC_CRDS select a custom K-ORC binary, and a file or directory with its CRDs.
C5C3_STACK_MARIADB=replication or galera gives the ControlPlane of a new instance a MariaDB with several servers.
The instance keeps that K-ORC and that MariaDB until `down --forget`.
"""

import argparse
import asyncio
import os
import shlex
import signal
import sys
import time
from contextlib import suppress

import psutil
import pymysql

from deploy.local import preflight, processes, stack, topology
from deploy.local.part import PartError, Stack
from deploy.local.parts import replicated
from deploy.local.show import shown


async def _up(instance: str, parts: list[str] | None, *, clustered: bool) -> Stack:
    began = time.monotonic()
    here = stack.open_stack(instance, clustered=clustered)
    with shown() as progress:
        if parts is None:
            await preflight.run(progress, here)
        found = await stack.up(instance, parts, progress)
        progress.note(f"the core parts are up after {time.monotonic() - began:.1f} s")
        await stack.later(instance)
    print(f"{instance} is up after {time.monotonic() - began:.1f} s, in {found.folder}")
    return found


async def _status(instance: str) -> int:
    parts = await stack.status(instance)
    print(f"{'PART':24} {'STATE':16} {'AGE, PROCESS AND MEMORY':36} PORTS")
    for part in sorted(parts, key=lambda part: part.part):
        where = " ".join(f"{name}:{port}" for name, port in (part.ports or {}).items())
        since = f"{part.seconds:7.0f} s  pid {part.pid}  {part.memory} MiB" if part.pid else ""
        print(f"{part.part:24} {part.state:16} {since:36} {where}")
    print("A part with the state - has no process of its own, or has not been started.")
    print(f"memory (resident, shared pages counted twice): {sum(part.memory or 0 for part in parts)} MiB")
    return 0 if all(part.state in ("up", "-") for part in parts) else 1


def _kill(instance: str, name: str) -> None:
    """Keeps the record of the process, so that `status` shows the part as stopped."""
    here = stack.existing(instance)
    victims = processes.marked(here.folder, stack.find(here, name).name)
    if not victims:
        raise PartError(f"{name} has no running process")
    for process in victims:
        with suppress(psutil.NoSuchProcess):
            process.kill()
    print(f"killed {name}")


async def _start(instance: str, part: str) -> None:
    with shown() as progress:
        await stack.start_part(stack.existing(instance), part, progress)


async def _down(instance: str, forget: bool) -> None:
    with shown() as progress:
        await stack.down(instance, forget, progress)


def _env(instance: str) -> None:
    """Other OS_ variables are unset, because `openstack` would mix a real cloud's login into the stack's."""
    variables = stack.environment(stack.existing(instance))
    for name in os.environ:
        if name.startswith("OS_") and name.isidentifier() and name not in variables:
            print(f"unset {name}")
    for name, value in variables.items():
        print(f"export {name}={shlex.quote(value)}")


def _switch_over(instance: str, lag: float) -> None:
    here = stack.existing(instance)
    servers = topology.of_plane(here)
    if servers is None:
        raise PartError(f"the MariaDB of {instance} has only one server: start a new instance with C5C3_STACK_MARIADB")
    try:
        print(f"{replicated.switch_over(here, servers)} is the primary", flush=True)
        time.sleep(max(lag, 0))
    except pymysql.MySQLError as error:
        raise PartError(f"the switchover failed: {error}. See `make status INSTANCE={instance}`") from None
    finally:
        servers.move_service(here)
    print("the Service now points to the new primary")


def main() -> int:
    """Runs one command. An expected failure prints one sentence and returns 1."""
    parser = argparse.ArgumentParser(
        prog="python -m deploy.local", description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    commands = parser.add_subparsers(dest="command", required=True, metavar="COMMAND")
    common = argparse.ArgumentParser(add_help=False)
    common.add_argument("--instance", default=stack.DEFAULT, metavar="NAME")
    up = commands.add_parser("up", parents=[common])
    up.add_argument("--parts", type=lambda text: text.split(","), metavar="a,b")
    up.add_argument("--clustered", action="store_true")
    down = commands.add_parser("down", parents=[common])
    down.add_argument("--forget", action="store_true")
    commands.add_parser("status", parents=[common])
    logs = commands.add_parser("logs", parents=[common])
    logs.add_argument("part")
    logs.add_argument("-f", "--follow", action="store_true")
    for name in ("kill", "start"):
        commands.add_parser(name, parents=[common]).add_argument("part")
    commands.add_parser("env", parents=[common])
    switchover = commands.add_parser("switchover", parents=[common])
    switchover.add_argument("--lag", type=float, default=0, metavar="SECONDS")
    args = parser.parse_args()
    try:
        if args.command == "up":
            asyncio.run(_up(args.instance, args.parts, clustered=args.clustered))
        elif args.command == "down":
            asyncio.run(_down(args.instance, args.forget))
        elif args.command == "status":
            return asyncio.run(_status(args.instance))
        elif args.command == "kill":
            _kill(args.instance, args.part)
        elif args.command == "start":
            asyncio.run(_start(args.instance, args.part))
        elif args.command == "env":
            _env(args.instance)
        elif args.command == "switchover":
            _switch_over(args.instance, args.lag)
        else:
            here = stack.existing(args.instance)
            part = stack.find(here, args.part).name
            file = processes.log_path(here, part)
            if not file.exists():
                raise PartError(f"{part} has no log in this instance: it has no process, or was not started yet")
            # Python ignores SIGPIPE, and `tail` would inherit that and report a closed pipe as an error.
            signal.signal(signal.SIGPIPE, signal.SIG_DFL)
            os.execvp("tail", ["tail", "-n", "200", *(["-f"] if args.follow else []), str(file)])
    except PartError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("\ninterrupted: started parts keep running; run `up` to resume, or `down` to stop them", file=sys.stderr)
        return 130
    return 0


if __name__ == "__main__":
    try:
        try:
            sys.exit(main())
        finally:
            print(end="", flush=True)
    except BrokenPipeError:
        # The reader, such as `head`, has closed the pipe. Discard the rest, or Python's last flush would fail too.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        sys.exit(1)
