"""The doctor's warning about `admin` and `service` in a ControlPlane's `allowedRoles`."""

import shlex

import pytest

from activities.api.planes.controlplane import ControlPlane
from worker.cli.doctor import assignments
from worker.cli.doctor.check import CheckState
from worker.cli.output.errors import CommandError
from worker.cli.plane import roles


def checks(*entries):
    plane = {"metadata": {"namespace": "cloud", "name": "cp"}, "spec": {"namespaceAssignments": entries}}
    return assignments.check_allowed_roles(ControlPlane.model_validate(plane))


@pytest.mark.parametrize("role", ["admin", "service", "Admin", "SERVICE", "ádmin", "admin "])
def test_doctor_warns_about_every_spelling_that_plane_assign_rejects(role):
    (check,) = checks({"namespace": "maps"}, {"namespace": "books", "allowedRoles": ["member", role]})
    assert check.state is CheckState.WARN
    assert f"includes {role!r}, so anyone who can create orders in namespace books " in check.text
    with pytest.raises(CommandError, match="--any-role"):
        roles.reject_privileged([role])


def test_remedy_for_a_prefix_on_a_target_cluster_removes_only_the_privileged_roles():
    entry = {"namespace": "pr-*", "targetClusterRef": {"name": "edge"}, "allowedRoles": ["Admin", "member", "service"]}
    (check,) = checks(entry)
    assert "any namespace that matches pr-*@edge" in check.text
    assert shlex.split(check.remedy.partition("run: ")[2])[2:] == ["unassign", "cloud/cp", "pr-*@edge=Admin,service"]


def test_other_roles_get_no_warning():
    assert checks({"namespace": "admin", "allowedRoles": ["member", "load-balancer_admin", "services"]}) == []
