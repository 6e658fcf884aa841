"""Parses kinds, orders, durations and conditions as people type them. Invalid text raises a click usage error."""

import difflib
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

import click

from activities.api.kubernetes import kinds
from activities.api.kubernetes.kinds import CONTROL_PLANE, Kind
from activities.api.text import times
from activities.api.text.times import rfc3339

MANAGEMENT = "management"
"""The management cluster's name in options and output."""

KINDS = tuple(kind for kind in vars(kinds).values() if isinstance(kind, Kind) and kind.group == CONTROL_PLANE.group)
"""The kinds of order and ControlPlane. The registry has the same, but takes long to import."""

SHORT_NAMES = {
    "kssvc": "KeystoneService",
    "ksproj": "KeystoneProject",
    "ksuser": "KeystoneUser",
    "ksrole": "KeystoneRoleAssignment",
    "ksappcred": "KeystoneApplicationCredential",
    "mdbdb": "MariaDBDatabase",
    "kscatalog": "KeystoneCatalogEntry",
    "rmqvhost": "RabbitMQVhost",
}
"""The short names of the CustomResourceDefinitions."""

FORMS = "KIND/NAME -n NAMESPACE, KIND NAMESPACE/NAME[@CLUSTER], or KIND:NAMESPACE/NAME[@CLUSTER]"
_PLACE = re.compile("(?:(?P<namespace>[^/@]+)/)?(?P<name>[^/@]+)(?:@(?P<cluster>[^/@]*))?")
_EVERY_KIND = ("c5c3", "all", "orders")
_PLANE_ALIASES = ("plane", "planes")
"""Our own names for the kind ControlPlane. kubectl does not have them."""
_UNITS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600}

QUOTA_SERVICES = ("compute", "volume", "network")
"""The fields of the model `Quotas`, which takes long to import."""
UNLIMITED = -1
_QUOTA_SYNONYMS = {"nova": "compute", "cinder": "volume", "block-storage": "volume", "neutron": "network"}


class OrderName(NamedTuple):
    """An order from the arguments. `cluster` is empty for the management cluster."""

    kind: str
    namespace: str
    name: str
    cluster: str = ""


class Selection(NamedTuple):
    """Which orders a command is about. An empty field selects all.

    names    pairs of a kind and a name
    cluster  `all`, `management`, or a target cluster's name
    labels   a label selector
    plane    NAMESPACE/NAME, or NAME
    """

    kinds: frozenset[str] = frozenset()
    names: frozenset[tuple[str, str]] = frozenset()
    namespace: str = ""
    cluster: str = "all"
    labels: str = ""
    plane: str = ""

    @property
    def in_namespace(self) -> str:
        """Returns " in namespace shop" for the end of a message, or nothing if all namespaces are selected."""
        return f" in namespace {self.namespace}" if self.namespace else ""


class GroupName(NamedTuple):
    """A group or person in Keystone. An empty `domain` is the plane's."""

    name: str
    domain: str = ""

    def __str__(self) -> str:
        """Returns `NAME` or `NAME@DOMAIN`, as `group_name` parses it.

        A name such as `dev@corp` without a domain becomes `dev@corp@`, so that `corp` is not read as the domain.
        """
        if self.domain or "@" in self.name:
            return f"{self.name}@{self.domain}"
        return self.name


class ProjectName(NamedTuple):
    """An existing project in Keystone. An empty `domain` is the plane's, and an empty `id` is not known yet."""

    name: str
    domain: str = ""
    id: str = ""

    def __str__(self) -> str:
        return f"{self.name!r} in domain {self.domain!r}"


class Quota(NamedTuple):
    """One limit of one service. `plane unassign` ignores the limit."""

    service: str
    key: str
    limit: int = UNLIMITED

    @property
    def name(self) -> str:
        return f"{self.service}.{self.key}"

    def __str__(self) -> str:
        return f"{self.name}={self.limit}"


class Assignment(NamedTuple):
    """A namespace that may order, the roles, groups and existing projects that its orders may name, and its quotas.

    for_projects  the names of the projects to which the quotas apply. Without any, they apply to the whole namespace
    adopt_roles   `adoptRoles` of the `projects`
    quota_class   like `expires`, its value to set. For `plane unassign`, any text removes the field
    """

    namespace: str
    cluster: str
    roles: tuple[str, ...]
    groups: tuple[GroupName, ...] = ()
    projects: tuple[ProjectName, ...] = ()
    quotas: tuple[Quota, ...] = ()
    for_projects: tuple[str, ...] = ()
    user_domains: tuple[str, ...] = ()
    project_tags: tuple[str, ...] = ()
    adopt_roles: bool = False
    quota_class: str = ""
    expires: str = ""

    @property
    def has_parts(self) -> bool:
        """True if it names more than the namespace and its cluster. `plane unassign` then removes only those."""
        return any(self[2:])


