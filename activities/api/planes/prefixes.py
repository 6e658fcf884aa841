"""Decides which namespace assignments can apply to a namespace. The CLI loads this at its start, so it imports nothing.

An assignment names one namespace, or a prefix such as `pr-*`. Only one entry applies, so entries are never merged.
"""

WILDCARD = "-*"


def is_prefix(name: str) -> bool:
    return name.endswith(WILDCARD)


def matching_entry_names(namespace: str, plane_namespace: str) -> list[str]:
    """Returns the names under which an entry applies to the namespace, in order of precedence.

    For `pr-web-17`, these are `pr-web-17`, `pr-web-*` and `pr-*`. A prefix is matched by itself and shorter prefixes.
    """
    # The ControlPlane's namespace contains the credentials of all tenants, so it must not be assigned by accident.
    if namespace == plane_namespace:
        return [namespace]
    hyphens = [position for position, character in enumerate(namespace) if character == "-"]
    return [namespace, *(namespace[:position] + WILDCARD for position in reversed(hyphens))]
