"""The names, addresses and generations of a RabbitMQVhost."""

from datetime import UTC, datetime, timedelta

import pytest

from activities.api.children.manifests import ChildManifests
from activities.api.kubernetes.address import Address
from activities.api.kubernetes.kinds import BROKER_PERMISSION, BROKER_USER, RABBITMQ_CLUSTER, SECRET
from activities.api.orders.identity import OrderRef
from activities.api.orders.rotation import CredentialStatus, Schedule
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import ObjectKey, Observed, parse_child
from activities.delivery.secret import delivered_reference
from activities.kinds.rabbitmqvhost import delivery, topology
from activities.kinds.rabbitmqvhost.bus import BrokerCluster, BrokerReport, broker_address
from activities.kinds.rabbitmqvhost.users import UserGenerations, UserTerms
from tests.support.vhosts import tags_of

NOW = datetime(2026, 6, 1, tzinfo=UTC)
ORDER, FAR = (OrderRef.parse(f"RabbitMQVhost:team-a/jobs{where}") for where in ("", "@edge-1"))
SERVICE = Address(host="rabbitmq.openstack.svc", port=5672)
BOTH = {"secretName": "tls"}
ONLY = {"secretName": "tls", "disableNonTLSListeners": True}
VAULT = {"vault": {"tls": {"pkiIssuerPath": "pki/issue/mq"}}}


def plane(endpoint=""):
    spec = {"infrastructure": {"publishedMessagingEndpoint": endpoint}}
    return ControlPlane.model_validate({"metadata": {"name": "cp", "namespace": "openstack"}, "spec": spec})


def bus(annotations=None, *, host=SERVICE.host, port="5672", names=(), config="", **spec):
    meta = {"name": "rabbitmq", "namespace": "openstack", "annotations": annotations or {}}
    live = parse_child(RABBITMQ_CLUSTER, {"metadata": meta, "spec": {**spec, "rabbitmq": {"additionalConfig": config}}})
    return BrokerCluster(live, broker_address(live, host, port), names)