class WaitGoal(NamedTuple):
    """The state that `wait` waits for. An empty `condition` means the order's deletion."""

    condition: str
    status: str = "True"


def _kinds_by_spelling(known_kinds: Sequence[Kind]) -> dict[str, str]:
    """Returns each kind's name by the spellings that kubectl accepts, such as `ksuser` and `keystoneusers.c5c3.io`."""
    spellings = {}
    for kind in known_kinds:
        short_names = [short for short, name in SHORT_NAMES.items() if name == kind.kind]
        for word in (kind.kind.lower(), kind.plural, *short_names):
            for suffix in ("", f".{kind.group}", f".{kind.version}.{kind.group}"):
                spellings[word + suffix] = kind.kind
    return spellings


def kind(known_kinds: Sequence[Kind], text: str) -> str:
    """Returns the kind's name for any of its spellings: `KeystoneUser` for `ksuser`."""
    spellings = _kinds_by_spelling(known_kinds)
    word = CONTROL_PLANE.plural if text.lower() in _PLANE_ALIASES else text.lower()
    if word in spellings:
        return spellings[word]
    # Prefer to suggest a kind that contains the typed word, such as `project`, over one that is spelled similarly.
    containing = [spelling for spelling in spellings if len(word) > 2 and word in spelling]
    near = containing or difflib.get_close_matches(word, spellings)
    hint = f" Did you mean {spellings[near[0]]}?" if near else ""
    names = ", ".join(other.kind for other in known_kinds)
    raise click.UsageError(f"{text!r} is not a kind of order.{hint} Valid kinds: {names}.")


def parse_kinds(known_kinds: Sequence[Kind], text: str) -> frozenset[str]:
    """Parses `KIND[,KIND]...`. The result is empty for all kinds."""
    names = [name for name in text.split(",") if name]
    if any(name.lower() in _EVERY_KIND for name in names):
        return frozenset()
    return frozenset(kind(known_kinds, name) for name in names)


def is_whole_order(word: str) -> bool:
    """True if this one argument has both a kind and a name, as in `ksuser/owner` or `ksuser:shop/owner`."""
    return "/" in word or ":" in word


def names_orders(args: Sequence[str]) -> bool:
    """True if the arguments name orders, and False if they name only kinds or nothing."""
    return len(args) > 1 or any(map(is_whole_order, args))


def each_order(args: Sequence[str]) -> list[Sequence[str]]:
    """Splits arguments that name several orders into the arguments of each order.

    `ksuser a b` gives `ksuser a` and `ksuser b`. `ksuser/a ksproj/b` gives `ksuser/a` and `ksproj/b`.
    """
    if len(args) == 1 or is_whole_order(args[0]):
        return [(word,) for word in args]
    return [(args[0], word) for word in args[1:]]


def order(
    known_kinds: Sequence[Kind],
    args: Sequence[str],
    namespace_flag: str | None,
    cluster_flag: str | None,
    context_namespace: Callable[[], str],
    default_kind: str = "",
    *,
    any_namespace: bool = False,
) -> OrderName:
    """Returns the order that the arguments name: `KIND PLACE`, `KIND/PLACE` or `KIND:PLACE`.

    PLACE is `[NAMESPACE/]NAME[@CLUSTER]`. The flags are the values of -n and --cluster.

    context_namespace  returns the namespace of the kubeconfig's context, which is used if no other is given
    default_kind       the kind to assume if the arguments have only PLACE, as in `rotate shop/owner`
    any_namespace      the order need not have a namespace, because `list` then searches all
    """
    if len(args) == 1:
        parts = _kind_and_place(known_kinds, args[0], namespace_flag, context_namespace, default_kind)
    else:
        parts = list(args)
    place = _PLACE.fullmatch(parts[1]) if len(parts) == 2 else None
    if place is None:
        raise click.UsageError(f"{' '.join(args)!r} does not identify a single order. Use {FORMS}.")

    kind_name = kind(known_kinds, parts[0])
    its_namespace = argument_or_flag("namespace", place["namespace"], namespace_flag) or context_namespace()
    if not its_namespace and not any_namespace:
        raise click.UsageError(f"No namespace specified for {kind_name} {place['name']!r}. Add -n NAMESPACE.")
    cluster = argument_or_flag("cluster", place["cluster"], cluster_flag)
    if cluster == MANAGEMENT:
        # Internally, as in workflow IDs, the management cluster has an empty name.
        cluster = ""
    return OrderName(kind_name, namespace(its_namespace), place["name"], cluster)


