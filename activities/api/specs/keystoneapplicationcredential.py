"""KeystoneApplicationCredential: a login of an ordered user on an ordered project (deploy/crds/)."""

from collections.abc import Mapping
from typing import ClassVar

from activities.api.kubernetes import kinds
from activities.api.kubernetes.meta import Model, NameRef
from activities.api.kubernetes.secret import LoginSecretSpec
from activities.api.orders.rotation import Generation, Schedule
from activities.api.validation import rules
from activities.api.validation.order import REFERENCED_ORDER, OrderSpec, Recorded
from activities.api.validation.rules import Fields, Items, Text, one_of, set_of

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
            "controlPlaneRef": rules.PLANE_REF,
            "userRef": rules.ORDER_REF,
            "projectRef": rules.ORDER_REF,
            "roles": set_of(Text(64), least=1, most=16),
            "accessRules": Items(
                _ACCESS_RULE,
                least=1,
                most=64,
                key=lambda rule: (rule["service"].lower(), rule["method"], rule["path"].lower()),
            ),
            "credentialGeneration": rules.GENERATION,
            "rotation": rules.ROTATION_WITH_GRACE,
            "secret": rules.LOGIN_SECRET,
        },
        required={"controlPlaneRef": rules.NO_PLANE, "userRef": rules.NO_ORDER, "projectRef": rules.NO_ORDER},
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
