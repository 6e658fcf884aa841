"""Installs both charts on the stack's two API servers and runs the programs from their pod specs.

There is no kubelet, so a local process stands in for each pod, with its command, environment and ServiceAccount token.
It differs in two ways: a kubeconfig replaces the mounted token, and it listens on free ports.
"""

import asyncio
import json
import os
import shutil
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import yaml

from deploy.local import kube
from deploy.local.api import Api
from deploy.local.files import write_secret
from deploy.local.part import Stack
from deploy.local.parts import external_plane, operator, temporal
from deploy.local.parts.crds import load
from tests import ROOT
from tests.support.deploy.helm import ACCESS, DEPLOY, PRODUCT, Helm, Object, variables
from tests.support.stack.stage import PLANES, Stage, until
from tests.support.worker.program import Program, free_port

RELEASES = {"management": ("c5c3-orders", PRODUCT), "target": ("target-cluster-access", ACCESS)}
DEPLOYMENTS = {"worker": "c5c3-orders-worker", "watcher": "c5c3-orders-watcher", "standalone": "c5c3-orders"}
ENTRYPOINT = DEPLOY / "image" / "entrypoint.py"
SYSTEM = operator.SYSTEM
ASSIGNED = "team-a"
GUARD = "c5c3-orders-uninstall"
JOBS = "jobs.batch"


@dataclass
class Installed:
    """The releases, and the programs of the management cluster's release."""

    stage: Stage
    tool: Helm
    folder: Path
    programs: dict[str, Program]

    @property
    def stack(self) -> Stack:
        return self.stage.stack

    @property
    def values(self) -> Object:
        repository = "registry.example/c5c3-orders"
        return {"image": {"repository": repository}, "temporal": {"address": temporal.address(self.stack)}}

    async def helm(self, *words: str | Path, cluster: str = "management", values: Object | None = None) -> str:
        config = kube.kubeconfig(self.stack, cluster)
        return await asyncio.to_thread(self.tool.run, *words, "--namespace", SYSTEM, kubeconfig=config, values=values)

    async def helm_refuses(self, *words: str | Path, values: Object | None = None) -> str:
        try:
            said = await self.helm(*words, values=values)
        except subprocess.CalledProcessError as error:
            return str(error.stderr)
        raise AssertionError(f"helm accepted {words}: {said[:300]}")

    async def revision(self, release: str) -> str:
        """The latest revision."""
        found = json.loads(await self.helm("history", release, "--output", "json"))
        return str(found[-1]["revision"])

    async def get(self, resource: str, name: str, namespace: str | None = SYSTEM) -> Object | None:
        return await kube.get(self.stack, "management", resource, namespace, name)

    async def log_in(self, account: str) -> Path:
        """A kubeconfig with a token of the ServiceAccount, as TokenRequest gives it to the kubelet."""

        def login() -> Path:
            api = Api(kube.kubeconfig(self.stack, "management"))
            path = f"/api/v1/namespaces/{SYSTEM}/serviceaccounts/{account}/token"
            token = api.call("POST", path, {"spec": {"expirationSeconds": 3600}})["status"]["token"]
            self.stage.secrets.add(token)
            write_secret(self.folder / "token", token.encode())
            config = self.folder / "kubeconfig"
            write_secret(config, kube.token_kubeconfig(api.server, api.ca, account, token))
            return config

        return await asyncio.to_thread(login)

    async def start(self, name: str) -> Program:
        """Starts "worker", "watcher" or "standalone" as specified by its live Deployment."""
        deployment = await self.get("deployments", DEPLOYMENTS[name])
        assert deployment
        pod = deployment["spec"]["template"]["spec"]
        differs = {
            "C5C3_KUBECONFIG": str(await self.log_in(pod["serviceAccountName"])),
            "C5C3_HTTP_ADDRESS": f"127.0.0.1:{free_port()}",
        }
        if name != "watcher":
            differs["C5C3_SERVICE_ACCOUNT_TOKEN_FILE"] = str(self.folder / "token")
        arguments = pod["containers"][0]["args"]
        if name == "standalone":
            arguments += ["--port=0", "--ui-port=0"]
            # The image has `temporal` on its PATH.
            differs["PATH"] = f"{kube.tool('temporal').parent}{os.pathsep}{os.defpath}"
        (folder := self.folder / name).mkdir(exist_ok=True)
        program = self.programs[name] = Program(folder, {**variables(deployment), **differs})
        await program.start_python(ENTRYPOINT, *arguments)
        return program

    async def run(self, name: str) -> Program:
        """Starts the program, and waits until it is ready."""
        program = await self.start(name)
        await program.wait_for_readyz(200)
        return program

    async def end(self, *names: str) -> None:
        """Ends these programs, or all, as a kubelet does."""
        for name in names or list(self.programs):
            program = self.programs.pop(name)
            if program.process and program.process.returncode is None:
                program.process.terminate()
                await program.ended(60)

    async def play_guard(self) -> str:
        """Runs the pre-delete Job as its controller and a kubelet would. Returns its output."""
        job = await until(lambda: self.get(JOBS, GUARD), lambda found: bool(found) and not (found or {}).get("status"))
        assert job
        pod = job["spec"]["template"]["spec"]
        config = await self.log_in(pod["serviceAccountName"])
        (container,) = pod["containers"]
        environment = {one["name"]: one["value"] for one in container["env"]}
        inherited = {name: os.environ[name] for name in ("PATH", "HOME") if name in os.environ}
        process = await asyncio.create_subprocess_exec(
            sys.executable, ENTRYPOINT, *container["args"], cwd=self.folder,
            env={**inherited, **environment, "PYTHONPATH": str(ROOT), "C5C3_KUBECONFIG": str(config)},
            stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT,
        )  # fmt: skip
        output, _ = await process.communicate()
        now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        first, last = ("FailureTarget", "Failed") if process.returncode else ("SuccessCriteriaMet", "Complete")
        for kinds in ((first,), (first, last)):  # two writes: the second is refused without the first
            reason = "BackoffLimitExceeded" if process.returncode else "CompletionsReached"
            told = {"status": "True", "reason": reason, "lastTransitionTime": now}
            conditions = [{"type": kind, **told} for kind in kinds]
            status: Object = {"startTime": now, "conditions": conditions}
            status |= {"failed": 1} if process.returncode else {"succeeded": 1}
            if last in kinds and not process.returncode:
                status["completionTime"] = now
            await kube.patch(self.stack, "management", JOBS, SYSTEM, GUARD, {"status": status}, "status")
        return output.decode()

    async def register(self, notes: str) -> None:
        """Registers the target cluster with the commands from its chart's notes."""
        server = Api(kube.kubeconfig(self.stack, "target")).server
        said = notes.split("NOTES:")[1].replace("https://...:6443", server)
        script = "\n".join(line for line in said.splitlines() if line.startswith("  "))
        there, here = script.split("  kubectl -n c5c3-clusters create", 1)
        await self.stage.delete("management", "secrets", operator.CLUSTERS, operator.TARGET)
        for cluster, commands in (("target", there), ("management", f"kubectl -n c5c3-clusters create{here}")):
            config = kube.kubeconfig(self.stack, cluster)
            path = f"{kube.tool('kubectl').parent}{os.pathsep}{os.environ['PATH']}"
            process = await asyncio.create_subprocess_exec(
                "sh", "-ec", f"NAME={operator.TARGET}\n{commands}", cwd=self.folder,
                env={"KUBECONFIG": str(config), "PATH": path, "HOME": str(self.folder)},
                stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT,
            )  # fmt: skip
            output, _ = await process.communicate()
            assert process.returncode == 0, output.decode()
        made = yaml.safe_load((self.folder / f"{operator.TARGET}.kubeconfig").read_text())
        self.stage.secrets.add(made["users"][0]["user"]["token"])


