"""Keeps the owner's tag and the assignment's `projectTags` on a project that an order has created.

A new project is created with them. A later change wakes K-ORC, which would undo an administrator's changes, so a probe
reads the project first. A renamed or disabled project is skipped until the tags change or the order is resynced. So is
one whose update Keystone rejects, such as an immutable project, after its child has got its previous tags back.

The order stays Ready meanwhile, because `without_pending_update` hides K-ORC's work on these writes.
"""

from dataclasses import dataclass, replace

from pydantic import ValidationError

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.kubernetes.kinds import KORC_PROJECT
from activities.api.kubernetes.meta import Condition, Model
from activities.api.orders.identity import OrderRef
from activities.api.orders.verdict import Verdict
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import (
    Body,
    Decision,
    ObjectKey,
    Observed,
    Write,
    WriteOperation,
    patch,
    reference_to,
    write,
)
from activities.api.steps.payloads import StepInput
from activities.keystone import korc, projects
from activities.keystone.children import adoption
from activities.keystone.lookups import existence
from activities.kinds.keystoneproject import manifests, reasons

RECORD = "c5c3.io/project-tags"
"""Annotation of a K-ORC Project: a `_Record` as JSON."""
_PROBE = "tags" + existence.PROBE
_UNCHANGED = Verdict(type=reasons.PROJECT_READY, status=True, reason=reasons.PROVISIONED, message="")
"""The verdict of these decisions, which no condition reports."""


class _Record(Model):
    """What the operator has done to a project's tags.

    own         the tags that it has added, and so may remove
    generation  the generation of the child that its last write has produced
    before      the child's tags before that write. None if the write has restored them
    skipped     the tags that could not be set
    is_due      a resync has asked to compare the tags with Keystone, where someone may have removed one
    """

    own: tuple[str, ...] = ()
    generation: int = 0
    before: tuple[str, ...] | None = None
    skipped: tuple[str, ...] = ()
    is_due: bool = False

    @classmethod
    def of(cls, project: Child) -> _Record:
        try:
            return cls.model_validate_json(project.metadata.annotations.get(RECORD, "{}"))
        except ValidationError:
            return cls()

    @property
    def annotations(self) -> dict[str, str]:
        return {RECORD: self.model_dump_json(exclude_defaults=True)}


def desired_tags(order: OrderRef, plane: ControlPlane) -> tuple[str, ...]:
    entry = plane.assignment(order.namespace, order.cluster)
    return tuple(sorted({projects.owner_tag(order), *(entry.project_tags if entry else ())}))


def with_first_tags(project: Body, order: OrderRef, plane: ControlPlane) -> Body:
    """Returns the manifest of a new Project with its tags."""
    tags = desired_tags(order, plane)
    meta = project["metadata"]
    return {
        **project,
        "metadata": {**meta, "annotations": {**meta.get("annotations", {}), **_Record(own=tags).annotations}},
        "spec": {**project["spec"], "resource": {**project["spec"]["resource"], "tags": list(tags)}},
    }


def without_pending_update(children: ChildManifests, observed: Observed) -> Observed:
    """Shows the order's Project as up to date while K-ORC only has to apply its tags."""
    project = manifests.live_project(children, observed)
    if project is None or not _is_pending(project):
        return observed
    conditions = tuple(
        Condition(type=type_, status=status, reason="Success", observed_generation=project.metadata.generation)
        for type_, status in (("Available", "True"), ("Progressing", "False"))
    )
    settled = project.model_copy(update={"status": project.status.model_copy(update={"conditions": conditions})})
    return replace(observed, children={**observed.children, ObjectKey.of(reference_to(project)): settled})


def _is_pending(project: Child) -> bool:
    """True if the child's last change is one of its tags, and K-ORC has not finished with it."""
    record = _Record.of(project)
    if project.deleting or not project.status.id or record.generation != project.metadata.generation:
        return False
    # An error for the restored tags has another cause, so the order reports it.
    return not (korc.has_current_status(project) if record.before is None else korc.is_up_to_date(project))


