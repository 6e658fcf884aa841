"""A user's Replayer loads the workflow classes in Temporal's default sandbox (docs/how-to/temporal-client.md)."""

import pytest
from temporalio import workflow
from temporalio.worker.workflow_sandbox import SandboxedWorkflowRunner

from tests.support.flows.server import WORKFLOWS


@pytest.mark.parametrize("class_", WORKFLOWS, ids=lambda class_: class_.__name__)
async def test_workflow_class_loads_in_the_default_sandbox(class_):
    SandboxedWorkflowRunner().prepare_workflow(workflow._Definition.must_from_class(class_))
