"""The parts that all Kubernetes objects share. Unknown fields are dropped."""

from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime
from typing import Any, Self

from pydantic import BaseModel, ConfigDict, Field
from pydantic.alias_generators import to_camel


class Model(BaseModel):
    """The base of all models: frozen, with camelCase names in JSON, and without input values in its errors."""

    model_config = ConfigDict(
        frozen=True, extra="ignore", alias_generator=to_camel, populate_by_name=True, hide_input_in_errors=True
    )

    @classmethod
    def model_validate(cls, obj: Any, *, by_name: bool | None = False, **options: Any) -> Self:
        """Parses a manifest by its API names alone, so that `allowed_roles` is not read as `allowedRoles`.

        Constructors and Temporal's payload converter do not call this method, so they accept Python's names too.
        """
        return super().model_validate(obj, by_name=by_name, **options)


class Status(Model):
    """The base of the models for an order's status."""

    @classmethod
    def read(cls, status: Mapping[str, Any]) -> Self:
        """Parses a status, and treats a malformed field as unset, so that a manual edit cannot block a teardown."""
        valid = {}
        for name, value in status.items():
            with suppress(ValueError, OverflowError):
                cls.model_validate({name: value})
                valid[name] = value
        return cls.model_validate(valid)


class NameRef(Model):
    """Names another order in the same namespace."""

    name: str


class Condition(Model):
    """A condition of a Kubernetes object. Some controllers, such as External Secrets, omit `observedGeneration`."""

    type: str
    status: str
    reason: str = ""
    message: str = ""
    observed_generation: int | None = None
    last_transition_time: datetime | None = None


class Meta(Model):
    """The fields of an object's `metadata` that decisions read."""

    name: str
    namespace: str = ""
    uid: str = ""
    resource_version: str = ""
    generation: int = 0
    creation_timestamp: datetime | None = None
    deletion_timestamp: datetime | None = None
    finalizers: tuple[str, ...] = ()
    owner_references: tuple[dict[str, Any], ...] = ()
    labels: dict[str, str] = Field(default_factory=dict)
    annotations: dict[str, str] = Field(default_factory=dict)
    managed_fields: tuple[dict[str, Any], ...] = ()

    def setters(self, finalizer: str) -> frozenset[str]:
        """Returns the field managers of this finalizer. Server-side apply removes it only after all have dropped it."""
        managers = set()
        for entry in self.managed_fields:
            fields = (entry.get("fieldsV1") or {}).get("f:metadata") or {}
            if f'v:"{finalizer}"' in (fields.get("f:finalizers") or {}):
                managers.add(str(entry.get("manager")))
        return frozenset(managers)


def parse_conditions(status: Mapping[str, Any]) -> tuple[Condition, ...]:
    return tuple(map(Condition.model_validate, status.get("conditions") or ()))


def find_condition(conditions: tuple[Condition, ...], type_: str) -> Condition | None:
    """Returns the condition of that type, or None."""
    return next((condition for condition in conditions if condition.type == type_), None)


def is_condition_true(conditions: tuple[Condition, ...], type_: str) -> bool:
    """True if the condition of that type is present and True."""
    condition = find_condition(conditions, type_)
    return condition is not None and condition.status == "True"
