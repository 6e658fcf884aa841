"""The labels and annotations that the Secrets beside an order inherit from it.

Keys by which a deployment tool tracks its objects are left out. The tool would find the Secret missing from its
manifests and prune it. Keys that control Kubernetes, External Secrets or this product are left out too.

Keys in `spec.secret` are *explicit*. They override inherited keys, and can be in any domain but the operator's own.
"""

import json
import re
from collections.abc import Mapping
from typing import Any, Self

from pydantic import Field

from activities.api.children.ownership import applied_keys
from activities.api.kubernetes.meta import Meta, Model
from activities.api.kubernetes.secret import SecretMetadata
from activities.api.steps.decision import Body, fingerprint

_OWN_DOMAINS = ("c5c3.io", "external-secrets.io")
_RESERVED_DOMAINS = (
    *_OWN_DOMAINS, "kubernetes.io", "k8s.io", "cert-manager.io", "velero.io",
    "argoproj.io", "fluxcd.io", "helm.sh", "k14s.io", "cattle.io", "gke.io", "kluctl.io", "tanka.dev", "werf.io",
)  # fmt: skip
_DESCRIPTIVE = re.compile(r"app\.kubernetes\.io/(name|component|part-of|version)")
_FIELDS = ("labels", "annotations")
_MOST_BYTES = 16 * 1024
"""The limit for the labels, and for the annotations. Both are stored in the history with every step's input."""


class InheritedMetadata(Model):
    """The labels and annotations that an order passes on to its Secrets."""

    labels: dict[str, str] = Field(default_factory=dict)
    annotations: dict[str, str] = Field(default_factory=dict)

    @classmethod
    def of(cls, metadata: Mapping[str, Any]) -> Self:
        """Selects the inheritable labels and annotations from an order's metadata."""
        return cls(**{field: _inheritable_within_limit(metadata.get(field) or {}) for field in _FIELDS})

    @property
    def digest(self) -> str:
        """A digest of the labels and annotations, or "" if there are none."""
        both = (self.labels, self.annotations)
        return fingerprint(json.dumps(both, sort_keys=True).encode()) if any(both) else ""

    def overridden_by(self, explicit_metadata: SecretMetadata) -> InheritedMetadata:
        """Returns these labels and annotations together with the explicit ones, which take precedence."""
        return InheritedMetadata(
            labels=self.labels | explicit_metadata.labels, annotations=self.annotations | explicit_metadata.annotations
        )

    def onto(self, body: Body) -> dict[str, Any]:
        """Returns the manifest with these labels and annotations added. Its own keys win."""
        meta = dict(body["metadata"])
        for field in _FIELDS:
            if added := getattr(self, field):
                meta[field] = {**added, **meta.get(field, {})}
        return {**body, "metadata": meta}


def has_obsolete_metadata(live: Meta, desired: Body) -> bool:
    """True if the object still has a key that was removed from the order. Other managers' keys do not count."""
    for field in _FIELDS:
        removed = applied_keys(live, "metadata", field) - desired["metadata"].get(field, {}).keys()
        if not all(map(is_own_key, removed)):
            return True
    return False


def is_own_key(key: str) -> bool:
    """True if only the operator or External Secrets can have set this key, because no order can pass it on."""
    return _is_in_domains(key, _OWN_DOMAINS)


def _inheritable_within_limit(entries: Mapping[str, str]) -> dict[str, str]:
    """Returns the inheritable entries. The largest are left out until the others are within the size limit."""
    sizes = {key: len(f"{key}{value}".encode()) for key, value in entries.items() if _is_inheritable(key)}
    total = sum(sizes.values())
    for key in sorted(sizes, key=lambda key: (sizes[key], key), reverse=True):
        if total <= _MOST_BYTES:
            break
        total -= sizes.pop(key)
    return {key: entries[key] for key in sizes}


def _is_inheritable(key: str) -> bool:
    if _DESCRIPTIVE.fullmatch(key):
        return True
    return not _is_in_domains(key, _RESERVED_DOMAINS)


def _is_in_domains(key: str, domains: tuple[str, ...]) -> bool:
    # Prefix a dot, so that `endswith` matches both a domain and its subdomains.
    domain = f".{key.rpartition('/')[0]}"
    return any(domain.endswith(f".{parent}") for parent in domains)
