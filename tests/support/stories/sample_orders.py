"""One order of each kind, for stories that cover all kinds."""

from tests.support.services import CATALOG
from tests.support.stories.databases import Databases
from tests.support.stories.entries import Entries
from tests.support.stories.tenants import Tenants
from tests.support.stories.vhosts import Vhosts


async def project(story):
    await story.order(ref := story.part("two", "project"))
    return ref


async def user(story):
    await story.order(ref := story.part("two", "user"))
    return ref


async def assignment(story):
    ref = story.part("two", "role")
    await story.order(ref, role="reader", userRef={"name": "one-user"}, projectRef={"name": "one-project"})
    return ref


async def credential(story):
    ref = story.part("two", "credential")
    await story.order(ref, userRef={"name": "one-user"}, projectRef={"name": "one-project"})
    return ref


async def service(story):
    """The order of `make bench`."""
    account = {"project": {"name": "billing", "create": True}, "roles": ["member", "reader"]}
    await story.order(story.service, catalog=CATALOG, account=account)
    return story.service


async def first_order(story):
    await story.place("one")
    return story.ref("one")


ORDERS = {
    "KeystoneProject": (Tenants, project),
    "KeystoneUser": (Tenants, user),
    "KeystoneRoleAssignment": (Tenants, assignment),
    "KeystoneApplicationCredential": (Tenants, credential),
    "KeystoneService": (Tenants, service),
    "KeystoneCatalogEntry": (Entries, first_order),
    "MariaDBDatabase": (Databases, first_order),
    "RabbitMQVhost": (Vhosts, first_order),
}
