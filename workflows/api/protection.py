"""The annotation that protects an order from deletion. `deploy/crds/deletion-protection-policy.yaml` enforces it."""

from __future__ import annotations

from collections.abc import Mapping

DELETION_PROTECTION = "c5c3.io/deletion-protection"


def is_protected(annotations: Mapping[str, str]) -> bool:
    return annotations.get(DELETION_PROTECTION, "false") != "false"
