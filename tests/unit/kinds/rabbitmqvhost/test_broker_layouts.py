"""A RabbitMQVhost's steps with the TLS settings and secret backends of a RabbitmqCluster."""

import pytest

from activities.api.kubernetes.kinds import RABBITMQ_CLUSTER, SECRET
from activities.clients.rabbitmq import TlsVerification
from deploy.local.authority import authority, issue
from tests.support.fakes.rabbitmq import ADMIN
from tests.support.stories.known import in_memory
from tests.support.stories.ready_vhost import reasons, served
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported
from tests.support.stories.vhosts import Vhosts
from tests.support.tenants import encoded

story_test = in_memory(Vhosts)
ONLY = {"secretName": "tls", "caSecretName": "clients", "disableNonTLSListeners": True}


async def edit_cluster(story, **spec):
    await story.admin.patch(RABBITMQ_CLUSTER, story.plane, "rabbitmq", {"spec": spec})


async def remove(story, name):
    live = await story.admin.get(SECRET, story.plane, name)
    await story.admin.delete(SECRET, story.plane, name, live["metadata"]["uid"])


async def store(story, name, values):
    await story.admin.create(SECRET, {"metadata": {"name": name, "namespace": story.plane}, "data": encoded(values)})


def pem(folder, name):
    """All CAs have one subject, as after a renewal."""
    return authority(folder, name, "CA").certificate.read_text() if name else ""


async def with_tls(story, folder, *, own="signer", clients="other", host=""):
    """`own` and `clients` are the CAs in the two Secrets. `signer` has signed the certificate."""
    hosts = (host or f"rabbitmq.{story.plane}.svc.cluster.local",)
    certificate = issue(authority(folder, "signer", "CA"), folder, "broker", hosts).certificate.read_text()
    await store(story, "tls", {"tls.crt": certificate, "ca.crt": pem(folder, own)})
    await store(story, "clients", {"ca.crt": pem(folder, clients)})
    await edit_cluster(story, tls=ONLY)


@pytest.mark.parametrize(
    ("own", "clients", "delivered"), [("signer", "other", "signer"), ("", "signer", "signer"), ("", "other", "")]
)
@story_test
async def test_delivered_ca_is_the_certificates_issuer_and_the_login_uses_it(story, tmp_path, own, clients, delivered):
    await with_tls(story, tmp_path, own=own, clients=clients)
    await served(story)
    login = await story.login()
    host = f"rabbitmq.{story.plane}.svc.cluster.local"
    assert login["transport_url"].endswith(f"@{host}:5671/{story.vhost()}?ssl=true")
    assert login.get("ca.crt", "") == pem(tmp_path, delivered)
    assert story.broker.logins[-1] == (f"{host}:5671", TlsVerification(pem(tmp_path, delivered), host))


@story_test
async def test_delivered_secret_is_kept_while_the_certificate_is_reissued(story, tmp_path):
    await with_tls(story, tmp_path)
    await served(story)
    login = await story.login()
    await remove(story, "tls")
    await story.turns(2)
    assert ((await reasons(story))[1], await story.login()) == ("WaitingForMessagingCredentials", login)


@story_test
async def test_certificate_for_another_host_is_reported_as_a_mismatch(story, tmp_path):
    await with_tls(story, tmp_path, host="mq.example.org")
    await story.is_placed("one")
    await story.turns(7, 1)
    assert await reasons(story) == ("VhostProvisioned", "MessagingCertificateMismatch")


@story_test
async def test_broker_that_requires_client_certificates_is_reported_as_unsupported(story, tmp_path):
    demand = {"additionalConfig": "ssl_options.fail_if_no_peer_cert = true"}
    await with_tls(story, tmp_path)
    await edit_cluster(story, rabbitmq=demand)
    await story.is_placed("one")
    await story.turns(3, 1)
    assert (await reasons(story), story.broker.vhosts) == (("MessagingNotSupported", "MessagingNotSupported"), {})
    await edit_cluster(story, rabbitmq=None)
    await served(story)
    await edit_cluster(story, rabbitmq=demand)
    await story.turns(1)
    reason, message = await reported(story, story.one)
    assert (reason, "requires a client certificate" in message) == ("MessagingNotSupported", True)
    await edit_cluster(story, tls={"disableNonTLSListeners": False})
    await story.turns(2)
    assert ready(await story.find("one"))


@story_test
async def test_default_user_works_from_an_external_secret_but_not_from_vault(story):
    await remove(story, "rabbitmq-default-user")
    await edit_cluster(story, secretBackend={"vault": {"defaultUserPath": "secret/data/mq"}})
    await story.is_placed("one")
    await story.turns(1)
    assert await reasons(story) == ("MessagingNotSupported", "MessagingNotSupported")

    await store(story, "external", ADMIN)
    await edit_cluster(story, secretBackend={"vault": None, "externalSecret": {"name": "external"}})
    status = {"status": {"binding": {"name": "external"}}}
    await story.admin.patch(RABBITMQ_CLUSTER, story.plane, "rabbitmq", status, sub="status")
    await served(story)
    assert f"@rabbitmq.{story.plane}.svc:5672/" in (await story.login())["transport_url"]
