"""Parses kinds, orders, durations and conditions as people type them. Invalid text raises a click usage error."""

from __future__ import annotations

import difflib
import re
from collections.abc import Callable, Sequence
from typing import NamedTuple

import click

from workflows.api import kinds
from workflows.api.kinds import CONTROL_PLANE, Kind

MANAGEMENT = "management"
"""The management cluster's name in options and output."""

KINDS = tuple(each for each in vars(kinds).values() if isinstance(each, Kind) and each.group == CONTROL_PLANE.group)
"""The kinds of the product's registry, without the cost of importing it."""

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

FORMS = "KIND/NAME -n NAMESPACE, or KIND NAMESPACE/NAME[@CLUSTER]"
_PLACE = re.compile("(?:(?P<namespace>[^/@]+)/)?(?P<name>[^/@]+)(?:@(?P<cluster>[^/@]*))?")
_EVERY_KIND = ("c5c3", "all", "orders")
_ALSO = {"plane": CONTROL_PLANE.plural, "planes": CONTROL_PLANE.plural}
_UNITS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600}


class OrderName(NamedTuple):
    """An order from the arguments. `cluster` is empty for the management cluster."""

    kind: str
    namespace: str
    name: str
    cluster: str = ""


class Selection(NamedTuple):
    """Orders by their properties. An empty field selects all.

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
        """The end of a sentence about these orders, such as " in namespace shop"."""
        return f" in namespace {self.namespace}" if self.namespace else ""


class GroupName(NamedTuple):
    """A group in Keystone. An empty `domain` is the plane's."""

    name: str
    domain: str = ""

    def __str__(self) -> str:
        """The form that `group_name` parses."""
        return f"{self.name}@{self.domain}" if self.domain or "@" in self.name else self.name


class Assignment(NamedTuple):
    """A namespace that may order, and the roles and groups that its orders may name."""

    namespace: str
    cluster: str
    roles: tuple[str, ...]
    groups: tuple[GroupName, ...] = ()

    @property
    def has_parts(self) -> bool:
        """False if the namespace is meant as a whole."""
        return bool(self.roles or self.groups)


class Goal(NamedTuple):
    """The state that `wait` waits for. An empty `condition` means the order's deletion."""

    condition: str
    status: str = "True"


def _spellings(known: Sequence[Kind]) -> dict[str, str]:
    return {
        word + suffix: kind.kind
        for kind in known
        for word in (kind.kind.lower(), kind.plural, *(short for short, of in SHORT_NAMES.items() if of == kind.kind))
        for suffix in ("", f".{kind.group}", f".{kind.version}.{kind.group}")
    }


def kind(known: Sequence[Kind], text: str) -> str:
    """The kind's name, from any spelling that kubectl accepts."""
    spellings, word = _spellings(known), _ALSO.get(text.lower(), text.lower())
    if word in spellings:
        return spellings[word]
    near = [each for each in spellings if len(word) > 2 and word in each] or difflib.get_close_matches(word, spellings)
    hint = f" Did you mean {spellings[near[0]]}?" if near else ""
    raise click.UsageError(f"{text!r} is not a kind of order.{hint} The kinds are {', '.join(k.kind for k in known)}.")


def kinds_of(known: Sequence[Kind], text: str) -> frozenset[str]:
    """Parses `KIND[,KIND]...`. The result is empty for all kinds."""
    words = [word for word in text.split(",") if word]
    if any(word.lower() in _EVERY_KIND for word in words):
        return frozenset()
    return frozenset(kind(known, word) for word in words)


def is_whole_order(word: str) -> bool:
    """True for `KIND/PLACE` and `KIND:PLACE`, and False for a kind alone."""
    return "/" in word or ":" in word


def names_orders(words: Sequence[str]) -> bool:
    """True if the words name orders, and False if they name only kinds or nothing."""
    return len(words) > 1 or any(map(is_whole_order, words))


def each_order(words: Sequence[str]) -> list[Sequence[str]]:
    """Splits `KIND PLACE PLACE...` or `KIND/PLACE KIND/PLACE...` into the words of each order."""
    if len(words) == 1 or is_whole_order(words[0]):
        return [(word,) for word in words]
    return [(words[0], word) for word in words[1:]]


def order(
    known: Sequence[Kind],
    words: Sequence[str],
    namespace_flag: str | None,
    cluster_flag: str | None,
    context_namespace: Callable[[], str],
    default_kind: str = "",
    *,
    any_namespace: bool = False,
) -> OrderName:
    """Parses `KIND PLACE`, `KIND/PLACE` or `KIND:PLACE`, where PLACE is `[NAMESPACE/]NAME[@CLUSTER]`.

    With a `default_kind`, PLACE alone is enough. `A/B` then means KIND/NAME only if A is a kind and the flag or the
    kubeconfig's context gives a namespace. With `any_namespace`, the order need not have one.
    """
    if len(words) > 1:
        kind_word, *places = words
    else:
        kind_word, *places = _split(known, words[0], namespace_flag, context_namespace, default_kind)
    place = _PLACE.fullmatch(places[0]) if len(places) == 1 else None
    if place is None:
        raise click.UsageError(f"{' '.join(words)!r} does not name one order. Write {FORMS}.")

    found = kind(known, kind_word)
    within = agreed("namespace", place["namespace"], namespace_flag) or context_namespace()
    if not within and not any_namespace:
        raise click.UsageError(f"{found} {place['name']!r} lacks the namespace. Add -n NAMESPACE.")
    cluster = agreed("cluster", place["cluster"], cluster_flag)
    return OrderName(found, namespace(within), place["name"], "" if cluster == MANAGEMENT else cluster)


