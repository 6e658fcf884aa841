"""The worker's models and the CRDs on a real API server accept and reject the same specs."""

import pytest

from activities.api.children.naming import LABEL_LIMIT
from activities.api.orders.declaration import OrderKind
from activities.api.validation.order import validate_order
from tests.api.admission.api import Api, plural_path
from tests.api.admission.test_corpus import DRY
from tests.support.admission.corpus import all_cases
from tests.support.admission.mutations import mutations
from tests.support.registry import REGISTRY


@pytest.mark.parametrize("kind", [kind for kind in REGISTRY if kind.on_targets], ids=lambda kind: kind.name)
def test_model_and_crd_accept_the_same_specs(api: Api, namespace: str, kind: OrderKind) -> None:
    plural = kind.resource.plural
    corpus = [
        (case.id, case.after(case.base)) for case in all_cases() if (case.plural, case.wave) == (plural, "create")
    ]
    differences = []
    for name, order in (
        *corpus,
        *mutations(kind.name, seed=1, count=10),
    ):
        if len(order["metadata"].get("name", "")) > LABEL_LIMIT:
            continue  # a gate of its own rejects this name
        answer = api.request("POST", plural_path(kind.resource.api_version, plural, namespace), order, **DRY)
        assert answer.ok or answer.code in (400, 422), answer.message
        validated = validate_order(kind.spec, order, on_target=False, children=())
        if answer.ok == bool(validated.violations):
            differences.append(f"{name}: {answer.message[:300] or validated.message}")
        elif answer.ok:
            stored = validate_order(kind.spec, answer.body, on_target=True, children=())
            assert (stored.body["spec"], stored.violations) == (answer.body["spec"], ()), name
    assert not differences, "\n".join(differences)
