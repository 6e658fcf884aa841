"""Exactly one namespace assignment applies to a namespace."""

import pytest

from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane, parse_plane_for_namespace
from activities.keystone.projects import assign_command

ENTRIES = [
    {"namespace": "pr-*", "allowedRoles": ["short"]},
    {"namespace": "pr-web-*", "allowedRoles": ["long"]},
    {"namespace": "pr-web-1", "allowedRoles": ["exact"]},
    {"namespace": "pr-web-*", "allowedRoles": ["remote"], "targetClusterRef": {"name": "edge"}},
]


@pytest.mark.parametrize("entries", [ENTRIES, ENTRIES[::-1]])
@pytest.mark.parametrize(
    ("namespace", "cluster", "roles"),
    [
        ("pr-17", "", ("short",)),
        ("pr--17", "", ("short",)),
        ("pr-web", "", ("short",)),
        ("pr-web-17", "", ("long",)),
        ("pr-web-1", "", ("exact",)),
        ("pr-web-1", "edge", ("remote",)),
        ("pr-17", "edge", None),
        ("pr", "", None),
        ("prod-1", "", None),
        ("my-pr-1", "", None),
        ("pr-cloud", "", None),
    ],
)
def test_exact_entry_wins_and_then_the_longest_prefix_on_the_same_cluster(entries, namespace, cluster, roles):
    raw = {"metadata": {"name": "cp", "namespace": "pr-cloud"}, "spec": {"namespaceAssignments": entries}}
    for plane in (ControlPlane.model_validate(raw), parse_plane_for_namespace(raw, namespace, cluster)):
        entry = plane.assignment(namespace, cluster)
        assert (entry and entry.allowed_roles) == roles


@pytest.mark.parametrize(("more", "argument"), [({}, "pr-17=short"), ({"allowCatalogEntries": True}, "pr-17")])
def test_suggested_command_repeats_the_roles_of_a_prefix_only_if_nothing_else_would_be_lost(more, argument):
    raw = {"metadata": {"name": "cp", "namespace": "cloud"}, "spec": {"namespaceAssignments": [ENTRIES[0] | more]}}
    order = OrderRef(kind="KeystoneProject", cluster="", namespace="pr-17", name="shop")
    command = assign_command(order, ControlPlane.model_validate(raw), "shop", "Default")
    assert command == f"c5c3-orders plane assign cloud/cp {argument} --project shop"
