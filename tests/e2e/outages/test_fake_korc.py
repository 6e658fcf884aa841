"""The fake K-ORC writes the same sequence of statuses as the real one, and leaves the same resources in Keystone.

A scenario asserts nothing itself. A difference is a fault of `tests/support/fakes`.
"""

from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager

import pytest

from tests.support.stack.korc_sites import Site, fake_site, real_site
from tests.support.stack.korc_version import korc_version
from tests.support.stack.stage import Object, unique

# The result changes only with the fake or with K-ORC, and not with the product.
pytestmark = [pytest.mark.prove, pytest.mark.timeout(600)]

UNKNOWN_ID = "0123456789abcdef0123456789abcdef"
URL = "https://one.example.org"


def password_login(site: Site, password: str, *, scoped: bool = False) -> Object:
    auth = {"username": site.stem, "password": password, "user_domain_name": "Default"}
    if scoped:
        auth |= {"project_name": site.stem, "project_domain_name": "Default"}
    return auth


async def make_user(site: Site) -> str:
    await site.secret("first", password="first")
    await site.manage("User/user", name=site.stem, domainRef="default", passwordRef="first")
    await site.settle()
    return await site.id_of("User/user")


async def make_member(site: Site) -> None:
    """A user with a role on a project, whose login is the Secret `member`."""
    await site.grant(await make_user(site), await site.add("Project", name=site.stem), "member")
    await site.login("member", password_login(site, "first", scoped=True))
    await site.secret("value", value="the credential's secret")


async def make_credential(site: Site, name: str) -> Object:
    """Returns its login."""
    await site.manage(f"ApplicationCredential/{name}", "member", name=name, userRef="user", secretRef="value")
    await site.settle()
    id_ = await site.id_of(f"ApplicationCredential/{name}")
    return {"application_credential_id": id_, "application_credential_secret": "the credential's secret"}


async def switch_login(site: Site, title: str, login: str) -> None:
    await site.edit(title, cloudCredentialsRef={"secretName": login})


async def creation_update_deletion_and_detachment(site: Site) -> None:
    resources = {
        "Project/project": {"domainRef": "default", "tags": ["mine"]},
        "User/user": {"domainRef": "default"},
        "Service/service": {"type": site.stem},
    }
    for on_delete in ("delete", "detach"):
        titles = [f"{title}-{on_delete}" for title in resources]
        for title, resource in zip(titles, resources.values(), strict=True):
            await site.manage(title, name=f"{site.stem}-interim", **resource)
        await site.settle()
        ids = {title.partition("/")[0]: await site.id_of(title) for title in titles}

        for title in titles:
            await site.edit(title, resource={"name": site.stem}, managedOptions={"onDelete": on_delete})
        await site.settle()
        await site.delete(*titles)
        await site.settle()
        for kind, id_ in ids.items():
            await site.note_row(kind, id_)


async def imports(site: Site) -> None:
    user = await site.add("User", name=site.stem)
    disabled = await site.add("User", name=f"{site.stem}-disabled", enabled=False)
    project = await site.add("Project", name=site.stem, enabled=False)
    for _ in range(2):
        await site.add("Service", name=site.stem, type=site.stem)

    await site.import_("User/by-id", id=user)
    await site.import_("User/disabled", id=disabled)
    await site.import_("Project/disabled", id=project)
    await site.import_("User/unknown-id", id=UNKNOWN_ID)
    await site.import_("User/by-name", filter={"name": site.stem, "domainRef": "default"})
    await site.import_("User/other-case", filter={"name": site.stem.upper(), "domainRef": "default"})
    await site.import_("User/absent", filter={"name": f"{site.stem}-absent", "domainRef": "default"})
    await site.import_("Role/member", filter={"name": "member"})
    await site.import_("Service/ambiguous", filter={"type": site.stem})
    await site.settle()
    await site.delete("User/by-id", "User/unknown-id", "User/absent", "Service/ambiguous")
    await site.settle()
    await site.note_row("User", user)


async def descriptions_that_the_definitions_refuse(site: Site) -> None:
    """Each kind has another limit, and a project's is beyond these lengths."""
    for length in (255, 256, 1024, 1025):
        fields = {"name": f"{site.stem}-{length}", "description": "x" * length}
        service = await site.add("Service", type=site.stem, **fields)
        endpoint = await site.add("Endpoint", serviceID=service, interface="public", url=URL, description="x" * length)
        await site.import_(f"Service/of-{length}", id=service)
        await site.import_(f"Endpoint/of-{length}", id=endpoint)
        await site.import_(f"User/of-{length}", id=await site.add("User", **fields))
        await site.import_(f"Project/of-{length}", id=await site.add("Project", **fields))
    await site.import_("User/by-name", filter={"name": f"{site.stem}-1025", "domainRef": "default"})
    await site.settle()
    await site.delete("User/of-1025", "Service/of-256")
    await site.settle()


