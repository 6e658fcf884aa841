"""etcd, shared by both API servers under separate key prefixes.

It runs without fsync. Data survives kill -9, but after a power cut the instance must be re-created.
"""

from deploy.local.kube import answers
from deploy.local.part import Part, Process, Stack, external
from deploy.local.provide import programs


class Etcd(Part):
    name = "etcd"
    port_names = ("etcd", "etcd-peer")

    async def prepare(self, stack: Stack) -> None:
        if self._wanted():
            await programs.provide(stack.home, "etcd")

    def process(self, stack: Stack) -> Process | None:
        if not self._wanted():
            return None
        client, peer = (f"http://127.0.0.1:{stack.ports[name]}" for name in self.port_names)
        return Process(
            (
                str(programs.path(stack.home, "etcd")),
                f"--data-dir={stack.folder / 'etcd'}",
                f"--listen-client-urls={client}",
                f"--advertise-client-urls={client}",
                f"--listen-peer-urls={peer}",
                f"--initial-advertise-peer-urls={peer}",
                f"--initial-cluster=default={peer}",
                "--unsafe-no-fsync",
                "--backend-batch-interval=2s",  # the write-ahead log has every write at once
                "--watch-progress-notify-interval=5s",  # as kubeadm sets it; quiet watches then get bookmarks
                "--log-level=warn",
            )
        )

    async def ready(self, stack: Stack) -> bool:
        return not self._wanted() or await answers(f"http://127.0.0.1:{stack.ports['etcd']}/readyz")

    def _wanted(self) -> bool:
        return not (external("KUBECONFIG") and external("TARGET_KUBECONFIG"))


PARTS = (Etcd(),)
