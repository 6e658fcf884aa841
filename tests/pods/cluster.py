"""The commands of the people who install c5c3-orders on the node's cluster, and order there."""

from __future__ import annotations

import json
import os
import subprocess
import sysconfig

from deploy.local import kube, pki
from deploy.local.part import Stack
from deploy.local.parts import external_plane
from tests.pods import image, node
from tests.support.deploy.helm import NAMESPACE, PRODUCT, Helm, Object, merged

PLANE = "my-cloud/mine"
KUBECTL = f"kubectl -n {NAMESPACE}"
VALUES = {
    "image": {"repository": image.REPOSITORY, "tag": image.TAG, "pullPolicy": "Never"},
    "planes": {"serve": ["my-cloud"]},
    "backup": {"enabled": False},
    "audit": {"enabled": True},
}


class Cluster:
    def __init__(self, stack: Stack, helm: Helm) -> None:
        self._helm = helm
        self._admin = kube.kubeconfig(stack, "management")
        self._tenant = kube.kubeconfig(stack, "management", "tenant")
        pki.client_kubeconfig(stack, "management", "tenant", self._tenant)
        self._environment = {
            "PATH": os.pathsep.join([str(stack.folder / "bin"), sysconfig.get_path("scripts"), os.defpath]),
            "HOME": str(node.FOLDER),
            "OS_CLIENT_CONFIG_FILE": str(external_plane.login_file(stack)),
        }

    def sh(self, script: str, *, as_tenant: bool = False, stdin: str = "") -> str:
        """Runs commands that have to succeed, and returns their output."""
        done = subprocess.run(
            ["bash", "-e", "-o", "pipefail", "-c", script],
            env={**self._environment, "KUBECONFIG": str(self._tenant if as_tenant else self._admin)},
            input=stdin,
            capture_output=True,
            text=True,
            timeout=360,
            check=False,
        )
        assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
        return done.stdout

    def helm(self, verb: str, *words: str, values: Object | None = None) -> None:
        try:
            self._helm.run(verb, "c5c3-orders", *words, "-n", NAMESPACE, kubeconfig=self._admin, values=values)
        except subprocess.CalledProcessError as error:
            events = self.sh(f"{KUBECTL} events --types=Warning")
            raise AssertionError(f"{error.stderr}{events}The pods' logs are in {node.FOLDER}/log/pods") from None

    def install(self, values: Object, *, wait: bool = True) -> None:
        """Installs or upgrades the release."""
        self.helm("upgrade", str(PRODUCT), "--install", f"--wait={wait}", "--timeout=3m", values=merged(VALUES, values))
        if wait:
            self.sh(f"{KUBECTL} rollout status deployment --timeout=3m")

    def pods(self) -> list[Object]:
        """Returns the pods of the Deployments."""
        return json.loads(self.sh(f"{KUBECTL} get pods -l pod-template-hash -o json"))["items"]

    def doctor(self, command: str) -> list[str]:
        """Runs a doctor that has to pass, and returns the texts of its checks."""
        return [check["text"] for check in json.loads(self.sh(f"{command} -o json"))["checks"]]

    def selftest(self) -> None:
        self.sh(f"c5c3-orders selftest -n books --plane {PLANE}", as_tenant=True)
