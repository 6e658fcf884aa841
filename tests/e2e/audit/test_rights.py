"""Proves that rights are minimal, from the audit logs of the API servers and OpenBao over a whole test run.

Every granted right is used, every used right is granted, and every refusal was provoked by a test. No single phase
uses all rights, so `make test-rest` runs this last, on the logs that its phases have left.
"""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime

import pytest

from deploy.local.part import Stack
from deploy.local.parts import openbao, operator
from deploy.local.parts.crds import load
from tests.support.audit import Request, requests
from tests.support.deploy.helm import DEPLOY
from tests.support.registry import REGISTRY
from tests.support.stack.stage import was_provoked

pytestmark = pytest.mark.timeout(1800)

CLUSTERS = ("management", "target")
# Asked for on clusters that run OwnerReferencesPermissionEnforcement; the local stack's do not.
UNUSED = {(f"{kind.resource.plural}/finalizers.c5c3.io", "update") for kind in REGISTRY}
# The stack's K-ORC is older than the kind Region.
UNUSED |= {("regions/status.openstack.k-orc.cloud", "patch")}
UNUSED |= {("regions.openstack.k-orc.cloud", verb) for verb in ("get", "list", "watch", "create", "patch", "delete")}
EVERYBODY = ("selfsubjectreviews", "selfsubjectaccessreviews", "selfsubjectrulesreviews")
"""Resources that every ServiceAccount may use."""
REFUSED = (401, 403)
"""Any other status, including 404, shows that the right was used."""
HINT = "granted and never used: remove the right, or name a test that uses it in tests/phases.py"


@dataclass(frozen=True, order=True)
class Right:
    """One verb on one kind, as RBAC names it, in one namespace or, when that is empty, in all."""

    kind: str
    verb: str
    namespace: str


def needed(request: Request) -> set[Right]:
    """The rights needed, each in its namespace. An apply that created its object also needed `create`."""
    made = (request.verb, request.code) == ("patch", 201)
    return {Right(request.kind, verb, request.namespace) for verb in {request.verb, *(("create",) if made else ())}}


def everywhere(right: Right) -> Right:
    return Right(right.kind, right.verb, "")


def granted(cluster: str) -> set[Right]:
    """The rights that the chart grants there, read from its source file."""
    objects = load(*operator.rights(cluster))
    roles = {(one["kind"], one["metadata"]["name"]): one["rules"] for one in objects if "rules" in one}
    return {
        Right(f"{resource}.{group}" if group else resource, verb, binding["metadata"].get("namespace", ""))
        for binding in objects
        if "roleRef" in binding
        for rule in roles[binding["roleRef"]["kind"], binding["roleRef"]["name"]]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }


@pytest.fixture(scope="module")
def asked(stacks: list[Stack]) -> dict[str, list[Request]]:
    """All requests of the programs by cluster, except refusals that a test may have provoked."""
    return {
        cluster: [
            request
            for here in stacks
            for request in requests(here, cluster)
            if request.code not in REFUSED or not was_provoked(here, request.at)
        ]
        for cluster in CLUSTERS
    }


@pytest.mark.parametrize("cluster", CLUSTERS)
def test_no_rbac_right_is_granted_both_in_a_namespace_and_cluster_wide(cluster: str) -> None:
    rights = granted(cluster)
    assert [right for right in rights if right.namespace and everywhere(right) in rights] == []


@pytest.mark.row("O02")
@pytest.mark.parametrize("cluster", CLUSTERS)
def test_every_granted_rbac_right_was_used_during_the_e2e_run(asked: dict[str, list[Request]], cluster: str) -> None:
    used = {right for request in asked[cluster] if request.code not in REFUSED for right in needed(request)}
    used |= {everywhere(right) for right in used}
    unused = sorted(right for right in granted(cluster) - used if (right.kind, right.verb) not in UNUSED)
    assert unused == [], HINT


@pytest.mark.row("O02")
@pytest.mark.parametrize("cluster", CLUSTERS)
def test_programs_use_no_right_that_the_chart_does_not_grant(asked: dict[str, list[Request]], cluster: str) -> None:
    """A right that some other binding of the stack gave would be missing in production."""
    done = [each for each in asked[cluster] if each.code not in REFUSED]
    assert done, "the programs asked nothing: do they run under another name?"
    rights = granted(cluster)
    foreign = {
        right
        for request in done
        if not request.resource.startswith("/") and request.resource not in EVERYBODY
        for right in needed(request)
        if not {right, everywhere(right)} & rights
    }
    assert foreign == set()


