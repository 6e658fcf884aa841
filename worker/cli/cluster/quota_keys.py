"""Recognizes misspellings of the common quota keys.

Only a service knows all of its keys, because Cinder's volume types and Neutron's extensions add more. So a key that
resembles none of the common ones is accepted.
"""

import difflib
import re

_COMMON = {
    "compute": ("instances", "cores", "ram", "key_pairs", "metadata_items", "server_groups", "server_group_members"),
    "volume": ("volumes", "gigabytes", "snapshots", "backups", "backup_gigabytes", "per_volume_gigabytes", "groups"),
    "network": (
        "network", "subnet", "subnetpool", "port", "router", "router_route", "floatingip", "security_group",
        "security_group_rule", "rbac_policy", "trunk",
    ),
}  # fmt: skip
_SYNONYMS = {
    "compute": {"cpu": "cores", "vcpu": "cores", "memory": "ram", "server": "instances", "propertie": "metadata_items"},
    "volume": {},
    "network": {"secgroup": "security_group", "secgrouprule": "security_group_rule"},
}
"""Other words for a key, such as the options of `openstack quota set`, in the form that `_stem` returns."""
_PER_VOLUME_TYPE = re.compile("(volume|gigabyte|snapshot)(s_|s?[-_])(.+)", re.IGNORECASE | re.DOTALL)
_SIMILARITY = 0.8
_OF_OCTAVIA = ("loadbalancer", "listener", "pool", "member", "healthmonitor", "l7policy", "l7policie", "l7rule")


def with_correct_case(service: str, key: str) -> str:
    """Returns a common key in lowercase. The name of a volume type keeps its case, and so does any other key."""
    if key.lower() in _COMMON[service]:
        return key.lower()
    if is_per_volume_type(service, key):
        resource, _, volume_type = key.partition("_")
        return f"{resource.lower()}_{volume_type}"
    return key


def is_per_volume_type(service: str, key: str) -> bool:
    """True for a key such as `gigabytes_ssd`, in any case."""
    match = _PER_VOLUME_TYPE.fullmatch(key)
    return service == "volume" and match is not None and match[2].lower() == "s_"


def belongs_to_octavia(service: str, key: str) -> bool:
    """True for a load balancer's key. `openstack quota show` can list those with Neutron's, which rejects them."""
    return service == "network" and _stem(key) in _OF_OCTAVIA


def correction(service: str, key: str) -> str:
    """Returns the `SERVICE.KEY` that was probably meant, or an empty string if the key may be correct."""
    if key in _COMMON[service]:
        return ""
    if service == "volume" and (match := _PER_VOLUME_TYPE.fullmatch(key)):
        meant = f"{match[1].lower()}s_{match[3]}"
        return "" if meant == key else f"volume.{meant}"
    for candidate in (service, *_COMMON):
        stems = {_stem(common): common for common in _COMMON[candidate]} | _SYNONYMS[candidate]
        if _stem(key) in stems:
            return f"{candidate}.{stems[_stem(key)]}"
    similar = difflib.get_close_matches(key.lower(), _COMMON[service], 1, _SIMILARITY)
    return f"{service}.{similar[0]}" if similar else ""


def _stem(key: str) -> str:
    return re.sub("[-_ ]", "", key.lower()).removesuffix("s")
