"""Findings: the manual changes in Keystone that a resync detects, records and describes."""

from collections.abc import Mapping, Sequence
from datetime import datetime
from shlex import quote
from typing import Any

from pydantic import AwareDatetime, Field, ValidationError

from activities.api.children.model import Child
from activities.api.children.state import command_to_recreate
from activities.api.kubernetes import kinds
from activities.api.kubernetes.kinds import (
    KORC_DOMAIN,
    KORC_ENDPOINT,
    KORC_KEYSTONE_GROUP,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_SERVICE,
    KORC_USER,
)
from activities.api.kubernetes.meta import Model
from activities.api.specs.keystoneservice import KeystoneServiceSpec
from activities.api.steps.decision import Write, annotate, patch, reference_to
from activities.api.steps.payloads import StepInput
from activities.keystone import korc, messages, projects
from activities.keystone.catalog.endpoints import region_of
from activities.keystone.children import adoption

# -- reasons -----------------------------------------------------------------------------------------------------------
# The reasons with which an order reports a finding: a change by hand in Keystone that a resync has detected.

MISSING = "MissingInKeystone"
DISABLED = "DisabledInKeystone"
CHANGED = "ChangedInKeystone"
REASONS = (MISSING, DISABLED, CHANGED)
"""The reasons of a condition that reports a finding, worst first."""

UNCHECKED = "NotCheckedInKeystone"
"""The reason of a True condition if Keystone did not answer the last resync."""


def reports_finding(status: Mapping[str, Any]) -> bool:
    """True if an order with this status reports a resource that is missing, disabled or changed in Keystone."""
    return any(condition.get("reason") in REASONS for condition in status.get("conditions") or ())


# -- rejected admin credential -----------------------------------------------------------------------------------------
# Builds and recognizes the message for a rejected admin credential. The watcher reads it from an order's status.

_ADMIN_REJECTED = "Keystone refuses the plane's admin"


def describe_rejected_admin(cause: str, plane: str) -> str:
    """Returns the beginning of the message of `UNCHECKED` after Keystone has rejected the admin's credential."""
    return (
        f"{_ADMIN_REJECTED} ({cause}). Authentication is not retried until the next resync. Check ControlPlane {plane}"
        " first."
    )


def reports_rejected_admin(status: Mapping[str, Any]) -> bool:
    """True if the last resync of an order with this status has failed because Keystone rejected the admin."""
    return any(
        condition.get("reason") == UNCHECKED and condition.get("message", "").startswith(_ADMIN_REJECTED)
        for condition in status.get("conditions") or ()
    )


# -- records -----------------------------------------------------------------------------------------------------------
# Compares a resource in Keystone with its child, and records a difference in an annotation of the child.
#
# The annotation wakes nothing, because K-ORC skips a child whose status is complete at its current generation.

FINDING = "c5c3.io/keystone-finding"
"""Annotation of a child: its `RecordedFinding`, as JSON, or `IN_DOUBT` until Keystone has been asked."""
IN_DOUBT = "in doubt"

_COMPARED = {
    KORC_DOMAIN: ("name",),
    KORC_PROJECT: ("name",),
    KORC_USER: ("name",),
    KORC_KEYSTONE_GROUP: ("name",),
    KORC_ROLE: ("name",),
    KORC_SERVICE: ("name", "type"),
    KORC_ENDPOINT: ("interface", "url", "serviceID"),
}
"""The fields that are checked for drift. Role assignments and credentials are only checked for existence."""


def _is_only_named(child: Child) -> bool:
    """True for a role, group or person. Orders find them by name, ignoring case, and not whether they are enabled."""
    return child.kind == KORC_ROLE or korc.is_subject(child)


class RecordedFinding(Model):
    """Describes how a resource in Keystone differs from its child.

    changed  the values in Keystone, by field
    version  the child's `version_of` when the difference was found
    since    when the child's first finding was made
    """

    missing: bool = False
    disabled: bool = False
    changed: dict[str, str] = Field(default_factory=dict)
    version: str
    since: AwareDatetime

    @property
    def reason(self) -> str:
        if self.missing:
            return MISSING
        return DISABLED if self.disabled else CHANGED


def has_finding(child: Child) -> bool:
    return FINDING in child.metadata.annotations


def finding_of(child: Child) -> RecordedFinding | None:
    """Returns the finding in the child's annotation, or None if the annotation is missing or not valid."""
    try:
        return RecordedFinding.model_validate_json(child.metadata.annotations.get(FINDING, ""))
    except ValidationError:
        return None


def is_missing(child: Child) -> bool:
    finding = finding_of(child)
    return finding is not None and finding.missing


def store_finding(child: Child, finding: RecordedFinding | None) -> tuple[Write, ...]:
    """Returns the write that records the finding on the child, or that removes the record for None."""
    value = finding.model_dump_json(exclude_defaults=True) if finding else None
    if child.metadata.annotations.get(FINDING) == value:
        return ()
    log = f"drift detected in Keystone: {finding.reason}" if finding else "no drift remains in Keystone"
    return (patch(reference_to(child), {"metadata": {"annotations": {FINDING: value}}}, log=log),)


