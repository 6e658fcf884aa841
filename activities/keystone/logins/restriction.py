"""The roles and access rules to which an application credential is restricted, and the imports that they need.

K-ORC takes both as references to its Role and Service objects, and holds those by a finalizer. So the order has imports
of its own, and no other order's deletion waits for it. K-ORC never repeats an import that has resolved, so each
generation looks its roles up anew. It takes over the Service imports of the live generation, because a rule uses only
the type. A second service of that type therefore does not stop a rotation.
"""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.kubernetes.kinds import KORC_ROLE, KORC_SERVICE, Kind
from activities.api.specs.keystoneapplicationcredential import AccessRule
from activities.api.steps.decision import Body, Observed, fingerprint
from activities.keystone import korc
from activities.keystone.children.lifecycle import import_manifest

RESTRICTION = "c5c3.io/credential-restriction"
"""Annotation of a restricted credential: `Restriction.text` at its creation."""

ORDER_GENERATION = "c5c3.io/restricted-at-generation"
"""Annotation of a restricted credential: the latest `metadata.generation` at which the order had a restriction."""

IMPORT = "allowed-"
"""The beginning of the suffix of every import."""


@dataclass(frozen=True)
class RestrictionImports:
    """The manifests of one generation's imports, by role name and by service type."""

    roles: dict[str, Body]
    services: dict[str, Body]

    @property
    def all(self) -> list[Body]:
        return [*self.roles.values(), *self.services.values()]


@dataclass(frozen=True)
class Restriction:
    """The order's `roles` and `accessRules`. Both may be empty."""

    roles: Sequence[str]
    rules: Sequence[AccessRule]
    order_generation: int

    @property
    def text(self) -> str:
        """Returns both fields as JSON that does not depend on the order of their items. Empty without a restriction."""
        if not self.roles and not self.rules:
            return ""
        rules = sorted(f"{rule.service} {rule.method} {rule.path}" for rule in self.rules)
        return json.dumps({"roles": sorted(self.roles), "accessRules": rules})

    @property
    def annotations(self) -> dict[str, str]:
        return {RESTRICTION: self.text, ORDER_GENERATION: str(self.order_generation)} if self.text else {}

    @property
    def summary(self) -> str:
        """Returns a sentence for the True condition. Empty without a restriction."""
        parts = [f"spec.roles ({', '.join(self.roles)})"] if self.roles else []
        if self.rules:
            parts.append("spec.accessRules")
        return f"It is restricted to {' and '.join(parts)}." if parts else ""

    def imports(
        self, children: ChildManifests, generation: int, live: Child | None, observed: Observed
    ) -> RestrictionImports:
        """Builds the imports of `generation`. `live` is the child of the live generation."""
        roles = {role: _import_manifest(children, KORC_ROLE, generation, "name", role) for role in self.roles}
        services = {
            rule.service: _import_manifest(children, KORC_SERVICE, generation, "type", rule.service)
            for rule in self.rules
        }
        for kind, name in referenced_imports(live) if live else ():
            suffix = name.removeprefix(children.marks.prefix)
            child = children.find_owned(kind, suffix, observed)
            if child is None or child.deleting or not korc.is_up_to_date(child):
                continue
            filter_ = korc.import_filter(child)
            if filter_.get("type") in services:
                services[filter_["type"]] = import_manifest(children, kind, suffix, filter_)
        return RestrictionImports(roles, services)

    def resource(self, imports: RestrictionImports, observed: Observed) -> dict[str, Any]:
        """Returns the fields for the `spec.resource` of a credential whose imports have resolved."""
        resource: dict[str, Any] = {}
        # Deduplicate the roles by ID. Several spellings can match one role, and Keystone returns 409 if a credential
        # lists a role twice.
        by_id = {role.status.id: role.metadata.name for role in map(observed.get, imports.roles.values()) if role}
        if self.roles:
            resource["roleRefs"] = sorted(by_id.values())
        if self.rules:
            names = {type_: body["metadata"]["name"] for type_, body in imports.services.items()}
            resource["accessRules"] = [
                {"serviceRef": names[rule.service], "method": rule.method, "path": rule.path} for rule in self.rules
            ]
        return resource


def referenced_imports(credential: Child) -> set[tuple[Kind, str]]:
    """Returns the kind and name of each import that the credential refers to."""
    declared = korc.declared_resource(credential)
    roles = {(KORC_ROLE, name) for name in declared.get("roleRefs", ())}
    return roles | {(KORC_SERVICE, rule.get("serviceRef", "")) for rule in declared.get("accessRules", ())}


def lacks_role(credential: Child) -> bool:
    """True if Keystone has refused to make the credential, because its user lacks one of the roles that it names."""
    if credential.status.id or "roleRefs" not in korc.declared_resource(credential):
        return False
    message = korc.latest_message(credential)
    return "unassigned role" in message or "Could not find role" in message


def _import_manifest(children: ChildManifests, kind: Kind, generation: int, field: str, value: str) -> Body:
    suffix = f"{IMPORT}{kind.kind.lower()}-v{generation}-{fingerprint(value.encode())[:12]}"
    return import_manifest(children, kind, suffix, {field: value})
