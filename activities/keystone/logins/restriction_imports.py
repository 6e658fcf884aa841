"""Decides on the imports of a restricted credential, and reports why Keystone does not make it.

Only Keystone can decide whether a user has a role, because roles imply others. So the order asks for the credential,
and reports the refusal. For the same reason it asks for a new one when any ordered role is removed.
"""

from dataclasses import replace

from activities.api.children.removal import RemovalDecision, decide_removal
from activities.api.children.state import ChildState, Phase, worst_unready_state, writes_of
from activities.api.kubernetes.kinds import KORC_ROLE
from activities.api.steps.decision import Body, Write, WriteOperation, annotate, patch, reference_to, write
from activities.keystone import korc
from activities.keystone.children.lifecycle import decide_child
from activities.keystone.declared import ROLES as ROLE_IMPORTS
from activities.keystone.declared import SERVICES
from activities.keystone.logins.generations import ROLES, SUFFICIENT_ROLES, Generations
from activities.keystone.logins.restriction import IMPORT, ORDER_GENERATION, RESTRICTION, lacks_role, referenced_imports
from activities.keystone.lookups.collisions import delete_stale_probe

CHILDREN = (ROLE_IMPORTS, SERVICES)

DROPPED = (
    "spec.roles and spec.accessRules disappeared although the order was not edited, which happens with the CRD of"
    " release 0.2.0. The operator will not create an unrestricted credential. Apply the order with these fields again,"
    " or increase spec.credentialGeneration to get a credential without them."
)


def was_restriction_pruned(generations: Generations) -> bool:
    """True if the order has lost its restriction although its spec was never edited, because a CRD has pruned it."""
    restriction = generations.terms.restriction
    if restriction is None or restriction.text:
        return False
    current = (child for generation, child in generations.credentials.items() if generation >= generations.live)
    return str(restriction.order_generation) in (child.metadata.annotations.get(ORDER_GENERATION) for child in current)


def await_imports(generations: Generations, generation: int) -> ChildState | None:
    """Creates the imports of the new `generation`. Returns None once all have resolved."""
    states = [_decide_import(generations, body) for body in generations.imports(generation).all]
    worst = worst_unready_state(states)
    if worst is None:
        return None
    state = replace(
        worst,
        message=f"Credential generation {generation} cannot be created yet. {worst.message}",
        writes=writes_of(states),
    )
    if state.phase is not Phase.FAILED:
        return state
    if generations.live and not generations.defect:
        # Report a wait instead of a failure, because the live credential still works and an outage can also make the
        # search fail.
        return replace(state, phase=Phase.WAITING)
    return _with_live_credential_note(generations, state)


def _decide_import(generations: Generations, body: Body) -> ChildState:
    observed = generations.observed
    state = decide_child(body, generations.terms.children.marks, observed)
    child = state.child
    if child is None or child.deleting or state.ready or state.phase is Phase.REFUSED:
        return state
    if korc.is_deleted_in_keystone(child):
        # The role or service was deleted. Recreate the import, because a replacement may exist.
        return replace(state, phase=Phase.WAITING, writes=(write(WriteOperation.DELETE, body),))

    filter_ = korc.import_filter(child)
    if child.kind == KORC_ROLE:
        sought, field = f"role {filter_.get('name')!r}", "spec.roles"
    else:
        sought, field = f"service of type {filter_.get('type')!r}", "spec.accessRules"
    if korc.import_found_nothing(child):
        message = f"K-ORC found no {sought} in Keystone. Correct {field}, or ask the platform team to add it."
        if child.kind != KORC_ROLE:
            message += " Use a service type such as compute or identity, not a service name such as nova."
    elif korc.AMBIGUOUS in korc.latest_message(child):
        message = (
            f"Keystone has more than one {sought}. Remove it from {field}, or ask the platform team to keep only one."
        )
    elif child.status.id and not child.status.conditions and korc.age(child, observed.now) > korc.RESPONSE_TIME:
        message = (
            f"K-ORC has found the {sought} ({child.status.id}) for {field}, but cannot report it. The usual cause is a"
            " description that is too long for K-ORC. Ask the platform team to shorten it to 255 characters."
        )
        # Recreate a stale import to retry it, because K-ORC's own backoff grows to about 15 minutes.
        return ChildState(phase=Phase.FAILED, message=message, writes=delete_stale_probe(body, child, observed))
    else:
        return state
    return ChildState(phase=Phase.FAILED, message=message, writes=state.writes)


