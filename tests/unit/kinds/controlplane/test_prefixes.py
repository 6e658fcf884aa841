"""Exactly one namespace assignment applies to a namespace."""

from __future__ import annotations

import pytest

from workflows.api.controlplane import ControlPlane, parse_plane_for_namespace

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
