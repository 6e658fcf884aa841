"""A KeystoneService from creation through login and rotation to deletion, in the plane's namespace and in another."""

import asyncio
import secrets
from collections.abc import Callable, Iterable

import pytest

from deploy.local.parts import keystone
from tests.support.audit import WRITES, Audit, Request
from tests.support.stack.services import (
    BESIDE_THE_PLANE,
    FINALIZER,
    KORC,
    SERVICE_TYPE,
    Service,
    account,
    catalog,
    catalog_children,
    decoded,
    full_service,
    login_of,
    slug,
    with_account,
)
from tests.support.stack.stage import Object, Stage, condition, until

pytestmark = pytest.mark.timeout(900)
Register = Callable[..., Service]
DELETED_BEFORE = (("endpoints", "services"), ("users", "projects"))
"""K-ORC's kinds in deletion order. The user's deletion covers its roles, so those may be deleted at any time."""


@pytest.mark.row("A01", "A18", "C03", "S02", "S15")
@pytest.mark.parametrize("namespace", ["openstack", "team-a"], ids=["own-namespace", "foreign-namespace"])
async def test_keystoneservice_can_log_in_and_its_deletion_leaves_nothing(
    real_stack: Stage, register: Register, namespace: str
) -> None:
    service, audit = full_service(register, "service", namespace=namespace), Audit(real_stack.stack)
    mark = audit.mark()
    await service.place()
    live = await service.is_ready()

    await _is_in_keystone(real_stack, service, live)
    await _has_its_children(service, live)
    await _is_delivered(real_stack, service)
    _was_made_in_order(service, service.asked(audit, mark))

    mark = audit.mark()
    clouds = (await service.credentials())["clouds.yaml"]
    await service.delete()
    await service.gone()
    await service.left_nothing()
    assert await real_stack.keystone.login_with(clouds) is None
    asked = await service.asked_until(audit, mark, "update", "keystoneservices", service.name)
    _went_in_order(service, asked, audit.since(mark, "korc"))


async def _is_in_keystone(stage: Stage, service: Service, live: Object) -> None:
    (row,), (user,), (project,) = await asyncio.gather(
        service.service_rows(), service.user_rows(), service.project_rows()
    )
    assert (row["name"], row["type"], row["enabled"]) == (service.name, SERVICE_TYPE, True)
    endpoints = {each["interface"]: each for each in await stage.keystone.endpoints(service=row["id"])}
    assert {name: each["url"] for name, each in endpoints.items()} == {
        "public": "http://public.example.org:8080/v1",
        "internal": "http://internal.example.org:8080/v1",
    }
    assert user["default_project_id"] == project["id"]
    assert await service.role_names() == {"member", "reader"}
    token = await service.logs_in()
    assert token is not None
    assert (token["user"]["id"], token["project"]["id"]) == (user["id"], project["id"])
    assert {role["name"] for role in token["roles"]} >= {"member", "reader"}

    said, generation = live["status"], live["metadata"]["generation"]
    assert {each["type"]: each["reason"] for each in said["conditions"]} == {
        "CatalogReady": "CatalogRegistered", "AccountReady": "AccountProvisioned", "Ready": "AllReady",
    }  # fmt: skip
    assert {each["observedGeneration"] for each in said["conditions"]} == {generation}
    rows = [{"interface": name, "id": endpoints[name]["id"]} for name in ("public", "internal")]
    assert said["catalog"] == {"serviceID": row["id"], "endpoints": rows}
    assert said["account"] == {
        "secretName": f"{service.name}-credentials", "userID": user["id"], "projectID": project["id"],
        "passwordGeneration": 1,
    }  # fmt: skip
    assert live["metadata"]["finalizers"] == [FINALIZER]