@pytest.mark.row("O02")
@pytest.mark.parametrize("cluster", CLUSTERS)
def test_no_request_of_the_programs_was_refused(asked: dict[str, list[Request]], cluster: str) -> None:
    """RBAC refuses only what a test provoked. The topology operator's webhook refuses a Secret it has not seen yet."""
    assert [request for request in asked[cluster] if request.code in REFUSED and not request.authorized] == []


# -- OpenBao ---------------------------------------------------------------------------------------------------------

OURS = {"c5c3-operator": "", "order-db-dynamic": "", "eso-tenant": "/service-accounts/"}
"""Policies that orders need, and which of their paths; the others are CobaltCore's, for its own services."""
NEVER_LOGGED = {
    # Asked for beside update, on the paths that OpenBao protects itself.
    ("c5c3-operator", "sudo"),
    # A new secret in kv-v2 is an update to OpenBao 2.7; CobaltCore's policy is for other versions as well.
    ("eso-tenant", "create data"),
}


@dataclass(frozen=True)
class Asked:
    """One request that OpenBao answered, and the policies that let it through."""

    at: float
    operation: str
    path: str
    granting: frozenset[str]
    refused: bool


def answered(here: Stack) -> Iterator[Asked]:
    with openbao.audit_log(here).open("rb") as log:
        for line in log:
            if b'"type":"response"' not in line or not line.endswith(b"\n"):
                continue
            entry = json.loads(line)
            request, auth = entry["request"], entry.get("auth") or {}
            granting = {
                one.get("name", "") for one in (auth.get("policy_results") or {}).get("granting_policies") or ()
            }
            error = entry.get("error") or ""
            at = datetime.fromisoformat(entry["time"]).timestamp()
            yield Asked(at, request["operation"], request["path"], frozenset(granting), "permission denied" in error)


def policy(name: str) -> dict[str, set[str]]:
    """Its capabilities, by path as it is written."""
    text = (DEPLOY / "openbao" / "policies" / f"{name}.hcl").read_text()
    blocks = re.findall(r'path "([^"]+)" \{\s*capabilities = \[([^\]]*)\]', text)
    assert len(blocks) == len(re.findall("^path ", text, re.MULTILINE))
    return {path: set(re.findall(r'"(\w+)"', capabilities)) for path, capabilities in blocks}


def matches(path: str, asked: str) -> bool:
    """OpenBao's own rule: `+` is one segment, `*` at the end is anything, an identity is filled in."""
    pattern = re.escape(re.sub(r"\{\{[^}]*\}\}", "+", path)).replace(r"\+", "[^/]+")
    return re.fullmatch(pattern.removesuffix(r"\*") + (".*" if path.endswith("*") else ""), asked) is not None


@pytest.fixture(scope="module")
def answers(stacks: list[Stack]) -> list[Asked]:
    """OpenBao's responses, except refusals that a test may have provoked."""
    return [one for here in stacks for one in answered(here) if not one.refused or not was_provoked(here, one.at)]


@pytest.mark.row("O02")
@pytest.mark.parametrize("name", OURS)
def test_every_capability_in_our_openbao_policies_was_used_during_the_e2e_run(answers: list[Asked], name: str) -> None:
    done = {(one.operation, one.path) for one in answers if name in one.granting}
    unused = [
        f"{capability} {path}"
        for path, capabilities in policy(name).items()
        if OURS[name] in path
        for capability in sorted(capabilities)
        if not {(name, capability), (name, f"{capability} {path.split('/')[1]}")} & NEVER_LOGGED
        and not any(operation == capability and matches(path, asked) for operation, asked in done)
    ]
    assert unused == [], HINT


@pytest.mark.row("O02")
def test_openbao_refused_no_request_on_a_path_of_the_operators_policy(answers: list[Asked]) -> None:
    """Tests deliberately request other paths as the operator. External Secrets has its own credentials policy."""
    paths = policy("c5c3-operator")
    ours = [one for one in answers if not re.fullmatch(r"database/mariadb/creds/order\..*-database", one.path)]
    assert [one for one in ours if one.refused and any(matches(path, one.path) for path in paths)] == []
