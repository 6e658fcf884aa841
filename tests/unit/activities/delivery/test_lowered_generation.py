"""A declared generation is a minimum. Lowering it, as `helm rollback` does, never lowers the live one."""

from dataclasses import replace

import pytest

from activities.api.kubernetes.kinds import KORC_USER, SECRET
from activities.api.specs.keystoneuser import KeystoneUserSpec, KeystoneUserStatus
from activities.api.steps.decision import reference
from activities.keystone.children.lifecycle import managed_manifest
from activities.keystone.logins import passwords
from activities.kinds.keystoneuser import decide
from tests.support.decisions.generations import Story
from tests.support.decisions.service_orders import DONE, Live
from tests.support.decisions.tenants import MINIMAL, children
from tests.support.tenants import USER


@pytest.mark.parametrize("when", ["during the rotation", "after it", "with the status lost"])
def test_credential_keeps_its_generation_and_counts_on_when_the_declared_one_is_lowered(when: str) -> None:
    story = Story()
    story.raise_by(4)
    story.reconcile() if when == "during the rotation" else story.settle()
    if when == "with the status lost":
        story.lose_status()
    story.series = replace(story.series, spec_generation=1)
    story.settle()
    assert story.status.generation == 5
    story.wait(10.5)
    story.settle()
    assert story.status.generation == 6


@pytest.mark.parametrize("lost", ["nothing", "status", "user"])
def test_password_keeps_its_generation_when_the_declared_one_is_lowered(lost: str) -> None:
    live, made = Live(), children(USER)
    secret = made.name(f"{passwords.STEM}5")
    live.put(passwords.secret(made, 5), data={"password": "p"})
    if lost != "user":
        user = managed_manifest(made, KORC_USER, "user", {"passwordRef": secret})
        live.put(user, *DONE, id_="u", resource={"appliedPasswordRef": secret})
    status = KeystoneUserStatus(password_generation=None if lost == "status" else 5)
    delivered = reference(SECRET, "team-a", "delivered")
    wanted = decide.desired_generation(made, KeystoneUserSpec.model_validate(MINIMAL), status, delivered, live.seen)
    assert wanted.lowest == 5
