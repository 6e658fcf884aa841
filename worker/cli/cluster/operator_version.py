"""Reads the operator's version from the watcher's Lease, for `c5c3-orders version`."""

import asyncio
from pathlib import Path

from worker.cli.cluster import kubeconfig as kubeconfigs
from worker.cli.cluster.clients import describe_error, is_forbidden
from worker.cli.output.errors import CommandError
from worker.runtime import installation

_SECONDS = 2


def read(kubeconfig: Path | None, context: str | None, namespace: str) -> str:
    """Returns the version of the operator that runs in the namespace, or ran there last. Raises CommandError."""

    async def read_lease() -> installation.Installation | None:
        # A credential plugin must not prompt, because scripts run this command too.
        cluster = await kubeconfigs.connect(kubeconfig, context, person=False)
        try:
            return await installation.read(cluster, namespace)
        finally:
            await cluster.close()

    try:
        running_installation = asyncio.run(asyncio.wait_for(read_lease(), _SECONDS))
    except TimeoutError:
        raise CommandError(f"the cluster did not respond within {_SECONDS} s. Use --client to skip it") from None
    except Exception as error:
        denied = f"you do not have permission to read Leases in {namespace}. Ask your platform team"
        raise CommandError(denied if is_forbidden(error) else describe_error(error)) from None
    if running_installation is None:
        raise CommandError(f"no operator has run in {namespace}. Check --context and --operator-namespace")
    if not running_installation.operator_version:
        raise CommandError("releases before 0.7.0 do not report it")
    return running_installation.operator_version