def _kind_and_place(
    known_kinds: Sequence[Kind],
    word: str,
    namespace_flag: str | None,
    context_namespace: Callable[[], str],
    default_kind: str,
) -> list[str]:
    """Splits a single argument, such as `ksuser/shop/owner`, into the kind and `[NAMESPACE/]NAME[@CLUSTER]`.

    Only the form `A/B` is ambiguous, because A may be a kind or a namespace.
    """
    parts = re.split("[:/]", word, maxsplit=1)
    # The forms `ksuser:shop/owner` and `ksuser/shop/owner` always start with the kind.
    if ":" in word or word.count("/") > 1:
        return parts

    first = parts[0].lower()
    is_kind = first in _kinds_by_spelling(known_kinds)
    if first in _PLANE_ALIASES and not default_kind:
        # Read `plane` as a kind, except in `rotate plane/owner`. ControlPlanes cannot be rotated, so there it is a
        # namespace.
        is_kind = True

    # A single word, such as `owner`, is the order's name.
    if len(parts) == 1:
        begins_with_kind = False
    elif namespace_flag:
        # With `-n shop`, `ksuser/owner` starts with a kind, while `shop/owner` only repeats the namespace.
        begins_with_kind = parts[0] != namespace_flag
    else:
        # `ksuser/owner` starts with a kind only if the kubeconfig context supplies the namespace.
        begins_with_kind = is_kind and bool(context_namespace())

    if begins_with_kind:
        return parts
    # A command with a default kind lets the user omit the kind, as in `rotate shop/owner`.
    if default_kind:
        return [default_kind, word]

    # The argument is incomplete. If it seems to start with a kind, let `order` report the exact problem: a misspelled
    # kind, a missing name or a missing namespace.
    if is_kind or difflib.get_close_matches(first, _kinds_by_spelling(known_kinds)):
        return parts
    raise click.UsageError(f"No kind specified in {word!r}. Use {FORMS}.")


def argument_or_flag(option: str, argument: str | None, flag: str | None) -> str:
    """Returns a value, such as the namespace, that may be given both inside an argument and by the flag `--option`.

    Returns "" if neither has it. Raises a usage error if the two differ.
    """
    if argument and flag and argument != flag:
        raise click.UsageError(f"The {option} is given twice: {argument!r} and --{option} {flag!r}.")
    return argument or flag or ""


def namespace(text: str) -> str:
    """Validates a namespace, because it becomes part of a request's path."""
    if text and not re.fullmatch("[a-z0-9]([-a-z0-9]*[a-z0-9])?", text):
        raise click.UsageError(f"{text!r} is not a valid namespace. Use lowercase letters, digits and '-'.")
    return text


def object_name(text: str) -> str:
    """Validates the name of a namespace or a plane. It has at most 63 characters, because labels carry it."""
    if len(text) > 63 or not re.fullmatch("[a-z0-9]([-a-z0-9]*[a-z0-9])?", text):
        raise click.BadParameter(
            f"{text!r} is not a valid name. Use at most 63 lowercase letters, digits and '-', with no '-' at the start"
            " or end."
        )
    return text


def parse_assignment(text: str) -> Assignment:
    """Parses `NAMESPACE[@CLUSTER][=ROLE,...]`, where NAMESPACE may be a prefix such as `pr-*`."""
    place, _, roles = text.partition("=")
    name, _, cluster = place.strip().partition("@")
    if cluster and not re.fullmatch("[a-z0-9]([-a-z0-9.]*[a-z0-9])?", cluster):
        raise click.BadParameter(f"{cluster!r} is not a valid cluster name.")
    if not re.fullmatch("[-a-z0-9*]+", name):
        raise click.BadParameter(f"{text!r} is not NAMESPACE or NAMESPACE=ROLE,ROLE, as in books=member,reader.")
    role_names = tuple(filter(None, map(str.strip, roles.split(","))))
    checked_name = _validate_prefix(name) if "*" in name else object_name(name)
    return Assignment(checked_name, "" if cluster == MANAGEMENT else cluster, role_names)