@dataclass
class Tagging:
    """Decides on the tags of one order's project, during one step. It probes the project at most once."""

    inputs: StepInput
    children: ChildManifests
    _has_probed: bool = False

    @property
    def probe_reference(self) -> Body:
        return self.children.child(KORC_PROJECT, _PROBE)

    def has_work(self, observed: Observed) -> bool:
        project = self._project(observed)
        return project is not None and (bool(_Record.of(project).generation) or self._needs_probe(project))

    def needs_resync(self, observed: Observed) -> bool:
        """True for a project with skipped tags, or with tags from its assignment, which someone may have removed."""
        project = self._project(observed)
        return project is not None and self._is_read_at_resync(_Record.of(project))

    def decide(self, observed: Observed) -> Decision:
        if not self._has_probed:
            probing = self._decide_probe(observed)
            if probing.writes or probing.linger:
                return probing
            self._has_probed = True
        return self._decide_update(observed)

    def _decide_probe(self, observed: Observed) -> Decision:
        """Creates the probe if the tags are to be changed or checked, and replaces an outdated one."""
        project = self._project(observed)
        if project is None or not self._needs_probe(project):
            return _decision()
        record = _Record.of(project)
        if self._is_resynced(record) and not record.is_due:
            return _decision(*_write(project, record.model_copy(update={"is_due": True})))
        probe = self.children.find_owned(KORC_PROJECT, _PROBE, observed)
        if observed.get(self.probe_reference) is None:
            body = existence.with_import_spec(
                self.probe_reference, self.children.plane.cred_ref, {"id": project.status.id}
            )
            return _decision(write(WriteOperation.CREATE, body))
        if probe is not None and not probe.deleting and _is_outdated(probe, observed):
            return _decision(write(WriteOperation.DELETE, self.probe_reference))
        return _decision(linger=probe is not None and probe.deleting)

    def _decide_update(self, observed: Observed) -> Decision:
        """Writes the tags once the probe has a result, and then follows K-ORC's work on them."""
        project = self._project(observed)
        if project is None:
            return _decision()
        record = _Record.of(project)
        if record.generation:
            return self._follow_update(project, record)
        probe = self.children.find_owned(KORC_PROJECT, _PROBE, observed)
        if probe is None or probe.deleting:
            return _decision()
        if not korc.is_idle(probe):
            return _decision(linger=True)
        writes = () if _is_outdated(probe, observed) else self._update(project, record, probe)
        return _decision(*writes, write(WriteOperation.DELETE, self.probe_reference))

    @property
    def _tags(self) -> tuple[str, ...]:
        return desired_tags(self.inputs.ref, self.children.plane)

    def _project(self, observed: Observed) -> Child | None:
        project = manifests.confirmed_project(self.children, observed)
        if project is None or projects.is_import(project) or not existence.is_importable(project.status.id):
            return None
        return project

    def _needs_probe(self, project: Child) -> bool:
        record = _Record.of(project)
        if record.generation or not korc.is_up_to_date(project) or adoption.declares_disabled(project):
            return False
        outdated = (set(record.own) ^ set(self._tags)) | (set(self._tags) - _declared_tags(project))
        # A pause holds back the owner's tag, but not the platform team's.
        is_outdated = any(not (self.inputs.order.paused and projects.tagged_owner([tag])) for tag in outdated)
        return record.is_due or (is_outdated and record.skipped != self._tags) or self._is_resynced(record)

    def _is_resynced(self, record: _Record) -> bool:
        return self.inputs.resync and self._is_read_at_resync(record)

    def _is_read_at_resync(self, record: _Record) -> bool:
        return bool(record.skipped) or len(self._tags) > 1

    def _update(self, project: Child, record: _Record, probe: Child) -> tuple[Write, ...]:
        """Returns the write that gives the child the tags, together with the administrator's changes in Keystone."""
        found = probe.status.resource
        changes = adoption.manual_changes(project, probe)
        declared = _declared_tags(project)
        in_keystone = set(changes.get("tags", declared) or ())
        tags = in_keystone - set(record.own) | set(self._tags)
        is_writable = (
            korc.is_up_to_date(probe)
            and korc.is_up_to_date(project)
            and found.get("enabled") is True
            and found.get("name") == adoption.name_of(project)
            # The order would put its own description back, which tagging must not cause.
            and not ("description" in changes and self.inputs.order.spec.get("description"))
        )
        if not is_writable or len(tags) > adoption.MOST_TAGS:
            return _write(project, _Record(own=record.own, skipped=self._tags))
        if tags == in_keystone and declared.issuperset(self._tags) and declared <= tags:
            return _write(project, _Record(own=self._tags))
        # Only a changed spec wakes K-ORC. So a tag that was removed in Keystone first leaves the child, and then
        # returns.
        changes["tags"] = sorted(in_keystone if tags == declared else tags)
        own = tuple(sorted({*record.own, *self._tags}))
        pending = _Record(own=own, generation=project.metadata.generation + 1, before=tuple(sorted(in_keystone)))
        return _write(project, pending, changes)

    def _follow_update(self, project: Child, record: _Record) -> Decision:
        if not _is_pending(project):
            # A tag stays ours until it has left the child.
            own = tuple(sorted(_declared_tags(project).intersection(record.own)))
            return _decision(*_write(project, _Record(own=own, skipped=record.skipped)))
        is_rejected = korc.terminal_error(project) or korc.http_status(korc.latest_message(project)) in (400, 403)
        if record.before is None or not (korc.has_current_status(project) and is_rejected):
            return _decision(linger=True)
        restored = _Record(own=record.own, generation=project.metadata.generation + 1, skipped=self._tags)
        return _decision(*_write(project, restored, {"tags": list(record.before) or None}))


def _declared_tags(project: Child) -> set[str]:
    return set(korc.declared_resource(project).get("tags") or ())


def _is_outdated(probe: Child, observed: Observed) -> bool:
    return korc.is_idle(probe) and observed.now - (korc.reported_at(probe) or observed.now) > existence.TRUST


def _write(project: Child, record: _Record, resource: Body | None = None) -> tuple[Write, ...]:
    if resource is None and record == _Record.of(project):
        return ()
    change: dict[str, Body] = {"metadata": {"annotations": record.annotations}}
    if resource is not None:
        change["spec"] = {"resource": resource}
    return (replace(patch(reference_to(project), change), if_unchanged=True),)


def _decision(*writes: Write, linger: bool = False) -> Decision:
    return Decision(verdict=_UNCHANGED, writes=writes, linger=linger)