def check_missing_role(generations: Generations, generation: int) -> ChildState | None:
    """Returns the failed state if the user lacks a role of `generation`. K-ORC keeps trying by itself."""
    restriction = generations.terms.restriction
    if restriction is None or not lacks_role(generations.credentials[generation]):
        return None
    message = (
        f"Keystone rejected credential generation {generation}, because {generations.terms.holder} lacks a role in"
        f" spec.roles ({', '.join(restriction.roles)}). Order that role with a KeystoneRoleAssignment, or correct"
        " spec.roles."
    )
    return _with_live_credential_note(generations, ChildState(phase=Phase.FAILED, message=message))


def check_paths(generations: Generations) -> ChildState | None:
    """Returns the failed state if Keystone has given the live credential a path in another case than the ordered one.

    Keystone reuses a user's earlier rule regardless of case, but the services compare paths exactly.
    """
    restriction = generations.terms.restriction
    if restriction is None:
        return None
    ordered = {(rule.service.lower(), rule.method, rule.path.lower()): rule.path for rule in restriction.rules}
    differences = []
    rule_ids = []
    for rule in generations.credentials[generations.live].status.resource.get("accessRules", ()):
        path = ordered.get((rule["service"].lower(), rule["method"], rule["path"].lower()))
        if path is not None and path != rule["path"]:
            differences.append(f"{rule['path']!r} instead of {path!r}")
            rule_ids.append(rule["id"])
    if not differences:
        return None
    message = (
        f"The current credential (generation {generations.live}) does not match spec.accessRules: it allows"
        f" {', '.join(differences)}, because Keystone reuses a user's earlier rules regardless of case. Delete this"
        f" order and any other with such a rule, run `openstack access rule delete {' '.join(rule_ids)}` with the"
        " user's password, and create the order again."
    )
    return ChildState(phase=Phase.FAILED, message=message)


def record_successful_trial(generations: Generations) -> ChildState:
    """Records on the live credential that the user's remaining roles suffice. The next decision deletes the trial."""
    live = reference_to(generations.credentials[generations.live])
    return ChildState(phase=Phase.WAITING, writes=(annotate(live, SUFFICIENT_ROLES, generations.terms.role_list),))


def _with_live_credential_note(generations: Generations, state: ChildState) -> ChildState:
    """Adds to the message what is wrong with the credential that clients have meanwhile."""
    if not generations.live:
        return state
    defect = generations.defect or "is still in the Secret, but its tokens lack that role too"
    return replace(state, message=f"{state.message} The current credential (generation {generations.live}) {defect}.")


def update_annotations(generations: Generations) -> tuple[Write, ...]:
    """Keeps the annotations of the restricted credentials up to date.

    The live one records each role that is bound later, so that its removal is noticed too. A refused one records the
    roles of now, and that write makes K-ORC try again at once.
    """
    terms = generations.terms
    if terms.restriction is None or not terms.restriction.text:
        return ()
    writes = []
    for generation, child in generations.credentials.items():
        annotations = child.metadata.annotations
        if child.deleting or RESTRICTION not in annotations or generation < generations.live:
            continue
        wanted = {ORDER_GENERATION: str(terms.restriction.order_generation)}
        if generation == generations.live and terms.names_roles:
            wanted[ROLES] = ",".join(sorted(terms.roles | generations.live_roles))
        elif lacks_role(child):
            wanted[ROLES] = terms.role_list
        if not wanted.items() <= annotations.items():
            writes.append(patch(reference_to(child), {"metadata": {"annotations": wanted}}))
    return tuple(writes)


def remove_unused_imports(generations: Generations, desired_generation: int) -> RemovalDecision:
    """Removes the imports that no credential refers to, and that the next generation does not need."""
    children = generations.terms.children
    used = {name for child in generations.credentials.values() for _, name in referenced_imports(child)}
    if desired_generation != generations.live:
        used |= {body["metadata"]["name"] for body in generations.imports(desired_generation).all}

    def keeps(name: str) -> bool:
        return name in used or not name.startswith(children.name(IMPORT))

    return decide_removal(CHILDREN, children.marks, children.plane, generations.observed, keeps)
