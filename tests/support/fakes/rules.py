"""The behaviour of other systems that orders depend on, by the source file of each rule.

Most rules are built into the fakes, and tests/e2e/outages/test_fake_korc.py compares them with the real K-ORC.
Rules that differ between K-ORC versions have a name that the fake checks.
"""

V2_6, V3 = "2.6.0", "3.0.0-pre2"
VERSIONS = (V2_6, V3)
"""The K-ORC of the local stack, and the one that the manual installs."""

BROKEN_ENDS = "a broken connection during a write ends the retries"
MADE_ANEW = "a managed resource that vanished loses its id, and is then made anew or adopted"
EMPTY_LIST = "a list that fails reads as an empty one"
UNREAD_IS_MISSING = "a credential that cannot be read counts as not found"
READ_AFTER_LIST = "a resource that a list has found is read by its id before it is used"
FINALIZER_RETURNS = "an object that has lost its finalizer is reconciled even if it is up to date"
TERMINAL_IS_UNAVAILABLE = "after a terminal error, a resource that was not read is unavailable instead of unknown"

FOLLOWED_BY = {
    **dict.fromkeys((BROKEN_ENDS, EMPTY_LIST, UNREAD_IS_MISSING), (V2_6,)),
    **dict.fromkeys((MADE_ANEW, READ_AFTER_LIST, FINALIZER_RETURNS, TERMINAL_IS_UNAVAILABLE), (V3,)),
}
"""The versions of K-ORC that follow a rule, where not all do."""

RULES = {
    "K-ORC internal/controllers/generic/reconciler/controller.go": (
        "nothing is looked at whose Progressing is False for its generation",
        FINALIZER_RETURNS,
        "the id is written by one request, and the conditions and the resource by a second",
        "after a write to Keystone it reports the resource as it was before, and then reads it again",
        "the pause after a failure doubles from 5 ms to 1,000 s, and an event ends it",
    ),
    "K-ORC internal/controllers/generic/reconciler/resource_actions.go": (
        "whatever the listing finds is adopted before anything is created",
        "whatever the listing finds is deleted with an object that has no id",
        "an import keeps its id when its filter changes",
        "an import by an id that does not exist ends the retries",
        "an import by filter that finds nothing is repeated after 15 s",
        "any 404 counts as the absence of the resource, whoever has sent it",
        MADE_ANEW,
        READ_AFTER_LIST,
    ),
    "K-ORC internal/controllers/project/actuator.go": (
        "a project is listed by name, domain and tags",
        "what differs from the spec is written, whoever made it",
    ),
    "K-ORC internal/controllers/user/actuator.go": (
        "a user is listed by name and domain",
        "a resource without a name has the object's",
        "an unset `enabled` is written as true",
        "a password is sent when its reference changes, and not to a user that was adopted",
        "the applied password is recorded by a request of its own, before the conditions",
        "the other fields are written even if the password cannot be",
    ),
    "K-ORC internal/controllers/group/actuator.go": ("a group is listed by name and domain, once that is Available",),
    "K-ORC internal/controllers/service/actuator.go": ("a service is listed by name and type",),
    "K-ORC internal/controllers/roleassignment/actuator.go": ("a role that is bound has no id, only what it joins",),
    "K-ORC internal/controllers/roleassignment/controller.go": (
        "an import does not delay the deletion of its role, user, group or project",
    ),
    "K-ORC internal/controllers/applicationcredential/actuator.go": (
        "a credential is listed by name, user and description",
        "since version 3, a managed credential is read with the id of its User object, and waits for that id",
    ),
    "K-ORC internal/controllers/generic/status/status.go": ("a failed reconciliation drops `status.resource`",),
    "K-ORC api/v1alpha1/service_types.go": (
        "a status with a description above 255 characters is refused; for a user the limit is 1,024",
    ),
    "K-ORC internal/osclients/applicationcredential.go": (
        UNREAD_IS_MISSING,
        "an imported credential of another user is searched among all users, which only an admin may list",
    ),
    "K-ORC internal/controllers/generic/status/conditions.go": (TERMINAL_IS_UNAVAILABLE,),
    "K-ORC internal/osclients/identity.go": (EMPTY_LIST,),
    "K-ORC internal/util/errors/errors.go": (
        "a rejected reauthentication during a write ends the retries",
        "409 ends the retries; 400, 403 and a refused first login never do",
        BROKEN_ENDS,
    ),
    "K-ORC internal/util/finalizers/finalizer.go": ("its finalizer is taken off by server-side apply",),
    "K-ORC internal/util/dependency/deletion_guard.go": (
        "what others refer to goes after them",
        "a Secret is released only once it is deleted",
    ),
    "Keystone keystone/identity/backends/sql.py": (
        "names are unique in a domain, without regard to case",
        "only a wrong password counts towards a lockout",
    ),
    "Keystone keystone/models/revoke_model.py": ("a password change revokes the tokens of that whole second",),
    "Keystone keystone/application_credential/backends/sql.py": ("a user's access rule is reused regardless of case",),
    "Keystone keystone/application_credential/core.py": ("a credential that lists a deleted role cannot be read",),
    "Keystone keystone/assignment/core.py": ("a role is deleted with all credentials of its users on their projects",),
    "Keystone keystone/api/users.py": ("a restricted application credential can neither make nor delete another",),
    "K-ORC internal/controllers/endpoint/actuator.go": (
        "an endpoint is listed by service, interface and URL, and by region only if the object has one",
        "an unset `enabled` is not written",
        "the region is set only when the endpoint is created",
    ),
    "topology operator internal/controller/topology_controller.go": (
        "every declaration overwrites, and is repeated only after a change or a failure",
        "without its cluster, its replicas or the default user, an object is released and nothing is deleted",
    ),
    "topology operator internal/controller/user_controller.go": ("a user that is not in the status is not deleted",),
    "mariadb-operator pkg/sql/sql.go": ("a schema that exists is a success, whoever made it",),
    "mariadb-operator pkg/controller/sql/controller.go": (
        "the finalizer comes after the schema",
        "a schema that was dropped is made anew after ten hours",
    ),
    "mariadb-operator pkg/controller/sql/finalizer.go": (
        "the schema of the name is dropped, whoever made it, if the policy says so at that moment",
    ),
    "OpenBao internal/builtin/logical/database/path_creds_create.go": (
        "the statements of a role run when its credential is read",
        "an error of the database is answered as 500, in its words",
    ),
    "OpenBao internal/builtin/logical/database/path_roles.go": ("a role that is deleted leaves its users",),
    "External Secrets pkg/controllers/externalsecret/externalsecret_controller.go": (
        "a change of an ExternalSecret fetches anew, a change of its source does not",
    ),
    "External Secrets 2.9 pkg/controllers/secretstore/common.go": (
        "a store has a finalizer while a PushSecret with the policy Delete names it",
    ),
    "External Secrets 2.9 pkg/controllers/pushsecret/pushsecret_controller.go": (
        "a store that is being deleted is skipped, without a report and without another attempt",
        "the policy None removes the PushSecret's finalizer, and leaves its copy",
    ),
    "External Secrets pkg/controllers/common/common.go": ("the pause after a failure doubles up to seven minutes",),
    "Kubernetes pkg/controller/garbagecollector/garbagecollector.go": (
        "what has lost all of its owners goes",
        "in a foreground deletion what blocks its owner goes before it",
    ),
}
