"""The doctor's check of the admission policy that protected orders rely on."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from activities.api.orders.requests import DELETION_PROTECTION
from activities.clients.errors import ClusterError
from deploy.local.parts.crds import load
from tests import ROOT
from worker.cli.doctor import installation
from worker.cli.doctor.check import CheckState

FILE = "deploy/crds/deletion-protection-policy.yaml"


def order(value, cluster="management"):
    return SimpleNamespace(cluster=cluster, annotations={DELETION_PROTECTION: value} if value else {})


def cluster_without(missing):
    objects = {(each["kind"], each["metadata"]["name"]): each for each in load(ROOT / FILE) if each["kind"] != missing}
    return SimpleNamespace(get=AsyncMock(side_effect=lambda kind, _, name: objects.get((kind.kind, name))))


@pytest.mark.parametrize("missing", ["ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"])
async def test_missing_policy_or_binding_is_reported_only_if_an_order_is_protected(missing):
    (check,) = await installation.check_deletion_protection(cluster_without(missing), [order(None), order("true")])
    assert check.state is CheckState.WARN
    assert f"because {missing} " in check.text
    assert check.remedy.endswith(FILE)
    assert await installation.check_deletion_protection(cluster_without(missing), [order(None), order("false")]) == []


async def test_installed_policy_passes_and_a_target_cluster_is_skipped():
    target, management = await installation.check_deletion_protection(
        cluster_without(None), [order("true"), order("true", "edge-1")]
    )
    assert (management.state, management.skipped) == (CheckState.OK, False)
    assert target.skipped
    assert "edge-1" in target.text


async def test_check_is_skipped_without_permission_to_read_policies():
    cluster = SimpleNamespace(get=AsyncMock(side_effect=ClusterError("get", 403, "Forbidden", "")))
    (check,) = await installation.check_deletion_protection(cluster, [order("true")])
    assert check.skipped