async def _has_its_children(service: Service, live: Object) -> None:
    """Exactly the expected children exist, without probes. Only those beside the order have owner references."""
    objects = await until(service.objects, lambda found: not any("probe" in name for name in found))
    roles = [f"{kind}-{slug(role)}" for role in ("member", "reader") for kind in ("Role/role", "RoleAssignment/assign")]
    assert service.of_ours(objects) == {
        *catalog_children("public", "internal"), "Project/project", "User/user",
        "Secret/password-v1", "Secret/source", "PushSecret/backup", f"ExternalSecret/{service.name}-credentials",
        *roles,
    }  # fmt: skip
    assert len([name for name in objects if name.startswith("Lease/")]) == 4, "prefix, service, user and project"
    owner = {
        "apiVersion": "c5c3.io/v1alpha1", "kind": "KeystoneService", "name": service.name,
        "uid": live["metadata"]["uid"], "controller": True, "blockOwnerDeletion": False,
    }  # fmt: skip
    for name in service.of_ours(objects):
        child = objects[name]
        beside = child["metadata"]["namespace"] == service.namespace
        order, *home = child["metadata"].get("ownerReferences") or [None]
        assert order == (owner if beside else None), name
        assert [each["kind"] for each in home] == (["Namespace"] if beside else []), name
        if name.partition("/")[0] in BESIDE_THE_PLANE:
            managed = child["spec"]["managementPolicy"] == "managed"
            secret = "cp-admin-password-cloud" if managed else "k-orc-clouds-yaml"
            assert child["spec"]["cloudCredentialsRef"] == {"secretName": secret, "cloudName": "admin"}
    assert {name for name, each in objects.items() if name[:4] == "Role" and each["spec"].get("import")} == {
        name for name in roles if name.startswith("Role/")
    }


async def _is_delivered(stage: Stage, service: Service) -> None:
    """Checks the delivery byte for byte."""
    password = (await service.passwords())[1]
    assert len(password) == 43
    url, region = "http://cp-keystone.openstack.svc:5000/v3", keystone.REGION
    clouds = f"""clouds:
  "admin":
    auth:
      auth_url: "{url}"
      username: "{service.name}"
      password: "{password}"
      project_name: "{service.project}"
      user_domain_name: "Default"
      project_domain_name: "Default"
    region_name: "{region}"
    endpoint_type: internal
    identity_api_version: 3
"""
    authority = keystone.authority_pair(stage.stack).certificate.read_text()
    source = await service.child("Secret", "source")
    everything = {
        "password": password, "username": service.name, "project_name": service.project, "user_domain_name": "Default",
        "project_domain_name": "Default", "auth_url": url, "region_name": region, "clouds.yaml": clouds,
        "cacert": authority,
    }  # fmt: skip
    assert decoded(source) == everything
    stored = await service.stored()
    assert (stored or {})["data"] == everything
    assert await service.credentials() == {"password": password, "clouds.yaml": clouds, "cacert": authority}

    push, fetch = await service.push_secret(), await service.external_secret()
    assert push is not None
    assert fetch is not None
    store = {"kind": "SecretStore", "name": "openbao-tenant-store"}
    assert {key: push["spec"][key] for key in ("deletionPolicy", "secretStoreRefs", "selector")} == {
        "deletionPolicy": "Delete", "secretStoreRefs": [store],
        "selector": {"secret": {"name": f"{service.prefix}source"}},
    }  # fmt: skip
    (data,) = push["spec"]["data"]
    assert data["match"] == {"remoteRef": {"remoteKey": service.remote_key}}
    assert fetch["spec"]["refreshInterval"] in ("1h", "1h0m0s")
    assert fetch["spec"]["secretStoreRef"] == store
    assert (fetch["spec"]["target"]["name"], fetch["spec"]["target"]["creationPolicy"]) == (
        f"{service.name}-credentials", "Owner",
    )  # fmt: skip
    refs = {each["secretKey"]: each["remoteRef"] for each in fetch["spec"]["data"]}
    assert {name: (ref["key"], ref["property"]) for name, ref in refs.items()} == {
        name: (service.remote_key, name) for name in ("password", "clouds.yaml", "cacert")
    }
    consumer = await service.consumer()
    assert [owner["kind"] for owner in (consumer or {})["metadata"]["ownerReferences"]] == ["ExternalSecret"]