MADE = topology.Topology(ChildManifests(topology.marks(ORDER, "uid"), plane()), "rabbitmq", ORDER)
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
    assert delivery.secret_values(Address(host="::1", port=5672), "v", "u", "a/b,c@d", tls=False) == {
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
def test_delivered_address_is_reachable_from_the_orders_cluster(order, endpoint, expected):
    found = delivery.address(order, plane(endpoint), bus()) or delivery.report_missing_address(
        order, plane(endpoint), bus()
    )
    assert getattr(found, "reason", str(found)) == expected


@pytest.mark.parametrize(
    ("cluster", "url"),
    [
        (bus(), "http://rabbitmq.openstack.svc:15672"),
        (bus(tls=BOTH), "https://rabbitmq.openstack.svc:15671"),
        (bus(tls=ONLY), "https://rabbitmq.openstack.svc:15671"),
        (bus(secretBackend=VAULT), "https://rabbitmq.openstack.svc:15671"),
        (bus(config="a = b\nmanagement.path_prefix = /mq/\n"), "http://rabbitmq.openstack.svc:15672/mq"),
        (
            bus(config="management.path_prefix = /a\nmanagement.path_prefix='/b' # now\n# management.path_prefix = /c"),
            "http://rabbitmq.openstack.svc:15672/b",
        ),
        (bus({"rabbitmq.com/operator-connection-uri": "mq.example.org:80/"}), "http://mq.example.org:80"),
    ],
)
def test_management_url_is_derived_from_the_rabbitmq_cluster(cluster, url):
    assert cluster.management_url == url


@pytest.mark.parametrize(
    ("cluster", "address"),
    [
        (bus(tls=BOTH, port="5671"), "rabbitmq.openstack.svc:5672"),
        (bus(tls=ONLY, port="5671"), "rabbitmq.openstack.svc:5671"),
        (bus(tls=BOTH, port="5671", config="listeners.tcp = none"), "rabbitmq.openstack.svc:5671"),
        (bus(tls={"disableNonTLSListeners": True}, secretBackend=VAULT), "rabbitmq.openstack.svc:5671"),
        (bus(tls={"disableNonTLSListeners": True}), "rabbitmq.openstack.svc:5672"),
        (bus(tls=ONLY, names=("a", "rabbitmq.openstack.svc.k8s.local")), "rabbitmq.openstack.svc.k8s.local:5671"),
        (bus(tls=ONLY, names=("rabbitmq.openstack.svc.k8s.local", "*.openstack.svc")), "rabbitmq.openstack.svc:5671"),
        (bus(host="", port=""), "rabbitmq.openstack.svc:5672"),
        (bus(host="dmF1bHQtZGVmYXVsdC11c2VyLmRlZmF1bHQuc3Zj", port="5671"), "rabbitmq.openstack.svc:5672"),
        (bus(host="::1", port="1"), "[::1]:1"),
    ],
)
def test_in_cluster_address_is_derived_from_the_rabbitmq_cluster(cluster, address):
    assert str(cluster.address) == address


@pytest.mark.parametrize(
    ("order", "endpoint", "tls", "expected"),
    [
        (ORDER, "bus:5671", BOTH, False),
        (ORDER, "", ONLY, True),
        (FAR, "bus:5671", BOTH, True),
        (FAR, "bus:5671", {}, True),
        (FAR, "bus:5672", BOTH, False),
        (FAR, "bus:31000", ONLY, True),
    ],
)
def test_tls_is_decided_by_the_port_or_the_brokers_listeners(order, endpoint, tls, expected):
    assert delivery.has_tls(order, plane(endpoint), bus(tls=tls)) == expected


@pytest.mark.parametrize(
    ("host", "expected"),
    [("MQ.example.org", True), ("a.edge.org", True), ("a.b.edge.org", False), ("0::1", True), ("127.0.0.1", False)],
)
def test_certificate_validity_is_checked_against_host_names_and_wildcards(host, expected):
    assert bus(names=("mq.example.org", "*.edge.org", "::1", "*.0.0.1")).is_valid_for(host) == expected


def users(made, *, declared=1, age=1, grace=None, interval="720h", others=(), lost=()):
    """`made` are the generations with children. The live one is 2, and `age` days old."""
    kinds = {SECRET: MADE.secret, BROKER_USER: MADE.user, BROKER_PERMISSION: MADE.permission}
    bodies = [build(number) for kind, build in kinds.items() for number in made if (kind, number) not in lost]
    children = {
        ObjectKey.of(each): parse_child(each["kind"], {**each, "data": {"password": "eA=="}}) for each in bodies
    }
    previous = {} if grace is None else {"previous_generation": 1, "previous_delete_at": NOW + timedelta(hours=grace)}
    status = (
        CredentialStatus(generation=2, last_rotation=NOW - timedelta(days=age), **previous)
        if made
        else CredentialStatus()
    )
    terms = UserTerms(
        children=MADE.children, delivered_secret=delivered_reference(ORDER), schedule=Schedule(interval=interval),
        spec_generation=declared,
        topology=MADE, broker=bus(), report=BrokerReport(foreign_users=frozenset(others)),
    )  # fmt: skip
    return UserGenerations(terms, status, Observed(children=children, now=NOW)).with_recovered_status()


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
def test_each_state_of_the_broker_users_gives_the_expected_wanted_generation(situation, wanted):
    assert situation.desired == wanted


@pytest.mark.row("Q11")
def test_next_rotation_is_one_interval_after_the_last_unless_the_interval_is_zero():
    assert users([2]).status_to_report().next_rotation == NOW + timedelta(days=29)
    assert users([2], interval="0s").status_to_report().next_rotation is None


def test_renamed_cluster_keeps_the_owner_tag_of_its_vhost():
    renamed = OrderRef.parse("RabbitMQVhost:team-a/jobs@edge-2").under("edge-1")
    built = topology.Topology(ChildManifests(topology.marks(renamed, "uid"), plane()), "rabbitmq", renamed)
    assert built.new_vhost({})["spec"]["tags"] == tags_of(FAR)
