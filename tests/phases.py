"""The phases of `make test`, `make test-rest` and `make prove`, and the tests of each.

A phase names folders, files or single tests. A test belongs to the phase with the longest path that covers it, and
among equal paths to the first phase. `make prove` names every top folder except that of `make test-pods`.
A phase runs its paths in the given order. Long files come first, so that no process ends up working alone.
"""

from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

from deploy.local import stack

INSTANCES = "phase-"
"""The prefix of the phases' stacks. Their folders stay until the phase runs again, for the logs."""


@dataclass(frozen=True)
class Phase:
    """One run of pytest.

    paths         below `tests/`; a single test is `file.py::name`
    without       the markers of the tests that it leaves to other phases
    clusters      its tests start API servers or whole stacks, one for each process
    shares_stack  all processes work on one whole stack instead
    splits_files  the tests of one file may run in different processes
    repeats       a single failed test runs once more
    borrows       its tests belong to other phases, and run here too
    options       further options of pytest
    audits        the tests that its stacks must pass before `make prove` records its passes
    """

    name: str
    paths: tuple[str, ...]
    processes: int = 1
    without: tuple[str, ...] = ()
    clusters: bool = True
    shares_stack: bool = False
    splits_files: bool = False
    repeats: bool = False
    borrows: bool = False
    options: tuple[str, ...] = ()
    audits: tuple[str, ...] = ()

    @property
    def instance(self) -> str:
        return INSTANCES + self.name

    def instances(self) -> list[str]:
        """Returns the names of the stacks that its latest run has left."""
        return sorted(folder.name for folder in (stack.home() / "instances").glob(f"{self.instance}*"))

    def file(self, suffix: str) -> Path:
        """Returns the path of its lock or of a record. They are beside the stacks, which all checkouts share."""
        return stack.home() / "instances" / f".{self.instance}.{suffix}"

    def path_of(self, test: str, markers: Collection[str]) -> str:
        """Returns its longest path that covers the test, or an empty string if the phase cannot take the test."""
        if any(marker in markers for marker in self.without):
            return ""
        covering = [
            path for path in self.paths if test == path or test.startswith((f"{path}/", f"{path}::", f"{path}["))
        ]
        return max(covering, key=len, default="")

    def has(self, test: str, markers: Collection[str]) -> bool:
        """True if the phase runs the test. `test` is pytest's id without `tests/`."""
        if not self.path_of(test, markers):
            return False
        return self.borrows or self is max(_OWNERS, key=lambda phase: len(phase.path_of(test, markers)))


def _files(folder: str, *names: str) -> tuple[str, ...]:
    return tuple(f"{folder}/test_{name}.py" for name in names)


