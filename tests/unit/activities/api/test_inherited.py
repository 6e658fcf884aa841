"""An order's metadata is part of every step's input, so its size is limited."""

from activities.api.orders.identity import OrderRef
from activities.api.orders.inherited import InheritedMetadata
from activities.api.specs.mariadbdatabase import REFRESH
from activities.api.steps.payloads import ObservedOrder
from activities.delivery.secret import delivered_secret
from activities.engine.admission import parse_order


def seen(**metadata: dict[str, str]) -> ObservedOrder:
    return parse_order({"metadata": {"uid": "u", "resourceVersion": "1", **metadata}}, "finalizer", 600)


def test_explicit_labels_override_inherited_ones_but_not_those_of_the_operator() -> None:
    own = "c5c3.io/rabbitmqvhost-name"
    spec = {"secret": {"labels": {"team": "explicit", own: "other"}}}
    order = seen(labels={"team": "inherited", "tier": "inherited"}).model_copy(update={"spec": spec})
    secret = delivered_secret(OrderRef.parse("RabbitMQVhost:team-a/jobs"), "u", "", order.secret_metadata)
    assert secret["metadata"]["labels"].items() >= {"team": "explicit", "tier": "inherited", own: "jobs"}.items()


def test_largest_annotations_of_an_order_are_not_copied_to_its_secrets() -> None:
    small = {"team": "a", "note": "x" * 9000}
    annotations = {"dump": "x" * 260_000, "longer": "x" * 9001, **small}
    assert InheritedMetadata.of({"annotations": annotations}).annotations == small


def test_step_input_stays_small_however_large_the_metadata_is() -> None:
    many = {f"key-{number}": "x" * 63 for number in range(3000)}
    assert len(seen(labels=many, annotations={**many, REFRESH: "x" * 100_000}).model_dump_json()) < 40_000


def test_long_refresh_annotations_that_differ_at_the_end_stay_distinct() -> None:
    one, other = (seen(annotations={REFRESH: "x" * 1000 + end}).refresh for end in "ab")
    assert one != other
    assert seen(annotations={REFRESH: "1700000000"}).refresh == "1700000000"
