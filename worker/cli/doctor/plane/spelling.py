"""Finds misspelt fields in a ControlPlane.

Its CRD keeps unknown fields, because CobaltCore's planes have many more. So the API server accepts a misspelt field,
which then has no effect. A field counts as misspelt if its name is close to that of a known field which is not set.
`mistakes` reports every unknown key in the lists of namespaces.
"""

from __future__ import annotations

import difflib
from collections.abc import Iterator

from pydantic import BaseModel

from activities.clients.kube.cluster import Object
from worker.cli.doctor.check import Check, warn
from worker.cli.doctor.plane.stores import AREA
from workflows.api.controlplane import REFERENCE_FINALIZER, parse_plane_without_entries
from workflows.api.plane_spec import QuotaEndpoints, ServiceRegistrations

_SIMILARITY = 0.75
"""How close two names must be, from 0 to 1. `passwordSecret` and `caBundleRef` pass, and unrelated fields do not."""


def checks(raw: Object) -> list[Check]:
    """Warns about each misspelt field of a plane. CobaltCore validates its own planes."""
    plane = parse_plane_without_entries(raw)
    if REFERENCE_FINALIZER in plane.metadata.finalizers:
        return []
    return [
        warn(AREA, f"{plane.key}: the field {path} is unknown, and has no effect", f"did you mean {meant}?")
        for path, meant in dict(_misspelled_fields(raw["spec"], plane.spec, "spec")).items()
    ]


def _misspelled_fields(raw_value: object, parsed: object, path: str) -> Iterator[tuple[str, str]]:
    """Yields the path of each misspelt field in `raw_value`, and the name that was probably meant.

    parsed  the model that `raw_value` was parsed into, which knows the valid names
    """
    if not isinstance(raw_value, dict) or not isinstance(parsed, BaseModel):
        return
    if isinstance(parsed, QuotaEndpoints | ServiceRegistrations):
        # Other checks report every unknown key of these, and not only a similar one.
        return
    attributes = {field.alias or name: name for name, field in type(parsed).model_fields.items()}
    unset = [name for name in attributes if name not in raw_value]
    for name, value in raw_value.items():
        if name in attributes:
            yield from _misspelled_fields(value, getattr(parsed, attributes[name]), f"{path}.{name}")
        elif close := difflib.get_close_matches(name, unset, 1, _SIMILARITY):
            yield f"{path}.{name}", close[0]
