"""A removal has the logins and Secrets that it needs to finish."""

from __future__ import annotations

from tests.unit.workflows.guards.objects import MARKS, PLANE, deleting, imported, seen, with_spec
from workflows.api.kinds import KORC_DOMAIN, SECRET
from workflows.children.removal import decide_removal
from workflows.delivery.store import credentials_of
from workflows.keystone.declared import DOMAINS


def test_deleted_import_with_an_outdated_login_gets_the_current_one() -> None:
    domain = with_spec(imported(KORC_DOMAIN, "domain"), cloudCredentialsRef={"secretName": "old", "cloudName": "old"})
    removing = decide_removal((DOMAINS,), MARKS, PLANE, seen(deleting(domain)), lambda _name: False)
    assert [write.body["spec"]["cloudCredentialsRef"] for write in removing.writes] == [PLANE.cred_ref]


def test_store_needs_its_ca_secret_but_no_secret_named_like_its_ca_config_map() -> None:
    for type_, needed in (("Secret", [(SECRET, "ca")]), ("ConfigMap", [])):
        store = {"spec": {"provider": {"vault": {"caProvider": {"type": type_, "name": "ca"}}}}}
        assert credentials_of(store, "team-a") == needed
