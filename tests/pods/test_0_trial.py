"""A trial from the previous release's README becomes a Helm release, and is upgraded and uninstalled as written."""

import shlex
import signal
import tomllib

import pytest

from deploy.local.keystone_api import KeystoneAPI
from deploy.local.provide import helm3
from tests import ROOT
from tests.pods import image
from tests.pods.cluster import HOW_TO
from tests.support.deploy.helm import NAMESPACE
from tests.support.pages import commands_under
from tests.support.standalone import Run

pytestmark = pytest.mark.timeout(900)

TREE = image.PREVIOUS_TREE
REGISTRY = image.REPOSITORY.rpartition("/")[0]


def provide_previous_release(cluster, folder, helm):
    """Replaces `make install` and `docker push`, which need a network. Returns the PATH with that CLI and Helm."""
    (folder / "deploy").symlink_to(TREE / "deploy")
    (folder / "helm").symlink_to(helm)
    (folder / "c5c3-orders").write_text(f'#!/bin/sh\nPYTHONPATH={TREE} exec python -P -m worker.cli "$@"\n')
    (folder / "c5c3-orders").chmod(0o755)
    version = tomllib.loads((TREE / "pyproject.toml").read_text())["project"]["version"]
    cluster.sh(f"ctr -n k8s.io images tag --force {image.REPOSITORY}:{image.PREVIOUS} {image.REPOSITORY}:{version}")
    return f"{folder}:{cluster.variables()['PATH']}"


@pytest.mark.parametrize("installed_by", ["Helm 3", "Helm 4"])
async def test_trial_is_adopted_by_helm_and_upgraded_by_helm_4(empty_cluster, helm, tmp_path, installed_by):
    cluster = empty_cluster
    installer = await helm3.provide(cluster.stack.home) if installed_by == "Helm 3" else helm.program
    path = provide_previous_release(cluster, tmp_path, installer)

    def previous(*commands):
        return cluster.sh(f"cd {tmp_path}; PATH={path}; REGISTRY={REGISTRY}\n{'\n'.join(commands)}")

    _, set_up, order = commands_under(TREE / "README.md", "Try it on your own cloud")
    *prepare, start = set_up.splitlines()
    previous(*prepare)
    run = Run(tmp_path / "run.log", cluster.variables() | {"PATH": path}, command=shlex.split(start))
    try:
        await run.ready()
        previous(order, *commands_under(TREE / "docs/how-to/install.md", "Install the Helm chart"))
    finally:
        await run.end(signal.SIGINT)
    previous(*commands_under(TREE / "docs/how-to/install.md", "Verify the deployment"))
    delivered = cluster.secret("books")

    _openbao, _target_cluster, *upgrade = commands_under(ROOT / "docs/upgrades.md", "Steps")
    cluster.sh(f"cp {tmp_path}/values.yaml .\n{''.join(upgrade)}")
    assert [pod["spec"]["containers"][0]["image"] for pod in cluster.pods()] == [f"{image.REPOSITORY}:{image.TAG}"]
    cluster.sh(f"helm get manifest c5c3-orders -n {NAMESPACE} | kubectl diff --server-side --force-conflicts -f -")
    cluster.sh("c5c3-orders resync ksappcred/books -n books; c5c3-orders wait -n books")
    assert cluster.secret("books") == delivered

    login = (tmp_path / "books-clouds.yaml").read_text()
    async with KeystoneAPI(cluster.stack) as keystone:
        token = await keystone.login_with(login, "books")
        assert token
        for heading in ("Delete the tenants' resources", "Remove the CRDs"):
            cluster.sh("".join(commands_under(HOW_TO / "uninstall.md", heading)))
        assert not await keystone.login_with(login, "books")
        await keystone.delete("projects", token["project"]["id"])
    cluster.sh("kubectl delete namespace books")
    if installed_by == "Helm 4":  # its --create-namespace has removed the label by which the page deletes it
        cluster.sh(f"kubectl delete namespace {NAMESPACE}")