def _was_made_in_order(service: Service, asked: Iterable[Request]) -> None:
    """The finalizer precedes every child. A gated child follows the completion and removal of its probe."""
    written = [
        (each.verb, each.resource, each.name.removeprefix(service.prefix)) for each in asked if each.verb in WRITES
    ]
    assert written[0] == ("update", "keystoneservices", service.name), "the finalizer comes first"
    for kind in ("service", "project", "user"):
        assert written.index(("create", f"{kind}s", f"{kind}-probe")) < written.index(("patch", f"{kind}s", kind))


def _went_in_order(service: Service, asked: Iterable[Request], korcs: Iterable[Request]) -> None:
    deletes = [each for each in asked if each.verb == "delete" and each.group == KORC]
    resources = [each.resource for each in deletes if not each.name.endswith("-probe")]
    for first, then in DELETED_BEFORE:
        assert first in resources[: resources.index(then)], resources
        assert first not in resources[resources.index(then) :], resources
    release = max(each.at for each in asked if each.verb == "update" and each.resource == "keystoneservices")
    written = [each for each in korcs if each.verb in WRITES and each.code < 300]
    let_go = max(each.at for each in written if each.name.startswith(service.prefix))
    assert let_go <= release, "the finalizer was released before K-ORC had let its objects go"


@pytest.mark.row("C06", "A01")
async def test_keystoneservice_works_with_only_a_catalog_or_only_an_account(register: Register) -> None:
    """A row without endpoints; an account without a catalog entry and without roles."""
    bare = register("bare", catalog=catalog())
    alone = register("alone", account=lambda name: account(f"{name}-project"))
    await asyncio.gather(bare.place(), alone.place())
    catalogued, logging_in = await asyncio.gather(bare.is_ready(), alone.is_ready())
    (row,) = await bare.service_rows()
    assert catalogued["status"]["catalog"] == {"serviceID": row["id"], "endpoints": []}
    assert "account" not in catalogued["status"]
    assert condition(catalogued, "AccountReady")["reason"] == "AccountNotDeclared"
    assert await bare.children() == catalog_children()
    assert condition(logging_in, "CatalogReady")["reason"] == "CatalogNotDeclared"
    (user,) = await alone.user_rows()
    assert logging_in["status"]["account"]["userID"] == user["id"]


@pytest.mark.row("A10")
async def test_existing_user_is_taken_over_only_with_adopt_and_its_old_password_stops_working(
    real_stack: Stage, register: Register
) -> None:
    """K-ORC only records the first password of a user that it took over: a second one, at once, is what is delivered.

    One order is edited to consent, one consents from the beginning, one never does.
    """
    kinds = ("kept", "edited", "willing")
    kept, edited, willing = (
        register(stem, account=lambda name: account(f"{name}-project", "member")) for stem in kinds
    )
    (willing.account or {})["adopt"] = True
    old, rows = secrets.token_urlsafe(24), {}
    real_stack.secrets.add(old)
    for each in (kept, edited, willing):
        user = await real_stack.keystone.create("users", name=each.name, domain_id="default", password=old)
        rows[each.name] = user["id"]
    try:
        await asyncio.gather(*(each.place() for each in (kept, edited, willing)))
        for each in (kept, edited):
            said = await each.reads("account", "ServiceAccountCollision")
            for word in (each.name, "'Default'", "spec.account.adopt", "remove spec.account"):
                assert word in said["message"]
            assert await each.child("User", "user") is None
        await kept.delete()
        await kept.gone()
        assert [user["id"] for user in await kept.user_rows()] == [rows[kept.name]]
        assert await real_stack.keystone.login(kept.name, old) is not None, "its password is as it was"
        assert await kept.project_rows() == []

        await edited.edit(account={"adopt": True})
        for each in (edited, willing):
            live = await each.is_ready()
            said = live["status"]["account"]
            assert (said["userID"], said["passwordGeneration"]) == (rows[each.name], 2)
            assert said["lastPasswordRotation"]
            token = await each.logs_in()
            assert token is not None
            assert token["user"]["id"] == rows[each.name]
            assert login_of((await each.credentials())["clouds.yaml"])["password"] == (await each.passwords())[2]
            assert await real_stack.keystone.login(each.name, old) is None, "the old password still works"
            await until(each.passwords, lambda found: set(found) == {2})
        await edited.resync()
        assert (await edited.is_ready())["status"]["account"]["passwordGeneration"] == 2, "once is enough"
        await asyncio.gather(edited.delete(), willing.delete())
        for each in (edited, willing):
            await each.gone()
            await each.left_nothing()
    finally:
        for id_ in rows.values():
            await real_stack.keystone.delete("users", id_)


