"""The verdict of a CredentialRotation for each combination of its spec, its status and its target."""

import pytest

from activities.api.specs.credentialrotation import CredentialRotationSpec, CredentialRotationStatus
from activities.kinds.credentialrotation.decide import RotationTarget, decide, false_verdict

TARGETS = {
    "missing": RotationTarget(title="It", current="", is_working=False, missing_verdict=false_verdict("Missing", "")),
    "blocker": RotationTarget(title="It", current="1", is_working=True, blocker=false_verdict("Barred", "")),
    "old": RotationTarget(title="It", current="1", is_working=True),
    "begun": RotationTarget(title="It", current="2", is_working=False),
    "new": RotationTarget(title="It", current="2", is_working=True),
}
DONE = [{"type": "Ready", "status": "True", "reason": "RotationTriggered"}]
WAITS, ASKS = "WaitingForRotation", "WaitingForRotation, requested"


@pytest.mark.row("CR18")
@pytest.mark.parametrize(
    ("spec", "status", "expected"),
    [
        ({"bootstrap": True}, {}, ["WaitingForBootstrap", *["BootstrapComplete"] * 4]),
        ({"bootstrap": True, "reMint": True}, {}, ["WaitingForBootstrap", *["BootstrapComplete"] * 4]),
        ({}, {}, ["Missing", *["NoRotationNeeded"] * 4]),
        ({"reMint": True}, {}, ["Missing", "Barred", ASKS, ASKS, ASKS]),
        ({"reMint": True}, {"lastTriggeredGeneration": 4, "replaces": "1"}, ["Missing", "Barred", ASKS, ASKS, ASKS]),
        (
            {"reMint": True},
            {"lastTriggeredGeneration": 5, "replaces": "1"},
            [WAITS, "Barred", ASKS, WAITS, "RotationTriggered"],
        ),
        ({"reMint": True}, {"lastTriggeredGeneration": 5, "conditions": DONE}, ["RotationTriggered"] * 5),
        ({"reMint": True}, {"lastTriggeredGeneration": 5}, ["NoRotationNeeded"] * 5),
    ],
)
def test_each_combination_of_spec_status_and_target_gives_the_expected_verdict(spec, status, expected):
    parsed = CredentialRotationSpec.model_validate(spec), 5, CredentialRotationStatus.model_validate(status)
    found = [decide(*parsed, target) for target in TARGETS.values()]
    assert [each.verdict.reason + (", requested" if each.should_request else "") for each in found] == expected


@pytest.mark.parametrize(("state", "repeated"), [("1/0", True), ("2/0", False), ("1/2", False)])
def test_rotation_is_not_requested_again_after_a_new_password_or_a_failed_credential(state, repeated):
    status = CredentialRotationStatus(last_triggered_generation=5, replaces="1", target_state="1/0")
    target = RotationTarget(title="It", current="1", state=state, is_working=False)
    assert decide(CredentialRotationSpec(re_mint=True), 5, status, target).should_request is repeated