async def adoption_and_name_conflicts(site: Site) -> None:
    theirs = await site.add("User", name=site.stem, password="theirs")
    await site.add("User", name=f"{site.stem}-taken")
    await site.add("Project", name=site.stem)
    await make_user(site)
    await site.note_login("the adopted user's former password", password_login(site, "theirs"))

    await site.manage("Project/tagged", name=site.stem, domainRef="default", tags=["mine"])
    await site.edit("User/user", resource={"name": f"{site.stem}-taken"})
    await site.settle()
    await site.note_row("User", theirs)
    await site.delete("Project/tagged", "User/user")
    await site.settle()
    await site.note_row("User", theirs)


async def password_changes_and_disabled_users(site: Site) -> None:
    user = await make_user(site)
    for password in ("second", "third"):
        await site.secret(password, password=password)

    await site.change("User", user, enabled=False)
    await site.edit("User/user", resource={"passwordRef": "second", "enabled": False})
    await site.settle()
    await site.note_login("a disabled user", password_login(site, "second"))

    await site.edit("User/user", resource={"passwordRef": "third", "enabled": None})
    await site.settle()
    await site.note_row("User", user)
    for password in ("second", "third"):
        await site.note_login(f"the {password} password", password_login(site, password))

    await site.change("User", user, enabled=False)
    await site.edit("User/user", resource={"passwordRef": "missing"})
    await site.settle()
    await site.note_row("User", user)
    await site.secret("missing", password="fourth")
    await site.settle()
    await site.note_login("the fourth password", password_login(site, "fourth"))


async def resources_deleted_by_hand(site: Site) -> None:
    await site.manage("Project/project", name=site.stem, domainRef="default")
    await site.remove("User", await make_user(site))
    await site.remove("Project", await site.id_of("Project/project"))
    successor = await site.add("User", name=site.stem)

    await site.edit("User/user", resource={"description": "wakes K-ORC"})
    await site.settle()
    await site.delete("User/user", "Project/project")
    await site.settle()
    await site.note_row("User", successor)


async def dependencies(site: Site) -> None:
    await site.manage("Service/service", "later", name=site.stem, type=site.stem)
    await site.manage("User/user", name=site.stem, domainRef="default", passwordRef="password")
    await site.settle()
    await site.manage("Endpoint/endpoint", serviceRef="service", interface="public", url=URL)
    await site.manage("Endpoint/orphan", serviceRef="missing", interface="public", url=URL)
    await site.settle()
    await site.login("later", site.admin_password)
    await site.secret("password", password="password")
    await site.settle()

    await site.delete("Service/service")
    await site.settle()
    await site.delete("Endpoint/endpoint", "Endpoint/orphan")
    await site.settle()


async def endpoint_adoption(site: Site) -> None:
    await site.manage("Service/service", name=site.stem, type=site.stem)
    await site.settle()
    service = await site.id_of("Service/service")
    regional = await site.add("Endpoint", serviceID=service, interface="public", url=URL, regionID="RegionOne")
    disabled = await site.add("Endpoint", serviceID=service, interface="internal", url=URL, enabled=False)
    twins = [await site.add("Endpoint", serviceID=service, interface="admin", url=URL) for _ in range(2)]

    for interface in ("public", "internal", "admin"):
        await site.import_(
            f"Endpoint/{interface}-probe", filter={"serviceRef": "service", "interface": interface, "url": URL}
        )
        await site.manage(f"Endpoint/{interface}", serviceRef="service", interface=interface, url=URL)
    await site.settle()
    await site.edit("Endpoint/internal", resource={"url": "https://two.example.org"})
    await site.settle()
    await site.note_row("Endpoint", disabled)
    await site.edit("Endpoint/internal", resource={"enabled": True})
    await site.delete("Endpoint/public", "Endpoint/admin")
    await site.settle()
    for id_ in (regional, disabled, *twins):
        await site.note_row("Endpoint", id_)


