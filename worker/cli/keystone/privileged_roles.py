"""The Keystone roles whose permissions reach beyond the project on which they are granted."""

from activities.api.children.naming import keystone_name_key

_PRIVILEGED = ("admin", "service")


def is_privileged(role: str) -> bool:
    """True for every spelling that Keystone resolves to such a role."""
    return keystone_name_key(role) in _PRIVILEGED
