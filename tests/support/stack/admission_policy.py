"""A ValidatingAdmissionPolicy on the management cluster, for the duration of a block."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from deploy.local import kube
from tests.support.stack.stage import Object, Stage, unique

_GROUP = "admissionregistration.k8s.io"


@asynccontextmanager
async def admission_policy(stage: Stage, policy: Object) -> AsyncIterator[None]:
    """Denies the requests that fail `policy`. The API server needs a moment to enforce it, so wait for a denial."""
    name = unique("policy")
    specs = {
        "ValidatingAdmissionPolicy": policy,
        "ValidatingAdmissionPolicyBinding": {"policyName": name, "validationActions": ["Deny"]},
    }
    objects = [
        {"apiVersion": f"{_GROUP}/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
        for kind, spec in specs.items()
    ]
    await kube.apply(stage.stack, "management", objects)
    try:
        yield
    finally:
        for plural in ("validatingadmissionpolicybindings", "validatingadmissionpolicies"):
            await stage.delete("management", f"{plural}.{_GROUP}", None, name)