@asynccontextmanager
async def installed(stage: Stage, helm: Helm, folder: Path) -> AsyncIterator[Installed]:
    """Temporarily replaces the stack's installation of the product with the two releases.

    The stack's RBAC objects are deleted first, so that only the charts grant rights. The releases take over the CRDs,
    which must stay because other tests have orders of these kinds.
    """
    made = Installed(stage, helm, folder, {})
    # These releases serve no planes, and could not finish the first reconciliation of the stack's plane.
    plane = (PLANES, external_plane.NAMESPACE, external_plane.NAME)
    await kube.wait(stage.stack, "management", *plane, kube.condition("Ready", "True"), 180)
    async with stage.without("watcher", "worker"):
        try:
            for cluster in RELEASES:
                await _forget_rights(stage, cluster)
            # No controller fills token Secrets here, so the kubeconfig uses a requested token.
            wanted = {
                "management": made.values,
                "target": {"assignedNamespaces": [ASSIGNED], "tokenSecret": {"create": False}},
            }
            notes = {
                cluster: await made.helm(
                    "install", *release, "--take-ownership", cluster=cluster, values=wanted[cluster]
                )
                for cluster, release in RELEASES.items()
            }
            await made.register(notes["target"])
            for program in ("worker", "watcher"):
                await made.run(program)
            yield made
        finally:
            await made.end()
            for cluster, (name, _) in RELEASES.items():
                await made.helm("uninstall", name, "--no-hooks", "--ignore-not-found", cluster=cluster)
            await stage.delete("management", "secrets", operator.CLUSTERS, operator.TARGET)
            await stage.start("operator")


async def _forget_rights(stage: Stage, cluster: str) -> None:
    for one in load(*operator.rights(cluster)):
        if one["kind"] != "Namespace":
            meta = one["metadata"]
            await stage.delete(cluster, one["kind"].lower(), meta.get("namespace"), meta["name"])


def with_fewer_columns(product: Installed, columns: int) -> Path:
    """The chart with fewer printer columns of KeystoneProjects."""
    product.tool.run("package", PRODUCT, "--destination", product.folder)
    (package,) = product.folder.glob("*.tgz")
    shutil.unpack_archive(package, product.folder / "before")
    chart = product.folder / "before" / "c5c3-orders"
    file = chart / "files" / "crds" / "keystoneprojects.yaml"
    definition = yaml.safe_load(file.read_text())
    del definition["spec"]["versions"][0]["additionalPrinterColumns"][columns:]
    file.write_text(yaml.safe_dump(definition))
    return chart
