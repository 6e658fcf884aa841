"""The API server for the corpus, with our definitions installed, and a namespace."""

import uuid
from collections.abc import Iterator

import pytest
import pytest_asyncio

from deploy.local import kube
from deploy.local.part import Stack
from deploy.local.parts.crds import load
from deploy.local.parts.operator import manifests
from tests.api.admission.api import Api
from tests.support.admission.definitions import definitions, policies
from tests.support.programs import alone


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def unserved(api_stack: Stack) -> Stack:
    """Stops our programs, which would add finalizers to the corpus's short-lived objects."""
    await alone(api_stack)
    return api_stack


@pytest.fixture(scope="session")
def api(unserved: Stack, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Api]:
    api = Api(kube.kubeconfig(unserved, "management"), tmp_path_factory.mktemp("corpus"))
    for definition in definitions():
        api.define(definition)
    api.guard(policies())
    yield api
    api.close()


@pytest.fixture(scope="session")
def target_api(api_stack: Stack, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Api]:
    """The target cluster, with only the order kinds that are served there."""
    api = Api(kube.kubeconfig(api_stack, "target"), tmp_path_factory.mktemp("corpus-target"))
    for one in load(*manifests("target")):
        if one["kind"] == "CustomResourceDefinition":
            api.define(one)
    yield api
    api.close()


@pytest.fixture(scope="session")
def namespace(api: Api) -> Iterator[str]:
    name = f"corpus-{uuid.uuid4().hex[:8]}"
    made = api.request(
        "POST", "/api/v1/namespaces", {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
    )
    assert made.ok, made.message
    yield name
    api.request("DELETE", f"/api/v1/namespaces/{name}")
