"""The fields that are read from a target cluster, apart from an order's spec."""

from collections.abc import Mapping
from datetime import datetime
from typing import Any

from activities.api.kubernetes import kinds
from activities.api.kubernetes.kinds import Kind
from activities.api.validation.rules import (
    DNS_LABEL,
    LABEL_VALUE,
    METADATA_KEY,
    OBJECT_NAME,
    UNLIMITED,
    Boolean,
    Entries,
    Fields,
    Findings,
    Integer,
    Items,
    Refined,
    Rule,
    Text,
)

# -- status ------------------------------------------------------------------------------------------------------------
# The shapes of the fields in an order's status. A field of another shape, or an unknown one, counts as unset.
#
# A well-formed status still proves nothing, because a tenant can write it on a target cluster.


def _check_time(text: str, _findings: Findings) -> str:
    try:
        time = datetime.fromisoformat(text)
    except ValueError:
        return "must be a time"
    # Leave room for adding any interval and for converting the time zone.
    return "" if 1000 < time.year < 9000 else "must be a plausible time"


_TEXT = Text(1024, may_be_empty=True)
_TEXTS = Items(_TEXT, most=256)
_COUNT = Integer(least=0)
_RFC_3339 = r"[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]+)?(Z|[-+][0-9]{2}:[0-5][0-9])"
TIME = Refined(Text(64, _RFC_3339, "be a time"), (_check_time,))

_CONDITION = Fields(
    {
        "type": Text(316),
        "status": _TEXT,
        "reason": _TEXT,
        "message": Text(32768, may_be_empty=True),
        "observedGeneration": Integer(),
        "lastTransitionTime": TIME,
    },
    required={"type": "", "status": ""},
)
CONDITIONS = Items(_CONDITION, most=UNLIMITED, key=lambda condition: condition["type"])

_TEXT_FIELDS = (
    "credentialID", "databaseName", "domainName", "groupID", "host", "lastHandledResyncAt", "managementURL",
    "previousCredentialID", "projectID", "projectName", "roleID", "roleName", "secretName", "serviceID", "serviceName",
    "userID", "username", "vhost",
)  # fmt: skip
_COUNT_FIELDS = (
    "credentialGeneration", "passwordGeneration", "port", "previousCredentialGeneration", "previousPasswordGeneration",
    "revokedGeneration",
)  # fmt: skip
_TIME_FIELDS = (
    "credentialExpiresAt", "credentialsRefreshedAt", "credentialsRevokedUpTo", "deliveredCredentialExpiresAt",
    "lastPasswordRotation", "lastRotation", "nextPasswordRotation", "nextRotation", "passwordExpiresAt",
    "olderCredentialDeleteAt", "previousCredentialDeleteAt", "previousPasswordDeleteAt",
)  # fmt: skip

_WORKLOADS = Fields(
    {
        **dict.fromkeys(("credential", "previousCredential"), _TEXT),
        **dict.fromkeys(("deliveredAt", "staleBefore", "evictAt", "lastProgressAt"), TIME),
        "stalePods": _COUNT,
        "notEvictedPod": OBJECT_NAME,
        "waitingSince": Entries(OBJECT_NAME, TIME, most=25),
        "replicaSets": Items(OBJECT_NAME, most=25),
    }
)

STATUS = Fields(
    {
        "conditions": CONDITIONS,
        "workloads": _WORKLOADS,
        "observedGeneration": Integer(),
        "connectedUsers": _TEXTS,
        "secretKeys": _TEXTS,
        "endpoints": Items(Fields({"interface": _TEXT, "id": _TEXT}, required={"interface": ""}), most=3),
        "quotas": Entries(Text(255), Entries(Text(255), Integer(), most=512), most=8),
        **dict.fromkeys(_TEXT_FIELDS, _TEXT),
        **dict.fromkeys(_COUNT_FIELDS, _COUNT),
        **dict.fromkeys(_TIME_FIELDS, TIME),
    }
)
"""The fields of all kinds that can live on a target cluster."""


