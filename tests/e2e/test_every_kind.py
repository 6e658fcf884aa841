"""Every kind's life, once and side by side. It is the only test of `make test` on the whole stack."""

import pytest

from activities.clients.kube.clusters import REGISTRATION_LABEL
from deploy.local import kube
from deploy.local.parts import operator, planes
from tests.support.stack.every_kind import serve_and_remove_every_kind
from tests.support.stack.stage import unique

pytestmark = pytest.mark.timeout(900)


@pytest.fixture
async def unreadable_registration(real_stack):
    """A cluster's kubeconfig that is no YAML. A parser's error would quote it."""
    content = unique("kubeconfig-with-a-secret")
    real_stack.secrets.add(content)
    secret = planes.secret(operator.CLUSTERS, "unreadable", kubeconfig=f"users: [{content}")
    secret["metadata"]["labels"] = REGISTRATION_LABEL
    await kube.apply(real_stack.stack, "management", [secret])
    yield
    await real_stack.delete("management", "secrets", operator.CLUSTERS, "unreadable")


@pytest.mark.row("T07")
async def test_every_kind_is_served_and_removed_and_no_secret_appears_in_any_output(
    real_stack, unreadable_registration
):
    await serve_and_remove_every_kind(real_stack)