async def application_credentials(site: Site) -> None:
    await make_member(site)
    await site.login("restricted", await site.admin_credential())
    await site.login("unrestricted", await site.admin_credential(unrestricted=True))
    own, other = await make_credential(site, "own"), await make_credential(site, "other")
    await site.manage("ApplicationCredential/by-admin", name="by-admin", userRef="user", secretRef="value")
    await site.import_("ApplicationCredential/search", "restricted", filter={"name": "own", "userRef": "user"})
    await site.settle()

    await site.delete("ApplicationCredential/own", "ApplicationCredential/by-admin")
    await switch_login(site, "ApplicationCredential/other", "restricted")
    await site.settle()
    await site.note_login("a credential that its user has deleted", own)
    await site.delete("ApplicationCredential/other")
    await site.settle()
    await site.note_login("a credential that a restricted admin has deleted", other)
    await switch_login(site, "ApplicationCredential/other", "unrestricted")
    await site.settle()
    await site.note_login("a credential that an unrestricted admin has deleted", other)


async def refused_logins(site: Site) -> None:
    """The user is disabled while K-ORC has a token of the user."""
    await make_member(site)
    credential = await make_credential(site, "made")
    user = await site.id_of("User/user")
    await site.login("wrong", password_login(site, "wrong", scoped=True))
    await site.import_("User/wrong-password", "wrong", id=user)
    await site.import_("User/itself", "member", id=user)
    await site.import_("Domain/forbidden", "member", id=UNKNOWN_ID)
    await site.settle()
    await site.delete("Domain/forbidden")
    await site.settle()

    await site.change("User", user, enabled=False)
    await site.import_("User/disabled", "member", id=user)
    await site.manage("ApplicationCredential/new", "member", name="new", userRef="user", secretRef="value")
    await site.delete("ApplicationCredential/made")
    await site.settle()
    await site.change("User", user, enabled=True)
    await site.settle()
    await site.note_login("a credential that was deleted while its user was disabled", credential)


async def _requests_during(site: Site, trouble: AbstractAsyncContextManager[None]) -> None:
    """Each sort of request with a cached token, and a first login."""
    await make_member(site)
    credential = await make_credential(site, "deleted")
    for name in ("updated", "deleted"):
        await site.manage(f"Project/{name}", name=f"{site.stem}-{name}", domainRef="default")
    await site.settle()
    user, deleted = await site.id_of("User/user"), await site.id_of("Project/deleted")
    await site.login("unused", await site.admin_credential())

    async with trouble:
        await site.import_("User/by-id", id=user)
        await site.import_("User/by-name", filter={"name": site.stem, "domainRef": "default"})
        await site.import_("User/first-login", "unused", id=user)
        await site.manage("Project/created", name=f"{site.stem}-created", domainRef="default")
        await site.edit("Project/updated", resource={"name": f"{site.stem}-renamed"})
        await site.delete("Project/deleted", "ApplicationCredential/deleted")
        await site.settle()
        await site.delete("User/by-name")  # its next search is 15 s away
        await site.settle()
    await site.settle()
    await site.note_row("Project", deleted)
    await site.note_login("a deleted credential", credential)


async def outage(site: Site) -> None:
    await _requests_during(site, site.outage())


async def gateway_404(site: Site) -> None:
    await _requests_during(site, site.gateway(404))


async def gateway_401(site: Site) -> None:
    await _requests_during(site, site.gateway(401))


async def gateway_503(site: Site) -> None:
    await _requests_during(site, site.gateway(503))


SCENARIOS = (
    creation_update_deletion_and_detachment,
    imports,
    descriptions_that_the_definitions_refuse,
    adoption_and_name_conflicts,
    password_changes_and_disabled_users,
    resources_deleted_by_hand,
    dependencies,
    endpoint_adoption,
    application_credentials,
    refused_logins,
    outage,
    gateway_404,
    gateway_401,
    gateway_503,
)


async def play(scenario: Callable[[Site], Awaitable[None]], site: Site) -> tuple[dict[str, list[str]], list[object]]:
    await site.login("admin", site.admin_password)
    await site.import_("Domain/default", filter={"name": "Default"})
    await site.settle()
    await scenario(site)
    return site.histories(), list(site.facts)


@pytest.mark.parametrize("scenario", SCENARIOS)
async def test_the_fake_korc_writes_the_same_statuses_as_the_real_one(real_stack, scenario):
    async with fake_site(unique("compared"), korc_version()) as fake:
        fake_histories, fake_facts = await play(scenario, fake)
    async with real_site(real_stack, fake) as real:
        real_histories, real_facts = await play(scenario, real)
    assert real_histories == fake_histories
    assert real_facts == fake_facts
