"""`helm upgrade` and `helm rollback`, with orders that the previous release has created."""

import amqp
import pytest
import yaml

from deploy.local.keystone_api import KeystoneAPI
from tests.pods import image, optional
from tests.pods.cluster import KUBECTL, PLANE
from tests.support.deploy.helm import merged
from tests.support.waiting import until

pytestmark = [pytest.mark.timeout(900), pytest.mark.usefixtures("services", "temporal_tls")]

ORDERS = ("ksuser/old-owner", "ksappcred/old", "kssvc/meter", "mdbdb/meter-db", "rmqvhost/meter-bus")


def secrets(cluster):
    return [cluster.secret(name.partition("/")[2]) for name in ORDERS]


def secrets_after_resync(cluster):
    """External Secrets may fetch a database credential twice in a row. The resync delivers the second one."""
    for name in ORDERS:
        cluster.sh(f"c5c3-orders resync {name} -n books --timeout 4m", as_tenant=True)
    return secrets(cluster)


async def runs_only(cluster, tag):
    def tags():
        return {pod["spec"]["containers"][0]["image"].rpartition(":")[2] for pod in cluster.pods()}

    cluster.sh(f"{KUBECTL} rollout status deployment --timeout=3m")
    await until(tags, lambda found: found == {tag}, 120, 1)


def broker(secret):
    address = f"{secret['host']}:{secret['port']}"
    return amqp.Connection(address, secret["username"], secret["password"], virtual_host=secret["vhost"])


async def check_access_and_data(cluster):
    *of_keystone, _, bus = secrets(cluster)
    async with KeystoneAPI(cluster.stack) as keystone:
        for secret in of_keystone:
            (cloud,) = yaml.safe_load(secret["clouds.yaml"])["clouds"]
            assert await keystone.login_with(secret["clouds.yaml"], cloud)
    assert cluster.sql("meter-db", "SELECT * FROM proof") == [(1,)]
    with broker(bus) as connection:
        assert connection.channel().queue_declare("proof", passive=True).queue == "proof"


async def check_kept_and_rotated(cluster, before):
    assert secrets_after_resync(cluster) == before
    await check_access_and_data(cluster)
    for name in ORDERS:
        cluster.sh(f"c5c3-orders rotate --now {name} -n books --timeout 4m", as_tenant=True)
    cluster.sh("c5c3-orders wait -f old.yaml --timeout 4m", as_tenant=True)
    assert all(new != old for new, old in zip(secrets(cluster), before, strict=True))
    await check_access_and_data(cluster)


async def test_previous_release_provisions_a_team_and_a_service(cluster):
    values = merged(optional.VALUES, {"image": {"tag": image.PREVIOUS}})
    cluster.install(values, chart=image.PREVIOUS_TREE / "deploy/chart")
    await runs_only(cluster, image.PREVIOUS)
    new = f"env -C {image.PREVIOUS_TREE} python -m worker.cli new"
    cluster.sh(
        f"""
        {new} team old -n books --plane {PLANE} > old.yaml
        {new} service meter -n books --type metering --url http://meter.books.svc --plane {PLANE} \
            --database --vhost --infrastructure-plane dbs/dbs >> old.yaml
        kubectl apply -f old.yaml
        c5c3-orders wait -f old.yaml --timeout 5m
        """,
        as_tenant=True,
    )
    cluster.sql("meter-db", "CREATE TABLE proof AS SELECT 1 AS one")
    with broker(cluster.secret("meter-bus")) as connection:
        connection.channel().queue_declare("proof", durable=True, auto_delete=False)
    await check_access_and_data(cluster)


async def test_upgrade_keeps_the_credentials_and_can_rotate_them(cluster):
    before = secrets_after_resync(cluster)
    cluster.sh(f"c5c3-orders openbao setup-policies --minimal {optional.LOGIN}")
    cluster.install(optional.VALUES)
    await runs_only(cluster, image.TAG)
    await check_kept_and_rotated(cluster, before)
    await cluster.run_audit_job()


async def test_rollback_keeps_the_credentials_and_can_rotate_them(cluster):
    before = secrets_after_resync(cluster)
    cluster.helm("rollback", "--wait")
    await runs_only(cluster, image.PREVIOUS)
    await check_kept_and_rotated(cluster, before)
