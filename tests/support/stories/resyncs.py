"""The invariant of `c5c3-orders resync` in a story: each finding is true. The fake Keystone's rows are the truth."""

from typing import TYPE_CHECKING

from activities.api.kubernetes.kinds import KORC_GROUP
from activities.clients.kube.cluster import Object
from activities.keystone.lookups.findings import FINDING, IN_DOUBT

if TYPE_CHECKING:
    from tests.support.stories.story import Story

_COMPARED = ("name", "type", "interface", "url")


class Resyncs:
    """The resyncs of the story's orders.

    requested    the story has had one
    is_complete  one has followed the last event
    """

    def __init__(self, story: Story) -> None:
        self.story = story
        self.requested = False
        self.is_complete = False
        self._findings: dict[str, str | None] = {}
        self._differed: set[str] = set()

    def holds(self) -> None:
        """Checks each new finding. The resource may have been repaired since the order has asked for it."""
        if not self.requested:
            return
        if not any(state.id for state in self.story.world.inspections.values()) and not self._new_findings():
            self._differed.clear()
        self._differed |= {child["metadata"]["uid"] for child in self._children() if self._differs(child)}
        for child in self._new_findings():
            assert child["metadata"]["uid"] in self._differed, f"a false finding: {_described(child)}"
        self._findings = {child["metadata"]["uid"]: _finding(child) for child in self._children()}

    def findings_are_current(self) -> None:
        """Checks the findings that orders report. Call it after a resync."""
        reported = " ".join(verdict.reason for each in self.story.world.verdicts.values() for verdict in each)
        outdated = [_described(child) for child in self._children() if _finding(child) and not self._differs(child)]
        assert "InKeystone" not in reported or not outdated, f"an outdated finding: {outdated[0]}"

    def _new_findings(self) -> list[Object]:
        """A child that has a finding from its start has come out of a backup."""
        return [
            child
            for child in self._children()
            if _finding(child) and self._findings.get(child["metadata"]["uid"], "restored") is None
        ]

    def _children(self) -> list[Object]:
        return [live for live in self.story.admin.objects.values() if live["apiVersion"].startswith(KORC_GROUP)]

    def _differs(self, child: Object) -> bool:
        """True if the child's resource is missing or disabled, or is not as K-ORC has reported it."""
        keystone, status = self.story.keystone, child.get("status") or {}
        reported = status.get("resource") or {}
        if child["kind"] == "RoleAssignment":
            return not keystone.list("RoleAssignment", reported)
        row = keystone.rows.get(status.get("id", ""))
        if row is None or not row.fields.get("enabled", True):
            return True
        return any(row.fields.get(field) != reported[field] for field in _COMPARED if field in reported)


def _finding(child: Object) -> str | None:
    """A doubt is no finding: it only makes the order ask Keystone, and no status shows it."""
    recorded = (child["metadata"].get("annotations") or {}).get(FINDING)
    return None if recorded == IN_DOUBT else recorded


def _described(child: Object) -> str:
    return f"{child['kind']} {child['metadata']['name']} {_finding(child)}"