@pytest.mark.row("A12", "A19", "T02")
async def test_rotation_from_the_command_line_delivers_a_new_password_and_ends_the_old_one(
    real_stack: Stage, register: Register
) -> None:
    service, audit = with_account(register, "rotated"), Audit(real_stack.stack)
    await service.place()
    await service.is_ready()
    old = (await service.passwords())[1]
    assert await real_stack.keystone.login(service.name, old, project=service.project) is not None
    mark = audit.mark()
    watching = asyncio.create_task(_never_ready_with_an_old_password(service, 2))

    answer = await service.update("rotate")
    assert answer["generation"] == 2
    await watching
    live = await service.is_ready()
    assert live["status"]["account"]["passwordGeneration"] == 2
    assert live["status"]["account"]["lastPasswordRotation"]
    passwords = await until(service.passwords, lambda found: set(found) == {2})
    new = passwords[2]
    assert new != old
    delivered = await service.credentials()
    assert (delivered["password"], login_of(delivered["clouds.yaml"])["password"]) == (new, new)
    assert await service.logs_in() is not None
    assert await real_stack.keystone.login(service.name, old) is None, "the old password still works"
    assert ((await service.stored()) or {})["data"]["password"] == new

    asked = await service.asked_until(audit, mark, "delete", "secrets", f"{service.prefix}password-v1")
    writes = [each for each in asked if each.verb in WRITES]
    written = [(each.verb, each.resource, each.name.removeprefix(service.prefix)) for each in writes]
    made, flipped = ("create", "secrets", "password-v2"), ("patch", "users", "user")
    dropped = ("delete", "secrets", "password-v1")
    assert written.count(made) == written.count(dropped) == 1
    assert {verb for verb, _, name in written if name == "password-v1"} == {"delete"}, "it was edited in place"
    flips = [place for place, each in enumerate(written) if each == flipped]
    assert written.index(made) < flips[-1] < written.index(dropped)


async def _never_ready_with_an_old_password(service: Service, generation: int) -> None:
    """Waits for Ready at that generation. Whenever the account is ready, the delivery must match its status."""
    while True:
        live = await service.live()
        said, ready = (live or {})["status"], condition(live, "AccountReady")["status"] == "True"
        now = said["account"]["passwordGeneration"]
        if ready and now == generation:
            wanted = (await service.passwords())[now]
            assert (await service.credentials())["password"] == wanted, "a rotated-away password reads ready"
            return
        await asyncio.sleep(0.05)


async def test_service_with_registered_limits_is_delivered_and_is_ready_once_the_field_is_removed(register):
    limits = [{"resourceName": "image_count_total", "defaultLimit": 10}]
    declared = catalog("public", registeredLimits=limits)
    service = await register(catalog=declared, account=lambda name: account(name, "member")).place()
    await service.reads("account", "AccountProvisioned")
    await service.reads("catalog", "RegisteredLimitsNotServed", seconds=20)
    assert (len(await service.service_rows()), bool(await service.logs_in())) == (1, True)
    await service.edit(catalog={"registeredLimits": None})
    await service.is_ready()
