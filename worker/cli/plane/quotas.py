"""Parses `--quota`.

A quota is written as `SERVICE.KEY=LIMIT`. Cinder has keys that end with the name of a volume type, which can contain
any character. So the service ends at the first dot, and the limit starts after the last equals sign.
"""

import re
import shlex
from collections.abc import Iterable

import click

from worker.cli.arguments import QUOTA_SERVICES, UNLIMITED, Quota, similar_quota_service
from worker.cli.cluster import quota_keys

MOST_KEYS = 64
HIGHEST_LIMIT = 2**31 - 1
_FURTHER_QUOTA = re.compile(
    r"[,;\s](compute|volume|network|nova|cinder|neutron)\."
    r"|,\s*(volumes|gigabytes|snapshots|backups|groups|\w+_gigabytes)([_=,]|$)"
)


def parse_quota(text: str) -> Quota:
    """Parses `SERVICE.KEY=LIMIT`."""
    name, equals, limit = text.rpartition("=")
    if not equals:
        raise click.BadParameter(f"{text!r} is not SERVICE.KEY=LIMIT, as in compute.cores=100.")
    service, key, _ = _parse_name(name, text)
    return Quota(service, quota_keys.with_correct_case(service, key), _parse_limit(limit.strip()))


def parse_quota_name(text: str) -> Quota:
    """Parses `SERVICE.KEY`."""
    if match := re.fullmatch("([^=,]*)=[^=,]*", text):
        quota = _parse_name(match[1], text)
        if not _is_per_volume_type(quota):
            raise click.BadParameter(advice_to_omit_limit(quota.name))
    return _parse_name(text, text)


def _parse_name(name: str, argument: str) -> Quota:
    service, dot, key = map(str.strip, name.partition("."))
    services = ", ".join(QUOTA_SERVICES)
    if not (service and dot and key):
        raise click.BadParameter(
            f"{argument!r} needs a service and a key, as in compute.cores. Valid services: {services}."
        )
    if service.lower() not in QUOTA_SERVICES:
        similar = similar_quota_service(service)
        hint = f"Did you mean {similar}.{key}?" if similar else f"Valid services: {services}."
        raise click.BadParameter(f"{service!r} is not a valid service. {hint}")
    quota = Quota(service.lower(), key)
    if _FURTHER_QUOTA.search(key) or (re.search(r"[,;=\s]", key) and not _is_per_volume_type(quota)):
        raise click.BadParameter(f"{argument!r} is not a single quota. Repeat --quota for each one.")
    return quota


def _parse_limit(text: str) -> int:
    if text.lower() == "unlimited":
        return UNLIMITED
    if re.fullmatch(r"[0-9.]+\s*[KMGTP]?i?B?", text, re.IGNORECASE) and text[-1].isalpha():
        raise click.BadParameter(
            f"the limit {text!r} must not have a unit. Nova counts ram in MiB, and Cinder counts gigabytes in GiB."
        )
    if not re.fullmatch("-?[0-9]{1,20}", text) or not UNLIMITED <= int(text) <= HIGHEST_LIMIT:
        raise click.BadParameter(f"the limit {text!r} is not an integer from -1 (unlimited) to {HIGHEST_LIMIT}.")
    return int(text)


def _is_per_volume_type(quota: Quota) -> bool:
    return "\n" not in quota.key and quota_keys.is_per_volume_type(quota.service, quota.key)


def advice_to_omit_limit(name: str) -> str:
    return f"a quota is removed by its name, without a limit: --quota {shlex.quote(name)}"


def reject_contradictions(quotas: Iterable[Quota]) -> None:
    """Raises a usage error if a key is given with two different limits."""
    limits: dict[str, int] = {}
    for quota in quotas:
        if limits.setdefault(quota.name, quota.limit) != quota.limit:
            raise click.UsageError(f"The quota {quota.name} is given twice: {limits[quota.name]} and {quota.limit}.")