_LONG_STORIES = (
    *_files("unit/stories", "ownership", "year", "retired_roles", "dropped_ids", "confirmed_deletions"),
    *_files("unit/kinds/keystoneservice", "credential_type"),
    "unit/stories",
    *_files("unit/kinds/keystoneapplicationcredential", "restrictions", "rejected_passwords"),
    "unit/kinds/keystoneapplicationcredential/test_generations.py::test_more_random_events",
    *_files("unit/kinds/controlplane", "edits"),
    *_files("unit/kinds/credentialrotation", "stories"),
    *_files("unit/kinds/keystonecatalogentry", "regions"),
    *_files("unit/kinds/keystoneproject", "sharing", "existing_projects", "retained_projects"),
    *_files("unit/kinds/keystoneroleassignment", "missing_references", "grants", "groups"),
    *_files("unit/kinds/mariadbdatabase", "replicas", "stories", "revocation", "untrusted"),
    *_files("unit/kinds/rabbitmqvhost", "stories", "untrusted"),
    "unit/cli/test_audit_failures.py",
    "unit/activities/workloads/test_rotations.py::test_two_hundred_slow_pods_are_replaced_within_three_hours",
)
_QUICK_STORIES = (
    "unit/stories/test_ownership.py::test_a_few_random_stories_keep_the_invariants",
    *_files("unit/stories", "requests", "leaks", "characters", "rivals", "restored", "stores", "projects_in_use"),
)
_SLOW_LIMITS = (
    *_files("unit/activities/clients", "limits", "key_material"),
    *_files("unit/watcher", "capacity", "program"),
    "unit/cli/test_closed_pipe.py",
)
"""These tests parse megabytes, or start many processes."""
_PACKAGING = (
    *_files("unit/deploy", "render", "packages", "wheel", "standalone", "values", "people", "alerts", "migration"),
    "unit/cli/manifests/test_printed_manifests.py::test_install_prints_the_charts_definitions_rights_and_policies",
    "unit/docs/test_pages.py::test_sphinx_build_has_no_warning",
)
_TOOLS = (
    "unit/stack",
    "unit/test_proof.py",
    "unit/test_run.py",
    "unit/deploy/test_openbao_bootstrap.py",
    "unit/cli/test_file_sizes.py",
)
_ONE_OUTAGE_OF_EACH_SYSTEM = (
    "e2e/outages/test_keystone.py",
    "e2e/outages/test_broker.py",
    "e2e/outages/test_openbao.py::test_sealed_openbao_is_reported_blocks_deletion_and_orders_recover",
    "e2e/outages/test_crashes.py::test_orders_written_while_the_api_servers_die_are_served",
    "e2e/outages/test_controllers.py::test_order_waits_for_a_stopped_korc_and_resumes",
    "e2e/outages/test_rotation.py::test_new_credentials_are_delivered_and_old_ones_revoked_only_after_the_backup",
    "e2e/outages/test_log.py",
    "e2e/outages/test_mariadb.py",
)
_USING_RARE_RIGHTS = (
    "e2e/outages/test_shared_objects.py::test_an_account_is_delivered_through_the_documented_cluster_store",
    "e2e/outages/test_shared_objects.py::test_database_is_created_on_the_target_cluster_that_hosts_keystone",
    "e2e/services/test_planes.py::test_terminal_korc_error_is_cleared_on_every_kind_of_child",
    "e2e/services/test_planes.py::test_terminal_korc_error_of_an_imported_group_is_cleared",
    "e2e/databases/test_orders.py::test_drifted_openbao_role_is_repaired_once",
)
"""CI's audit demands that every granted right was used. No other test of CI needs the rights that these use."""
_LEAKS = ("e2e/audit/test_secrets.py",)
_AUDITS = (
    *_LEAKS,
    "e2e/audit/test_rights.py::test_programs_use_no_right_that_the_chart_does_not_grant",
    "e2e/audit/test_rights.py::test_no_request_of_the_programs_was_refused",
    "e2e/audit/test_rights.py::test_openbao_refused_no_request_on_a_path_of_the_operators_policy",
)
"""The audits that apply to any part of a run. The others need logs in which every right was used."""

