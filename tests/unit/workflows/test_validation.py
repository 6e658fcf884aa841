"""The models repeat the rules of the CRDs, and return only valid values."""

from __future__ import annotations

import pytest

from tests.support.admission.corpus import Case, all_cases
from workflows.api.validation.order import validate_order
from workflows.registry import REGISTRY

KINDS = {kind.resource.plural: kind for kind in REGISTRY if kind.on_targets}
CREATED = [case for case in all_cases() if case.wave == "create" and case.plural in KINDS]


@pytest.mark.parametrize("case", CREATED, ids=lambda case: case.id)
def test_models_accept_and_reject_the_corpus_like_the_crds(case: Case) -> None:
    model = KINDS[case.plural].spec
    validated = validate_order(model, case.after(case.base), on_target=False, children=())
    # A name that is too long has a gate of its own.
    is_rejected = case.refused is not None and "at most 63 bytes" not in case.refused
    assert bool(validated.violations) == is_rejected, validated.violations
    model.model_validate(validated.body["spec"])
