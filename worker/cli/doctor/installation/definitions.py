"""Finds the CRDs that are older than the programs.

An API server drops the fields that a CRD lacks, and a GitOps tool does not notice. Without some fields an order does
more than was ordered: it deletes its project, or its credential has all of the user's rights.
"""

from __future__ import annotations

from contextlib import suppress

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from workflows.api.kinds import KEYSTONE_APPLICATION_CREDENTIAL, KEYSTONE_PROJECT

_PROTECTING = (
    (
        KEYSTONE_PROJECT,
        ("deletionPolicy", "existing"),
        "deletionPolicy: Retain is dropped from new orders, and deleting such an order deletes its project",
    ),
    (
        KEYSTONE_APPLICATION_CREDENTIAL,
        ("roles", "accessRules"),
        "an order's restrictions are dropped, and its credential gets all of its user's permissions",
    ),
)
"""Each kind with the fields that protect something, and the consequence of their loss."""


async def outdated_crd_warnings(cluster: Cluster) -> list[str]:
    """Returns a warning for each CRD that lacks such a field. Another check reports a CRD that is missing."""
    warnings = []
    with suppress(ClusterError):
        # This request returns the schemas of all kinds in the API group, not only that of KeystoneProject.
        schemas = await cluster.schemas(KEYSTONE_PROJECT)
        for kind, fields, consequence in _PROTECTING:
            with suppress(KeyError):
                known = schemas[f"io.c5c3.{kind.version}.{kind.kind}"]["properties"]["spec"]["properties"]
                if missing := [f"spec.{field}" for field in fields if field not in known]:
                    text = (
                        f"the CRD of {kind.kind} on cluster {cluster.name or 'management'} lacks"
                        f" {' and '.join(missing)}, so {consequence}"
                    )
                    warnings.append(text)
    return warnings