def well_formed_status(status: Any) -> dict[str, Any]:
    """Returns the fields that have the right shape."""
    return STATUS.read(status, "status", Findings()) or {}


# -- other objects -----------------------------------------------------------------------------------------------------
# The fields that are read from a target cluster, apart from the spec and the status of an order.
#
# Any other field is dropped, and so is a value of the wrong shape. To use another field, add its rule here.

_MOST_ANNOTATION_BYTES = 256 * 1024
_OPAQUE = Text(1024)
_VERSION = Text(19, "[0-9]+")

ORDER_METADATA = Fields(
    {
        "name": OBJECT_NAME,
        "namespace": DNS_LABEL,
        "uid": _OPAQUE,
        "resourceVersion": _VERSION,
        "generation": Integer(least=0),
        "creationTimestamp": TIME,
        "deletionTimestamp": TIME,
        "finalizers": Items(_OPAQUE, most=UNLIMITED),
        "labels": Entries(METADATA_KEY, LABEL_VALUE, most=UNLIMITED),
        # Unlike that of a label, the prefix of an annotation's key can have capital letters.
        "annotations": Entries(
            Text(317, "([-A-Za-z0-9.]+/)?[-A-Za-z0-9_.]+"), Text(_MOST_ANNOTATION_BYTES, may_be_empty=True), UNLIMITED
        ),
    }
)


class _NestedKeys:
    """A map whose values are such maps too, as in the `fieldsV1` of `managedFields`."""

    def read(self, value: Any, path: str, findings: Findings) -> Any:
        return Entries(_OPAQUE, self, UNLIMITED).read(value, path, findings)


_OWNER_NAME = dict.fromkeys(("apiVersion", "kind", "name", "uid"), _OPAQUE)
_OWNER = Fields(
    {**_OWNER_NAME, "controller": Boolean(), "blockOwnerDeletion": Boolean()}, required=dict.fromkeys(_OWNER_NAME, "")
)
_MANAGER = Fields(
    {"manager": _OPAQUE, "operation": _OPAQUE, "subresource": _OPAQUE, "time": TIME, "fieldsV1": _NestedKeys()}
)

OBJECT = Fields(
    {
        "metadata": ORDER_METADATA.with_fields(
            ownerReferences=Items(_OWNER, most=UNLIMITED), managedFields=Items(_MANAGER, most=UNLIMITED)
        ),
        "status": Fields({"conditions": CONDITIONS, "observedGeneration": Integer(), "phase": _OPAQUE}),
    }
)
"""The fields that are read from an object of any kind."""


def _check_padding(text: str, _findings: Findings) -> str:
    return "must be padded" if len(text) % 4 else ""


_BASE64 = Refined(Text(UNLIMITED, "[A-Za-z0-9+/]*={0,2}", may_be_empty=True), (_check_padding,))
_SWITCH = Fields({"enabled": Boolean()})

_ANY_TEXT = Text(UNLIMITED, may_be_empty=True)


def _named(**fields: Rule) -> Items:
    return Items(Fields({"name": _OPAQUE, **fields}, required={"name": ""}), most=UNLIMITED)