def request_inspection(child: Child) -> tuple[Write, ...]:
    """Returns the write that marks the child `IN_DOUBT`, which triggers an inspection without a resync."""
    return () if has_finding(child) else (annotate(reference_to(child), FINDING, IN_DOUBT),)


def withdraw_request(child: Child) -> tuple[Write, ...]:
    """Returns the write that removes `IN_DOUBT` from a child that is no longer inspected."""
    if not is_inspection_requested(child):
        return ()
    return (patch(reference_to(child), {"metadata": {"annotations": {FINDING: None}}}),)


def is_inspection_requested(child: Child) -> bool:
    return child.metadata.annotations.get(FINDING) == IN_DOUBT


def version_of(child: Child) -> str:
    """Returns a text that changes whenever K-ORC may have written the resource, or has found another."""
    return f"{child.metadata.uid}/{child.metadata.generation}/{child.status.id}"


def missing_finding(child: Child, now: datetime) -> RecordedFinding:
    return RecordedFinding(missing=True, version=version_of(child), since=_first_found_at(child, now))


def has_compared_fields(child: Child) -> bool:
    """True if the resource can be disabled or changed, so that finding its id is not enough."""
    return child.kind in _COMPARED


def compare(child: Child, probe: Child, region: str, now: datetime) -> RecordedFinding | None:
    """Returns how the resource that the probe has found differs from the child, or None.

    `region` is the ControlPlane's.
    """
    if probe.status.id != child.status.id:
        # The search by name found a resource with a different ID, so report the order's own resource as missing.
        return missing_finding(child, now)
    if not has_compared_fields(child):
        return None
    actual = dict(probe.status.resource)
    # Compare the region only if K-ORC reports one, which older versions do not.
    if region_of(probe) or region_of(child):
        actual["region"] = region_of(probe)
    changed = {}
    for field, value in expected_values(child, region).items():
        actual_value = str(actual.get(field) or "")
        if field in actual and not _is_same(child, actual_value, value):
            changed[field] = actual_value
    disabled = not _is_only_named(child) and actual.get("enabled") is not True
    if not changed and not disabled:
        return None
    return RecordedFinding(
        disabled=disabled, changed=changed, version=version_of(child), since=_first_found_at(child, now)
    )


def _is_same(child: Child, actual: str, wanted: str) -> bool:
    if _is_only_named(child):
        return actual.strip().lower() == wanted.strip().lower()
    return actual.strip() == wanted.strip()


def expected_values(child: Child, region: str) -> dict[str, str]:
    """Returns the values that the resource should have: as declared, or else as K-ORC has last read them."""
    known = {**child.status.resource, **korc.declared_resource(child)}
    values = {field: str(known[field]) for field in _COMPARED.get(child.kind, ()) if field in known}
    if "regionRef" in known:
        values["region"] = region
    return values


def _first_found_at(child: Child, now: datetime) -> datetime:
    earlier = finding_of(child)
    return earlier.since if earlier else now.replace(microsecond=0)


# -- messages ----------------------------------------------------------------------------------------------------------
# Describes findings: what was changed manually, and how to undo it.

_NOUNS = {kinds.KORC_APPLICATION_CREDENTIAL: "application credential"}
OPTIONS = {"serviceID": "service"}
"""The options of `openstack … set` that are not named like their field."""

_ORDER_AGAIN = "Delete this order and create it again, along with the orders that refer to it."
_ACCEPT_RENAME = (
    "The role assignment is unchanged. To accept the new name, ask the platform team to allow it, create an order with"
    " that name, and delete this order. To use the resource that now has the previous name, delete this order and"
    " create it again."
)
_LOST_WITH = (
    "Keystone also removes a role assignment when its user or project is deleted. To check for that, resync the"
    " orders that this order refers to."
)


def describe(
    inputs: StepInput,
    findings: Sequence[tuple[Child, RecordedFinding]],
    inspected_children: Sequence[Child],
    region: str,
) -> str:
    """Returns the message for the findings of one condition.

    `inspected_children` are all children that were inspected.
    """
    order = inputs.ref
    children_by_name = {child.metadata.name: child for child in inspected_children}
    deleted_names = {child.metadata.name for child, finding in findings if finding.missing}
    gone_kinds = {children_by_name[name].kind for name in deleted_names}
    project_is_gone = kinds.KORC_PROJECT in gone_kinds
    account_is_gone = project_is_gone or kinds.KORC_USER in gone_kinds
    sentences = []
    for child, finding in findings:
        if not finding.missing:
            sentences.append(_describe_changed(child, finding, region))
        elif not _was_deleted_with_parent(child, deleted_names, account_is_gone=account_is_gone):
            sentences.append(_describe_missing(inputs, child, children_by_name, project_is_gone=project_is_gone))
    changed = {child.kind for child, finding in findings if finding.changed}
    if order.kind == kinds.KEYSTONE_PROJECT.kind and changed:
        sentences.append(projects.ACCEPT_RENAME if kinds.KORC_PROJECT in changed else projects.ACCEPT_DOMAIN_RENAME)
    if order.kind == kinds.KEYSTONE_ROLE_ASSIGNMENT.kind and changed:
        sentences.append(_ACCEPT_RENAME)
    return " ".join(sentences)