def _validate_prefix(text: str) -> str:
    if len(text) > 63 or not re.fullmatch(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?-\*", text):
        raise click.BadParameter(
            f"{text!r} is not a valid prefix. Use a name of at most 61 characters followed by '-*', as in 'pr-*'."
        )
    return text


def group_name(text: str) -> GroupName:
    """Parses `NAME[@DOMAIN]`. The last `@` counts, because single sign-on names groups like mail addresses."""
    name, _, domain = text.rpartition("@") if "@" in text else (text, "", "")
    if not name.strip():
        raise click.BadParameter(f"{text!r} is not NAME or NAME@DOMAIN, as in developers@corp.")
    return GroupName(name.strip(), domain.strip())


def person_name(text: str) -> GroupName:
    """Parses `NAME@DOMAIN`. The last `@` counts, because a user's name can be a mail address."""
    name, _, domain = text.rpartition("@")
    if not (name.strip() and domain.strip()):
        raise click.BadParameter(f"{text!r} is not NAME@DOMAIN, with the user's domain in Keystone, as in alice@corp.")
    return GroupName(name.strip(), domain.strip())


def end_date(text: str) -> str:
    """Parses a time with its zone, or a date, which means the end of that day in UTC. Returns it in RFC 3339."""
    with suppress(ValueError, OverflowError):
        time = "T23:59:59Z" if re.fullmatch(r"\d{4}-\d\d-\d\d", text.strip()) else ""
        moment = datetime.fromisoformat(text.strip().upper() + time)
        if moment.tzinfo is not None and moment.year >= 2000:
            return rfc3339(moment)
    raise click.BadParameter(f"{text!r} is not a valid date or time. Write 2027-03-31 or 2027-03-31T22:00:00+02:00.")


def project_tag(text: str) -> str:
    if not re.fullmatch(r"[^\s/,]([^/,\n]{0,253}[^\s/,])?", text.strip()) or text.strip().lower().startswith("c5c3-"):
        raise click.BadParameter(f"{text!r} must have 1 to 255 characters, no / or comma, and not start with c5c3-.")
    return text.strip()


def keystone_name(text: str) -> str:
    """Validates the name of a project or domain. An empty one, as from an unset variable, must not mean "none"."""
    if not 0 < len(text.strip()) <= 64:
        raise click.BadParameter(f"{text!r} must have 1 to 64 characters.")
    return text.strip()


def project_name(text: str) -> str:
    """Validates the name of a project that an order is to create or use."""
    if "," in text:
        raise click.BadParameter(
            f"no order can name the project {text!r}, because spec.projectName cannot contain a comma. Use another"
            " name, and rename the project in Keystone if it exists."
        )
    return keystone_name(text)


def project_id(text: str) -> str:
    if not re.fullmatch("[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}", text):
        raise click.BadParameter(f"{text!r} is not a lowercase UUID. K-ORC does not support other ID formats.")
    return text


def similar_quota_service(text: str) -> str:
    """Returns the service that was probably meant, such as `volume` for `cinder` or `volumes`, or an empty string."""
    near = difflib.get_close_matches(text.lower(), [*QUOTA_SERVICES, *_QUOTA_SYNONYMS], 1, 0.7)
    return _QUOTA_SYNONYMS.get(near[0], near[0]) if near else ""


def duration(text: str) -> float:
    """Returns the seconds for a number of seconds, or for a duration such as `1m30s`."""
    seconds = times.total_seconds(text, _UNITS, number=r"\d+(?:\.\d+)?")
    if seconds is not None:
        return seconds
    with suppress(ValueError):
        if float(text) >= 0:
            return float(text)
    raise click.BadParameter(f"{text!r} is not a duration such as 30, 90s, 5m or 1h30m.")


def parse_wait_goal(text: str) -> WaitGoal:
    """Parses `--for` as `kubectl wait` does, and also accepts `ready`."""
    if text.lower() in ("delete", "deleted"):
        return WaitGoal("")
    if match := re.fullmatch(r"ready|condition=(\w+)(?:=(true|false))?", text, re.IGNORECASE):
        return WaitGoal(match[1] or "Ready", (match[2] or "True").capitalize())
    raise click.BadParameter(f"{text!r} is not ready, delete or condition=TYPE[=True|False].")
