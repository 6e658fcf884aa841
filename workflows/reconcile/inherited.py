"""The labels and annotations that the Secrets beside an order inherit from it.

Keys by which a deployment tool tracks its objects are left out. The tool would find the Secret missing from its
manifests and prune it. Keys that control Kubernetes, External Secrets or this product are left out too.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any, Self

from pydantic import Field

from workflows.api.meta import Meta, Model
from workflows.reconcile.naming import FIELD_MANAGER
from workflows.reconcile.observed import Body, fingerprint

_RESERVED_DOMAINS = (
    "c5c3.io", "kubernetes.io", "k8s.io", "external-secrets.io", "cert-manager.io", "velero.io",
    "argoproj.io", "fluxcd.io", "helm.sh", "k14s.io", "cattle.io", "gke.io", "kluctl.io", "tanka.dev", "werf.io",
)  # fmt: skip
_DESCRIPTIVE = re.compile(r"app\.kubernetes\.io/(name|component|part-of|version)")
_FIELDS = ("labels", "annotations")
_MOST_BYTES = 16 * 1024
"""The limit for the labels, and for the annotations. Both are stored in the history with every step's input."""


class Inherited(Model):
    """The inheritable part of an order's metadata."""

    labels: dict[str, str] = Field(default_factory=dict)
    annotations: dict[str, str] = Field(default_factory=dict)

    @classmethod
    def of(cls, metadata: Mapping[str, Any]) -> Self:
        return cls(**{field: _limited(metadata.get(field) or {}) for field in _FIELDS})

    @property
    def digest(self) -> str:
        """Empty if there is nothing to inherit."""
        both = (self.labels, self.annotations)
        return fingerprint(json.dumps(both, sort_keys=True).encode()) if any(both) else ""

    def onto(self, body: Body) -> dict[str, Any]:
        """The manifest with these labels and annotations added."""
        meta = dict(body["metadata"])
        for field in _FIELDS:
            if added := getattr(self, field):
                meta[field] = {**added, **meta.get(field, {})}
        return {**body, "metadata": meta}


def outdated(live: Meta, wanted: Body) -> bool:
    """True if the object has an inherited key that the manifest no longer has. Other managers' keys do not count."""
    return any(
        _inheritable(key) and key not in wanted["metadata"].get(field, {})
        for entry in live.managed_fields
        if (entry.get("manager"), entry.get("operation")) == (FIELD_MANAGER, "Apply")
        for field in _FIELDS
        for key in getattr(live, field)
        if f"f:{key}" in entry.get("fieldsV1", {}).get("f:metadata", {}).get(f"f:{field}", {})
    )


def _limited(entries: Mapping[str, str]) -> dict[str, str]:
    """The inheritable entries. The largest are left out until the others are within the limit."""
    sizes = {key: len(f"{key}{value}".encode()) for key, value in entries.items() if _inheritable(key)}
    total = sum(sizes.values())
    for key in sorted(sizes, key=lambda key: (sizes[key], key), reverse=True):
        if total <= _MOST_BYTES:
            break
        total -= sizes.pop(key)
    return {key: entries[key] for key in sizes}


def _inheritable(key: str) -> bool:
    domain = f".{key.rpartition('/')[0]}"
    return bool(_DESCRIPTIVE.fullmatch(key)) or not any(domain.endswith(f".{each}") for each in _RESERVED_DOMAINS)
