"""The fields of a child that decisions read. One model serves all kinds of children."""

from typing import Any

from pydantic import Field, model_validator

from activities.api.kubernetes.kinds import Kind
from activities.api.kubernetes.meta import Condition, Meta, Model


class ChildStatus(Model):
    """The fields of a child's `status` that decisions read. Each controller sets only some of them.

    id                       the id of the external resource, once known
    resource                 the external resource as the controller has read it
    synced_resource_version  the version of the object that External Secrets processed last
    refresh_time             an ExternalSecret's last fetch, unparsed
    observed_generation      for a controller whose conditions do not have it
    """

    id: str = ""
    resource: dict[str, Any] = Field(default_factory=dict)
    synced_resource_version: str = ""
    refresh_time: str = ""
    observed_generation: int = 0
    conditions: tuple[Condition, ...] = ()

    @model_validator(mode="before")
    @classmethod
    def _without_nulls(cls, raw: Any) -> Any:
        """Drops null values, which External Secrets writes for an unset time."""
        return {key: value for key, value in raw.items() if value is not None} if isinstance(raw, dict) else raw


class Child(Model):
    """A live child of any kind. `activities.api.steps.decision.parse_child` parses it.

    data     the `fingerprint` of each value of a Secret, never the value
    partial  only the metadata was read
    """

    kind: Kind
    metadata: Meta
    spec: dict[str, Any] = Field(default_factory=dict)
    # Use a factory, because pydantic would deep-copy a default instance for every Child.
    status: ChildStatus = Field(default_factory=ChildStatus)
    data: dict[str, str] = Field(default_factory=dict)
    immutable: bool = False
    partial: bool = False

    @property
    def deleting(self) -> bool:
        return self.metadata.deletion_timestamp is not None
