"""KeystoneApplicationCredential: a login of an ordered user on an ordered project (deploy/crds/)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import ClassVar

from workflows.api import kinds
from workflows.api.meta import Model, NameRef
from workflows.api.rotation import Generation, Schedule
from workflows.api.secret import LoginSecretSpec
from workflows.api.validation import common
from workflows.api.validation.order import OrderSpec
from workflows.api.validation.recorded import REFERENCED_ORDER, Recorded
from workflows.api.validation.rules import Fields, Items, Text, one_of, set_of

_ACCESS_RULE = Fields(
    {
        "service": Text(64, "[a-zA-Z0-9-]+", "consist of letters, digits and hyphens"),
        "method": one_of("DELETE", "GET", "HEAD", "PATCH", "POST", "PUT"),
        "path": Text(128, "/[!-~]*", "start with / and consist of ASCII characters without spaces"),
    },
    required={"service": "", "method": "", "path": ""},
)


class AccessRule(Model):
    """A request that the credential may make. `service` is a service type."""

    service: str
    method: str
    path: str


class KeystoneApplicationCredentialSpec(OrderSpec):
    """The order's spec. Raising `credentialGeneration` above the live one requests a rotation."""

    rules: ClassVar[Fields] = Fields(
        {
            "controlPlaneRef": common.PLANE_REF,
            "userRef": common.ORDER_REF,
            "projectRef": common.ORDER_REF,
            "roles": set_of(Text(64), least=1, most=16),
            "accessRules": Items(
                _ACCESS_RULE,
                least=1,
                most=64,
                key=lambda rule: (rule["service"].lower(), rule["method"], rule["path"].lower()),
            ),
            "credentialGeneration": common.GENERATION,
            "rotation": common.ROTATION_WITH_GRACE,
            "secret": common.LOGIN_SECRET,
        },
        required={"controlPlaneRef": common.NO_PLANE, "userRef": common.NO_ORDER, "projectRef": common.NO_ORDER},
    )
    immutable: ClassVar[Mapping[str, Recorded]] = {
        "spec.userRef.name": Recorded(
            kinds.KORC_APPLICATION_CREDENTIAL, "credential-v[0-9]+", "resource.userRef", REFERENCED_ORDER
        )
    }

    user_ref: NameRef
    project_ref: NameRef
    roles: tuple[str, ...] = ()
    access_rules: tuple[AccessRule, ...] = ()
    credential_generation: Generation = 1
    rotation: Schedule = Schedule()
    secret: LoginSecretSpec | None = None
