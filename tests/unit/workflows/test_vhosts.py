"""The names, addresses and generations of a RabbitMQVhost."""

from datetime import UTC, datetime, timedelta

import pytest

from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import BROKER_PERMISSION, BROKER_USER, RABBITMQ_CLUSTER, SECRET
from workflows.api.rotation import CredentialStatus, Schedule
from workflows.children.manifests import Manifests
from workflows.delivery.address import Address
from workflows.delivery.secret import delivered_reference
from workflows.rabbitmqvhost import delivery, topology
from workflows.rabbitmqvhost.bus import Answers, Bus
from workflows.rabbitmqvhost.users import Users, UserTerms
from workflows.reconcile.observed import Key, Seen, child_of
from workflows.reconcile.order import OrderRef

NOW = datetime(2026, 6, 1, tzinfo=UTC)
ORDER, FAR = (OrderRef.parse(f"RabbitMQVhost:team-a/jobs{where}") for where in ("", "@edge-1"))
SERVICE = Address(host="rabbitmq.openstack.svc", port=5672)


def plane(endpoint=""):
    spec = {"infrastructure": {"publishedMessagingEndpoint": endpoint}}
    return ControlPlane.model_validate({"metadata": {"name": "cp", "namespace": "openstack"}, "spec": spec})


def bus(annotations=None, **spec):
    meta = {"name": "rabbitmq", "namespace": "openstack", "annotations": annotations or {}}
    return Bus(child_of(RABBITMQ_CLUSTER, {"metadata": meta, "spec": spec}), SERVICE)


MADE = topology.Topology(Manifests(topology.marks(ORDER, "uid"), plane()), "rabbitmq")
VHOST = "jobs-d9fb99aa"


@pytest.mark.row("Q02")
def test_names_labels_and_keys_follow_from_the_order():
    bodies = (MADE.vhost(), MADE.secret(2), MADE.user(2), MADE.permission(2))
    suffixes = ("vhost", "password-v2", "user-v2", "permission-v2")
    assert [each["metadata"]["name"] for each in bodies] == [f"{VHOST}-vhost-{each}" for each in suffixes]
    labels = {
        f"c5c3.io/rabbitmqvhost-{key}": value
        for key, value in {"name": "jobs", "namespace": "team-a", "cluster": ""}.items()
    }
    assert [each["metadata"]["labels"] for each in bodies] == [
        labels,
        {**labels, "rabbitmq.com/topology-operator": "true"},
        labels,
        labels,
    ]
    assert bodies[3]["spec"] == {
        "vhost": VHOST,
        "user": f"{VHOST}-v2",
        "permissions": {"configure": ".*", "write": ".*", "read": ".*"},
        "rabbitmqClusterReference": {"name": "rabbitmq"},
    }
    assert delivery.LAYOUT.path.format(namespace="openstack", order="x") == "openstack/rabbitmq/openstack/x/credentials"
    assert delivery.values(Address(host="::1", port=5672), "v", "u", "a/b,c@d", tls=False) == {
        "transport_url": "rabbit://u:a%2Fb%2Cc%40d@[::1]:5672/v",
        **{"host": "::1", "port": "5672", "username": "u", "password": "a/b,c@d", "vhost": "v"},
    }


@pytest.mark.row("Q20")
@pytest.mark.parametrize(
    ("order", "endpoint", "expected"),
    [
        (ORDER, "bus.example.org:1", "rabbitmq.openstack.svc:5672"),
        (FAR, "bus.example.org:1", "bus.example.org:1"),
        (FAR, "[::1]:5672", "[::1]:5672"),
        (FAR, "", "MessagingNotPublished"),
        *((FAR, each, "DeliveryError") for each in ("bus:99999", "bus", "::1:5672", "amqp://bus:5672")),
    ],
)
def test_the_address_is_one_that_the_orders_cluster_reaches(order, endpoint, expected):
    found = delivery.address(order, plane(endpoint), bus())
    assert getattr(found, "reason", str(found)) == expected


@pytest.mark.parametrize(
    ("cluster", "url"),
    [
        (bus(), "http://rabbitmq.openstack.svc:15672"),
        (bus(tls={"secretName": "tls"}), "http://rabbitmq.openstack.svc:15672"),
        (bus(tls={"secretName": "tls", "disableNonTLSListeners": True}), "https://rabbitmq.openstack.svc:15671"),
        (
            bus(rabbitmq={"additionalConfig": "a = b\nmanagement.path_prefix = /mq/\n"}),
            "http://rabbitmq.openstack.svc:15672/mq",
        ),
        (bus({"rabbitmq.com/operator-connection-uri": "mq.example.org:80/"}), "http://mq.example.org:80"),
    ],
)
def test_the_management_address(cluster, url):
    assert cluster.management_url == url


def users(made, *, declared=1, age=1, grace=None, interval="720h", others=(), lost=()):
    """`made` are the generations with children. The live one is 2, and `age` days old."""
    kinds = {SECRET: MADE.secret, BROKER_USER: MADE.user, BROKER_PERMISSION: MADE.permission}
    bodies = [build(number) for kind, build in kinds.items() for number in made if (kind, number) not in lost]
    children = {Key.of(each): child_of(each["kind"], {**each, "data": {"password": "eA=="}}) for each in bodies}
    previous = {} if grace is None else {"previous_generation": 1, "previous_delete_at": NOW + timedelta(hours=grace)}
    status = (
        CredentialStatus(generation=2, last_rotation=NOW - timedelta(days=age), **previous)
        if made
        else CredentialStatus()
    )
    terms = UserTerms(
        children=MADE.children, delivered=delivered_reference(ORDER), schedule=Schedule(interval=interval),
        declared=declared,
        topology=MADE, bus=bus(), answers=Answers(others=frozenset(others)),
    )  # fmt: skip
    return Users(terms, status, Seen(children=children, now=NOW)).recovered()


@pytest.mark.row("Q11")
@pytest.mark.parametrize(
    ("situation", "wanted"),
    [
        (users([]), 1),
        (users([], declared=4), 4),
        (users([], others=[1, 2]), 3),
        (users([2]), 2),
        (users([2], age=30), 3),
        (users([2], age=300, interval="0s"), 2),
        (users([2], declared=7), 7),
        (users([2], age=30, others=[3]), 4),
        (users([2, 5], declared=7), 5),
        (users([1, 2], declared=7, grace=1), 2),
        (users([1, 2], declared=7, grace=-1), 7),
        (users([1, 2], age=30), 3),
        *((users([2], lost=[(kind, 2)]), 3) for kind in (SECRET, BROKER_USER, BROKER_PERMISSION)),
    ],
)
def test_the_generation_to_work_towards(situation, wanted):
    assert situation.wanted == wanted


@pytest.mark.row("Q11")
def test_the_next_rotation_follows_the_last_unless_the_schedule_is_off():
    assert users([2]).reported().next_rotation == NOW + timedelta(days=29)
    assert users([2], interval="0s").reported().next_rotation is None
