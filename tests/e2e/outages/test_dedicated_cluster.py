"""Follows the page on a dedicated management cluster, with both charts installed."""

import time

import pytest

from deploy.local import kube
from deploy.local.parts import external_plane
from tests import ROOT
from tests.support.deploy.installed import ASSIGNED, installed
from tests.support.pages import blocks_under, commands_under
from tests.support.stack.people import editor
from tests.support.stack.shell import Shell

pytestmark = pytest.mark.timeout(900)

PAGE = ROOT / "docs" / "how-to" / "dedicated-cluster.md"
PLANE = f"{external_plane.NAMESPACE}/{external_plane.NAME}"
OPERATOR = "kubectl --kubeconfig edge-1.kubeconfig"


async def test_team_gets_a_token_and_the_operator_reads_secrets_only_in_listed_namespaces(real_stack, helm, tmp_path):
    assign, can_i = blocks_under(PAGE, "Set up the clusters", "sh")
    (order,) = commands_under(PAGE, "Order a credential")
    platform = Shell(real_stack, tmp_path)
    shared = Shell(real_stack, tmp_path, KUBECONFIG=str(kube.kubeconfig(real_stack.stack, "target")))
    async with installed(real_stack, helm, tmp_path), editor(real_stack, ASSIGNED, cluster="target") as login:
        team = Shell(real_stack, tmp_path, **login, OS_CLIENT_CONFIG_FILE="")
        await shared.run("kubectl -n kube-system create secret generic deploy-key --from-literal=key=value")
        try:
            await platform.run(assign.text.replace("my-cloud/mine", PLANE))
            output = await team.run("cd\n" + order.replace("my-cloud/mine", PLANE))
            project = await team.run(f"kubectl -n {ASSIGNED} get ksproj/team-a -o jsonpath='{{.status.projectID}}'")
            assert output.splitlines()[-1] == project

            assert await platform.run(f"cd; ! {can_i.text}") == can_i.output.text
            await platform.run(f"cd; {OPERATOR} -n {ASSIGNED} get secret team-a-credentials")
            began = time.time()
            for request in ("-n kube-system get secret deploy-key", "get secrets --all-namespaces"):
                assert "Forbidden" in await platform.run(f"cd; ! {OPERATOR} {request}")
            real_stack.provoke(began, time.time())
        finally:
            await shared.run("kubectl -n kube-system delete secret deploy-key")
            await team.run(f"c5c3-orders new team team-a --plane {PLANE} | kubectl delete --ignore-not-found -f -")
            await platform.run(f"c5c3-orders plane unassign {PLANE} {ASSIGNED}@edge-1")
