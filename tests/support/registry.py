"""The product's kinds, with their workflows."""

from activities.kinds.registry import ORDER_KINDS, served_kinds
from workflows.registry import with_workflows

REGISTRY = with_workflows(ORDER_KINDS)


def with_planes(namespaces):
    """Also manages the ControlPlanes of these namespaces."""
    return with_workflows(served_kinds(namespaces, rotations=True))
