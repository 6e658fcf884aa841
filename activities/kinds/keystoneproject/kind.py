"""KeystoneProject: a new or an existing project."""

from dataclasses import replace

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT, KORC_PROJECT
from activities.api.orders.declaration import ConditionType, Identity, OnRequest, OrderKind, Removal
from activities.api.orders.gates import AwaitedDependency
from activities.api.specs.keystoneproject import KeystoneProjectSpec, KeystoneProjectStatus
from activities.keystone.declared import DISABLE_PROJECT, FOR_RESOURCES, keystone_inspection
from activities.keystone.projects import requests_quotas
from activities.kinds.keystoneproject import manifests, quotas, reasons, removal

PROJECT_READY = ConditionType(
    reasons.PROJECT_READY, metric="KeystoneProjectProvision", error=reasons.ERROR, collision=reasons.COLLISION
)
QUOTAS_READY = ConditionType(
    reasons.QUOTAS_READY,
    metric="KeystoneProjectQuotas",
    error=reasons.QUOTAS_ERROR,
    is_read_at_resync=True,
    on_request=OnRequest(requests_quotas, quotas.WAITING, quotas.FIELD),
)

KIND = OrderKind(
    resource=KEYSTONE_PROJECT,
    spec=KeystoneProjectSpec,
    reasons=reasons,
    plane=replace(FOR_RESOURCES, manages_projects=True, awaits={AwaitedDependency.NAME: (reasons.COLLISION,)}),
    conditions=(PROJECT_READY, QUOTAS_READY),
    children=removal.CHILDREN,
    identity=Identity(
        marks=manifests.marks,
        ids=lambda status: {KORC_PROJECT: KeystoneProjectStatus.read(status).project_id},
        claim=manifests.reported_claim,
        names=lambda ref, spec: {KORC_PROJECT: spec.effective_name(ref.name)},
        fixed_children=((KORC_PROJECT, "project"),),
    ),
    inspection=keystone_inspection(PROJECT_READY),
    removal=Removal(
        "remove_project",
        deletes=(
            "the project, unless the order has deletionPolicy: Retain or existing: true, or its namespace assignment"
            " has retainProjects"
        ),
    ),
    cutoffs=(DISABLE_PROJECT,),
)