_KEY_TO_PATH = Fields({"key": _OPAQUE, "path": _ANY_TEXT}, required={"key": "", "path": ""})
_SECRET_SOURCE = Fields(
    {"name": _OPAQUE, "secretName": _OPAQUE, "key": _OPAQUE, "items": Items(_KEY_TO_PATH, most=UNLIMITED)}
)
_CONTAINERS = _named(
    env=_named(value=_ANY_TEXT, valueFrom=Fields({"secretKeyRef": _SECRET_SOURCE})),
    envFrom=Items(Fields({"secretRef": _SECRET_SOURCE}), most=UNLIMITED),
    volumeMounts=_named(subPath=_ANY_TEXT, subPathExpr=_ANY_TEXT, readOnly=Boolean()),
)
_PROJECTED = Fields({"sources": Items(Fields({"secret": _SECRET_SOURCE}), most=UNLIMITED)})
_CONTAINER_STATUSES = _named(state=Fields(dict.fromkeys(("running", "terminated"), Fields({"startedAt": TIME}))))
_OTHER_VOLUMES = dict.fromkeys(("configMap", "downwardAPI", "image"), Fields({}))
_POD = OBJECT.with_fields(
    spec=Fields(
        {
            **dict.fromkeys(("containers", "initContainers"), _CONTAINERS),
            "volumes": _named(secret=_SECRET_SOURCE, projected=_PROJECTED, **_OTHER_VOLUMES),
        }
    ),
    status=Fields(
        {
            **dict.fromkeys(("containerStatuses", "initContainerStatuses"), _CONTAINER_STATUSES),
            "conditions": CONDITIONS,
            "phase": _OPAQUE,
        }
    ),
)
_POD_CONTROLLER = OBJECT.with_fields(
    spec=Fields(
        {
            "replicas": _COUNT,
            "minReadySeconds": Integer(0, 2**31),
            "podManagementPolicy": _OPAQUE,
            "ordinals": Fields({"start": _COUNT}),
            "updateStrategy": Fields({"rollingUpdate": Fields({"partition": _COUNT})}),
        }
    ),
    status=Fields(
        {
            **dict.fromkeys(("desiredNumberScheduled", "currentNumberScheduled", "updatedNumberScheduled"), _COUNT),
            **dict.fromkeys(("currentRevision", "updateRevision"), _OPAQUE),
            "observedGeneration": Integer(),
        }
    ),
)

OBJECTS: Mapping[Kind, Fields] = {
    kinds.POD: _POD,
    **dict.fromkeys(kinds.POD_CONTROLLERS, _POD_CONTROLLER),
    kinds.SECRET: OBJECT.with_fields(type=_OPAQUE, immutable=Boolean(), data=Entries(Text(253), _BASE64, UNLIMITED)),
    kinds.DATABASE: OBJECT.with_fields(
        spec=Fields(
            {
                "mariaDbRef": Fields({"name": OBJECT_NAME, "namespace": DNS_LABEL, "waitForIt": Boolean()}),
                **dict.fromkeys(("name", "cleanupPolicy", "characterSet", "collate", "retryInterval"), _OPAQUE),
            }
        )
    ),
    kinds.MARIADB: OBJECT.with_fields(
        spec=Fields({"replication": _SWITCH, "galera": _SWITCH, "replicas": Integer(0, 255), "port": Integer(0, 65535)})
    ),
}

LIST_METADATA = Fields({"resourceVersion": _VERSION, "continue": Text(4096)})
"""The metadata of a list, or of a bookmark in a watch."""

_NO_USER = {"username": ""}
REVIEW = Fields(
    {
        "status": Fields(
            {"allowed": Boolean(), "userInfo": Fields({"username": _OPAQUE}, required=_NO_USER)},
            required={"userInfo": _NO_USER},
        )
    },
    required={"status": {"userInfo": _NO_USER}},
)
"""The response to a SelfSubjectReview or a SelfSubjectAccessReview."""

_NO_SCHEMAS: dict[str, Any] = {"schemas": {}}
_SPEC_SCHEMA = Fields({"properties": Entries(_OPAQUE, Fields({}), UNLIMITED)})
_SCHEMAS = Entries(_OPAQUE, Fields({"properties": Fields({"spec": _SPEC_SCHEMA})}), UNLIMITED)
DISCOVERY = Fields(
    {
        "gitVersion": Text(128),
        "resources": Items(Fields({"name": _OPAQUE}, required={"name": ""}), most=UNLIMITED),
        "components": Fields({"schemas": _SCHEMAS}, required=_NO_SCHEMAS),
    },
    required={"resources": (), "components": _NO_SCHEMAS},
)
"""What a server reports about itself: its version, the resources of an API group, or their OpenAPI schemas."""