CHECK = (
    Phase(
        "pure",
        (
            "unit/workflows",
            "unit/activities/api",
            "unit/activities/delivery",
            "unit/activities/keystone",
            *_files("unit/kinds", "declarations", "provision", "registry"),
            "unit/docs",
            "unit/interface/test_stored_texts.py",
        ),
        without=("prove",),
        clusters=False,
        borrows=True,
    ),
)
QUICK = (
    Phase(
        "unit",
        (*_QUICK_STORIES, "unit/activities", "unit/kinds", "unit"),
        processes=3,  # one more than the cores, because some tests wait for servers and timeouts
        without=("prove",),
        clusters=False,
    ),
    Phase(
        "steps",
        ("api/steps",),
        processes=2,
        without=("prove",),
        clusters=False,
        borrows=True,
        options=("--in-memory",),
    ),
    Phase("every-kind", ("e2e/test_every_kind.py",), without=("prove",)),
)
ONE_KIND = Phase("kind", ("unit/kinds",), 2, without=("prove",), clusters=False, splits_files=True, borrows=True)
"""`make test KIND=…` narrows this phase to the kind's folder, and so also runs the kind's long stories."""
REST = (
    Phase(
        "no-cluster",
        (*_LONG_STORIES, "temporal/workflows", "temporal/replay", "temporal", *_PACKAGING, *_TOOLS, *_SLOW_LIMITS),
        processes=3,
        without=("prove",),
        clusters=False,
    ),
    Phase(
        "admission-claims", ("api/admission", "api/steps"), processes=2, without=("prove", "in_memory"), repeats=True
    ),
    Phase(
        "life-cycles",
        ("e2e/vhosts", "e2e/lifecycle"),
        processes=6,  # most of these tests wait for revocations and for the broker
        without=("prove", "alone"),
        repeats=True,
        shares_stack=True,
        splits_files=True,
    ),
    Phase(
        "operations",
        (
            "e2e/tools/test_docs.py",
            "e2e/bare",
            *_files("e2e/tools", "placement", "client_page"),
            *_files("e2e/outages", "upgrade", "chart", "workloads", "revoke", "prometheus", "taking_access"),
            "e2e/outages/test_replicated_mariadb.py::test_logins_and_connections_end_on_every_server_after_a_switchover",
            "e2e/outages/test_restore.py::test_orders_from_an_old_backup_are_served_and_leave_nothing",
            *_ONE_OUTAGE_OF_EACH_SYSTEM,
            *_USING_RARE_RIGHTS,
            "e2e/outages/test_same_prefix.py::test_rejected_database_order_opens_and_revokes_nothing",
            "e2e/tenants/test_sharing.py::test_project_stays_for_an_order_of_another_plane",
            "e2e/lifecycle",
            "e2e/vhosts",
        ),
        processes=3,
        without=("prove",),
        repeats=True,
    ),
    Phase(
        "audit",
        ("e2e/audit",),
        without=("prove",),
        clusters=False,
        options=("--audit=life-cycles", "--audit=operations"),
    ),
)
PROVE = (
    Phase("stories", ("temporal", "unit"), processes=3, clusters=False, splits_files=True),
    Phase(
        "api",
        (
            "api/steps/test_stories.py::test_random_scenarios_keep_the_invariants_on_a_real_api_server",
            "api/programs/test_served.py",
            "api/upgrades",
            "api/watcher",
            "api/worker",
            "api/programs",
            "api",
        ),
        processes=4,
    ),
    Phase("orders", ("e2e",), processes=4, without=("alone",), shares_stack=True, splits_files=True, audits=_AUDITS),
    Phase(
        "outages-openstack",
        (
            # Half of the long files mostly wait for timers, so they run beside those that need the cores.
            *_files("e2e/outages", "drift", "keystone_rules", "quotas", "project_quotas", "offboarding"),
            "e2e/tools/test_six_services.py",
            *_files("e2e/outages", "passing_lockout", "nova", "retired_role", "gateway", "rotation", "controllers"),
            *_files("e2e/tools", "other_services", "placement"),
            *_files("e2e/outages", "fake_korc", "quota_commands", "team_deletion", "missing_import", "catalog_entries"),
            *_files("e2e/outages", "projects_in_use", "teams", "quota_classes", "report", "team_tutorial"),
        ),
        processes=4,
        audits=_AUDITS,
    ),
    Phase(
        "outages-backends",
        (
            *_files("e2e/outages", "replicated_mariadb", "silent_failures", "same_prefix", "broker_tls", "audit"),
            *_files("e2e/outages", "slow_requests", "served_plane", "two_problems", "compensations"),
            *_files("e2e/tools", "audit", "applications", "audit_connections"),
            *_files("e2e/outages", "openbao", "openbao_snapshot", "openbao_proxy", "secret_metadata", "transport"),
            *_files("e2e/outages", "broker_import", "shared_objects", "vhost_upgrade"),
        ),
        processes=4,
        audits=_AUDITS,
    ),
    Phase(
        "outages-clusters",
        (
            *_files("e2e/tools", "deployment_tools"),
            *_files("e2e/outages", "deletions", "suggested_commands", "cluster_identity", "untrusted_orders"),
            "e2e/outages",
            "e2e/stack",
            "e2e",
        ),
        processes=4,
        audits=_AUDITS,
    ),
    Phase("chaos", ("e2e/chaos",), audits=_AUDITS),
    Phase("upgrades", _files("prove", "upgrade", "restore", "revoke"), processes=4, splits_files=True),
    Phase(
        "systems",
        # The first file needs a new stack.
        (*_files("prove", "openbao_minimal", "silent_cluster", "demonstration", "grants"), "prove"),
        processes=3,
    ),
    Phase(
        "batches",
        _files("prove", "tenants", "services", "databases", "many", "killed", "cold_start", "scale", "memory_limits"),
        processes=2,
    ),
    Phase(
        "waits",
        (
            "prove/test_tenants.py::test_client_that_reads_rotated_application_credentials_late_is_never_refused",
            "e2e/outages/test_recovery.py",
            "prove/test_logins.py",
            "prove/test_left_alone.py",
        ),
        processes=4,
    ),
    Phase("clustered", ("prove/clustered/test_nodes.py", "prove/clustered"), audits=_LEAKS),
)

TIERS = {"check": CHECK, "quick": QUICK, "rest": REST, "all": (*QUICK, *REST), "prove": PROVE}
PHASES = {phase.name: phase for phases in (*TIERS.values(), [ONE_KIND]) for phase in phases}
_OWNERS = [phase for phase in PHASES.values() if not phase.borrows]
