"""The doctor warns of a CRD that drops the fields which keep a project."""

from types import SimpleNamespace

import pytest

from tests.support.world import definition
from worker.cli.doctor import installation


@pytest.mark.parametrize("dropped", [(), ("deletionPolicy",), ("deletionPolicy", "existing")])
async def test_doctor_names_the_fields_that_the_crd_lacks(dropped):
    schema = definition("keystoneprojects.yaml")["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    for field in dropped:
        del schema["properties"]["spec"]["properties"][field]

    async def schemas(_kind):
        return {"io.c5c3.v1alpha1.KeystoneProject": schema}

    warnings = await installation.outdated_crd_warnings(SimpleNamespace(name="edge-1", schemas=schemas))
    assert len(warnings) == bool(dropped)
    assert all(f"spec.{field}" in warnings[0] for field in dropped)
