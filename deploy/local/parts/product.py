"""Worker and watcher, with exactly the rights of `deploy/rbac`.

The demonstration and the tests start them explicitly. A plain `up` does not.
"""

import sys
from pathlib import Path

from deploy.local import kube
from deploy.local.part import Part, Process, Stack, external
from deploy.local.parts import external_plane, openbao, temporal
from deploy.local.parts.operator import token_file

REPOSITORY = Path(__file__).parents[3]


class Program(Part):
    """`worker` or `watcher`. A further replica has a number, as in `worker-1`."""

    needs: tuple[str, ...] = ("operator", "temporal", "crds")
    asked_for = True

    def __init__(self, name: str) -> None:
        self.name = name
        self.module = name.partition("-")[0]
        self.port_names = (name,)

    def process(self, stack: Stack) -> Process:
        settings = {
            "C5C3_TEMPORAL_ADDRESS": temporal.address(stack),
            "C5C3_KUBECONFIG": str(kube.kubeconfig(stack, "management", "operator")),
            **self._identity(stack),
            "C5C3_HTTP_ADDRESS": f"127.0.0.1:{stack.ports[self.name]}",
            "C5C3_SERVE_PLANES": ",".join(external_plane.SERVED),
            "PYTHONPATH": str(REPOSITORY),
        }
        if stack.backup:
            settings["C5C3_PLANES_OPENBAO_URL"] = openbao.url(stack)
        else:
            settings["C5C3_BACKUP"] = "false"
        if collector := external("OTLP"):
            settings["C5C3_OTLP_ENDPOINT"] = collector
        return Process((sys.executable, "-m", self.module), settings, REPOSITORY)

    def _identity(self, stack: Stack) -> dict[str, str]:
        """The token file that the kubelet would mount. Only the worker needs it, to log in to OpenBao."""
        return {"C5C3_SERVICE_ACCOUNT_TOKEN_FILE": str(token_file(stack))} if self.module == "worker" else {}

    async def ready(self, stack: Stack) -> bool:
        return await kube.answers(f"http://127.0.0.1:{stack.ports[self.name]}/readyz")


PARTS = (Program("worker"), Program("watcher"))