def _split(
    known: Sequence[Kind],
    word: str,
    namespace_flag: str | None,
    context_namespace: Callable[[], str],
    default_kind: str,
) -> list[str]:
    """Splits a single word into the kind and the place."""
    parts = re.split("[:/]", word, maxsplit=1)
    if ":" in word or word.count("/") > 1:  # user:shop/owner, user/shop/owner
        return parts

    first = parts[0].lower()
    is_kind = first in _spellings(known) or (first in _ALSO and not default_kind)
    if len(parts) == 1:  # owner
        begins_with_kind = False
    elif namespace_flag:  # user/owner -n shop, but not shop/owner -n shop
        begins_with_kind = parts[0] != namespace_flag
    else:  # user/owner. Without a namespace from the context, `user` has to be the namespace
        begins_with_kind = is_kind and bool(context_namespace())

    if begins_with_kind:
        return parts
    if default_kind:
        return [default_kind, word]
    if not is_kind and not difflib.get_close_matches(first, _spellings(known)):
        raise click.UsageError(f"{word!r} lacks the kind. Write {FORMS}.")
    return parts  # the caller reports the misspelled kind, or the missing name


def agreed(option: str, argument: str | None, flag: str | None) -> str:
    """A value that may be given as an argument or as an option."""
    if argument and flag and argument != flag:
        raise click.UsageError(f"The {option} is given twice: {argument!r} and --{option} {flag!r}.")
    return argument or flag or ""


def namespace(text: str) -> str:
    """Validates a namespace, because it becomes part of a request's path."""
    if text and not re.fullmatch("[a-z0-9]([-a-z0-9]*[a-z0-9])?", text):
        raise click.UsageError(f"{text!r} is not a namespace. A namespace has lower-case letters, digits and '-'.")
    return text


def object_name(text: str) -> str:
    """Validates the name of a new object that other objects carry in a label."""
    if len(text) > 63 or not re.fullmatch("[a-z0-9]([-a-z0-9]*[a-z0-9])?", text):
        raise click.BadParameter(f"{text!r} is not a name of at most 63 lower-case letters, digits and inner '-'.")
    return text


def assignment(text: str) -> Assignment:
    """Parses `NAMESPACE[@CLUSTER][=ROLE,...]`."""
    place, _, roles = text.partition("=")
    name, _, cluster = place.strip().partition("@")
    if cluster and not re.fullmatch("[a-z0-9]([-a-z0-9.]*[a-z0-9])?", cluster):
        raise click.BadParameter(f"{cluster!r} is not the name of a cluster.")
    if not re.fullmatch("[-a-z0-9]+", name):
        raise click.BadParameter(f"{text!r} is not NAMESPACE or NAMESPACE=ROLE,ROLE, as in books=member,reader.")
    named = tuple(filter(None, map(str.strip, roles.split(","))))
    return Assignment(object_name(name), "" if cluster == MANAGEMENT else cluster, named)


def group_name(text: str) -> GroupName:
    """Parses `NAME[@DOMAIN]`. The last `@` counts, because single sign-on names groups like mail addresses."""
    name, _, domain = text.rpartition("@") if "@" in text else (text, "", "")
    if not name.strip():
        raise click.BadParameter(f"{text!r} is not NAME or NAME@DOMAIN, as in developers@corp.")
    return GroupName(name.strip(), domain.strip())


def duration(text: str) -> float:
    """Seconds, from a number of seconds or from a duration such as `1m30s`."""
    part = r"(\d+(?:\.\d+)?)(ms|s|m|h)"
    try:
        if re.fullmatch(f"({part})+", text):
            return sum(float(number) * _UNITS[unit] for number, unit in re.findall(part, text))
        if float(text) >= 0:
            return float(text)
    except ValueError:
        pass
    raise click.BadParameter(f"{text!r} is not a duration such as 30, 90s, 5m or 1h30m.")


def goal(text: str) -> Goal:
    """Parses `--for` as `kubectl wait` does, and also accepts `ready`."""
    if text.lower() in ("delete", "deleted"):
        return Goal("")
    if found := re.fullmatch(r"ready|condition=(\w+)(?:=(true|false))?", text, re.IGNORECASE):
        return Goal(found[1] or "Ready", (found[2] or "True").capitalize())
    raise click.BadParameter(f"{text!r} is not ready, delete or condition=TYPE[=True|False].")