def _was_deleted_with_parent(child: Child, deleted_names: set[str], *, account_is_gone: bool) -> bool:
    """True if Keystone has deleted the resource together with its parent, such as an endpoint with its service.

    The same applies to the role assignments and credentials of a user or project. Only the parent is reported, because
    it has to be restored first.
    """
    if child.kind == kinds.KORC_APPLICATION_CREDENTIAL:
        return account_is_gone
    if child.kind == kinds.KORC_USER:
        # Keystone does not delete a user when its default project is deleted.
        return False
    declared = korc.declared_resource(child)
    return any(value in deleted_names for field, value in declared.items() if field.endswith("Ref"))


def _describe_missing(
    inputs: StepInput, child: Child, children_by_name: Mapping[str, Child], *, project_is_gone: bool
) -> str:
    """Describes a resource that was deleted in Keystone, and how to get it back."""
    if child.kind == kinds.KORC_ROLE_ASSIGNMENT:
        return _describe_unassigned(child, children_by_name)
    if child.kind == kinds.KORC_APPLICATION_CREDENTIAL:
        return (
            f"{_describe_resource(child)} was deleted in Keystone, or lists a deleted role. Deleting a role also"
            " deletes the application credentials of the users who have it. Once the user can log in and has the"
            f" ordered roles, replace the credential: `c5c3-orders rotate --now {inputs.ref.workflow_id}`."
        )
    deleted = f"{_describe_resource(child)} was deleted in Keystone."
    if child.kind == kinds.KORC_ENDPOINT:
        return f"{deleted} The order recreates it after the platform team has run `{command_to_recreate(child)}`."
    if _is_only_named(child):
        is_service = inputs.ref.kind == kinds.KEYSTONE_SERVICE.kind
        removal = "remove it from `spec.account.roles`" if is_service else "delete this order"
        return (
            f"{deleted} Once it has been recreated with the same name, the platform team must run"
            f" `{command_to_recreate(child)}`. If it is no longer needed, {removal} instead."
        )
    if child.kind == kinds.KORC_DOMAIN:
        return f"{_describe_resource(child)} was renamed or deleted in Keystone."
    if inputs.ref.kind == kinds.KEYSTONE_SERVICE.kind:
        spec = KeystoneServiceSpec.model_validate(inputs.order.spec)
        return f"{deleted} {messages.resource_instructions(spec, child, project_is_gone=project_is_gone)}"
    if projects.IMPORTS in child.metadata.labels:
        return f"{deleted} To use a different project, ask the platform team to allow its ID. {_ORDER_AGAIN}"
    if "import" in child.spec:
        return f"{deleted} Once it has been recreated with the same name, delete this order and create it again."
    return f"{deleted} {_ORDER_AGAIN}"


def _describe_unassigned(child: Child, children_by_name: Mapping[str, Child]) -> str:
    ids = child.status.resource
    declared = child.spec["resource"]
    role = children_by_name.get(declared["roleRef"])
    role_name = _resource_name(role) if role else ids.get("roleID")
    actor = "group" if "groupRef" in declared else "user"
    options = f"--{actor} {ids.get(f'{actor}ID')} --project {ids.get('projectID')}"
    text = (
        f"Role {role_name!r} was revoked from the {actor} in Keystone. To grant it again, ask an administrator to run"
        f" `openstack role add {options} {ids.get('roleID')}`."
    )
    if declared.get("projectRef") in children_by_name:
        return text
    # The user and the project belong to other orders and were not inspected, so add a hint that they may be gone.
    return f"{text} {_LOST_WITH}"


def _describe_changed(child: Child, finding: RecordedFinding, region: str) -> str:
    """Describes a resource that was disabled or changed in Keystone, with the command that undoes it."""
    changes = []
    options = []
    if finding.disabled:
        changes.append("was disabled")
        options.append("--enable")
    expected = expected_values(child, region)
    for field, value in finding.changed.items():
        option = OPTIONS.get(field, field)
        changes.append(f"was renamed to {value!r}" if field == "name" else f"had its {option} changed to {value!r}")
        options.append(f"--{option}={quote(expected.get(field, ''))}")
    command = f"openstack {_resource_noun(child)} set {' '.join(options)} {child.status.id}"
    return (
        f"{_describe_resource(child)} {' and '.join(changes)} in Keystone."
        f" To undo that, ask an administrator to run `{command}`."
    )


def _describe_resource(child: Child) -> str:
    return f"{_resource_noun(child).capitalize()} {_resource_name(child)!r} ({child.status.id})"


def _resource_noun(child: Child) -> str:
    return _NOUNS.get(child.kind, child.kind.kind.lower())


def _resource_name(child: Child) -> str:
    if "import" in child.spec:
        return str(child.status.resource.get("name"))
    return str(child.spec["resource"].get("interface") or adoption.name_of(child))
