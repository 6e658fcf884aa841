"""Configure OpenBao for c5c3-orders, and print each object that is written or
kept. Every step is safe to repeat. Existing roles, policies and configuration
are kept, except for the operator's own policies.

  setup-secret-engines   mount kv-v2 and database/mariadb
  setup-auth             mount kubernetes/management, and create its roles
  setup-policies         write the policies (run after setup-auth)
  all                    run the three steps above, in order
  setup-operator         bind the operator's role to another ServiceAccount
  setup-database-tenant  configure the database connections of a ControlPlane
  setup-eso-tenant       create the External Secrets store for a namespace

Pass --minimal to every step, unless CobaltCore uses the same OpenBao. Without
it, the steps also create mounts, roles and policies that only CobaltCore uses,
except in an OpenBao that already has a minimal layout.

All settings are passed as arguments, and secrets are read from files ("-" is
standard input). Variables such as BAO_TOKEN are ignored.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Sequence

from activities.api.openbao import tenant_store
from activities.clients import text_files
from activities.delivery.database_engine import InvalidSetup
from deploy.openbao import connecting
from deploy.openbao.bootstrap import Bootstrap, BootstrapError, Reviewer
from deploy.openbao.kubernetes import Cluster, read_database_tenant
from worker.runtime.start import Parser

STEPS = ("setup-secret-engines", "setup-auth", "setup-policies", "all")
PROGRAM = "python -m deploy.openbao"


def parser(program: str = PROGRAM) -> argparse.ArgumentParser:
    top = Parser(program, description=__doc__)
    steps = top.add_subparsers(dest="step", required=True, metavar="STEP")
    for name in (*STEPS, "setup-operator", "setup-database-tenant", "setup-eso-tenant"):
        step = steps.add_parser(name)
        step.add_argument(
            "--minimal", action="store_true", help="Create only what c5c3-orders uses. Omit it beside CobaltCore."
        )
        step.add_argument("--url", required=True, help="OpenBao URL, such as https://openbao.shared-services.svc:8200")
        step.add_argument(
            "--namespace", dest="openbao_namespace", metavar="NAME", help="OpenBao (not Kubernetes) namespace."
        )
        if name != "setup-eso-tenant":
            connecting.add_options(step)
        if name in ("setup-auth", "setup-policies", "all", "setup-database-tenant"):
            step.add_argument("--overwrite", action="store_true", help="Also replace existing roles and policies.")
        if name in ("setup-auth", "all"):
            step.add_argument(
                "--kubernetes-host", metavar="URL", default=Reviewer.host, help="The management cluster's API server."
            )
            step.add_argument(
                "--kubernetes-ca",
                metavar="FILE",
                help="CA certificate of the API server. Required if OpenBao runs outside the management cluster.",
            )
            step.add_argument(
                "--reviewer-token-file",
                metavar="FILE",
                help="Kubernetes token with permission to create TokenReviews. Required with --kubernetes-ca.",
            )
        if name in ("setup-auth", "all", "setup-operator"):
            step.add_argument(
                "--operator-service-account",
                metavar="NAME",
                default="c5c3-operator",
                help="The worker's ServiceAccount. Default: %(default)s.",
            )
            step.add_argument(
                "--operator-namespace",
                metavar="NAME",
                default="c5c3-system",
                help="The namespace of that ServiceAccount. Default: %(default)s.",
            )
        if name.endswith("-tenant"):
            step.add_argument(
                "namespace", type=_namespace, help="Namespace of the ControlPlane, or the namespace for the new store."
            )
        step.add_argument(
            "--kubeconfig", metavar="FILE", help="Management cluster kubeconfig. Default: as for kubectl."
        )
        step.add_argument("--context", metavar="NAME", help="Kubeconfig context. Default: the current context.")
        step.add_argument("--kubectl", default="kubectl", help="Path to the kubectl binary.")
        if name == "setup-database-tenant":
            step.add_argument("plane", help="The ControlPlane's name.")
            step.add_argument("--address", help="HOST:PORT of MariaDB, if OpenBao cannot reach its Service.")
            step.add_argument(
                "--server-address",
                action="append",
                default=[],
                metavar="HOST:PORT",
                help="Address of a MariaDB server with replication or Galera, if OpenBao cannot reach its pod by name."
                " Repeat for each pod, in pod order.",
            )
    return top


def _namespace(text: str) -> str:
    if "/" in text:
        raise argparse.ArgumentTypeError(f"{text!r} is not a namespace. Separate NAMESPACE and PLANE with a space")
    return text


def run(options: argparse.Namespace) -> None:
    cluster = Cluster(options.kubeconfig, options.kubectl, options.context)
    if options.step == "setup-eso-tenant":
        objects = tenant_store(options.namespace, options.url, options.openbao_namespace)
        cluster.apply(objects)
        for each in objects:
            print(f"wrote {each['kind']} {options.namespace}/{each['metadata']['name']}")
        return
    reviewer = _reviewer(options) if options.step in ("setup-auth", "all") else None
    with connecting.connection(options, cluster) as connection:
        overwrite = getattr(options, "overwrite", False)
        bootstrap = Bootstrap(connection, minimal=options.minimal, overwrite=overwrite, report=print)
        try:
            _configure(bootstrap, cluster, reviewer, options)
        finally:
            _warn_about_extras(bootstrap.extra_access)
        if bootstrap.why_minimal:
            print(f"note: ran as with --minimal, because {bootstrap.why_minimal}", file=sys.stderr)


def _warn_about_extras(extra_access: Sequence[str]) -> None:
    if not extra_access:
        return
    lines = [
        "warning: without --minimal, the setup includes access that c5c3-orders does not use:",
        *(f"  - {access}" for access in extra_access),
        "CobaltCore needs it. If you do not run CobaltCore, see docs/how-to/openbao.md#remove-unused-access",
    ]
    print("\n".join(lines), file=sys.stderr)


def _configure(bootstrap: Bootstrap, cluster: Cluster, reviewer: Reviewer | None, options: argparse.Namespace) -> None:
    if options.step == "setup-database-tenant":
        _database_tenant(bootstrap, cluster, options)
    if options.step == "setup-operator":
        bootstrap.operator(options.operator_service_account, options.operator_namespace)
    if options.step in ("setup-secret-engines", "all"):
        bootstrap.secret_engines()
    if reviewer:
        bootstrap.auth(reviewer, options.operator_service_account, options.operator_namespace)
    if options.step in ("setup-policies", "all"):
        bootstrap.policies()


def _database_tenant(bootstrap: Bootstrap, cluster: Cluster, options: argparse.Namespace) -> None:
    database, password = read_database_tenant(
        cluster, options.namespace, options.plane, options.address, options.server_address
    )
    bootstrap.database_tenant(database, password)
    if database.servers and options.address and not options.server_address:
        print(
            f"warning: OpenBao must also be able to reach each server, such as {database.servers[0].address}, to close"
            " connections there. If it cannot, repeat this command with --server-address for each server",
            file=sys.stderr,
        )


def _reviewer(options: argparse.Namespace) -> Reviewer:
    if bool(options.kubernetes_ca) != bool(options.reviewer_token_file):
        raise BootstrapError("--kubernetes-ca and --reviewer-token-file must be specified together")
    if not options.kubernetes_ca:
        return Reviewer(options.kubernetes_host)
    ca = connecting.read(options.kubernetes_ca, lambda content: text_files.pem(content).decode())
    return Reviewer(
        options.kubernetes_host, ca, connecting.read_token(options.reviewer_token_file, "--reviewer-token-file")
    )


def main(argv: Sequence[str] | None = None, prog: str = PROGRAM) -> int:
    """Runs one step and reports a failure in one sentence."""
    arguments = parser(prog)
    options = arguments.parse_args(argv)
    if missing := connecting.missing_options(options):
        arguments.error(f"the following arguments are required without --tls-secret: {', '.join(missing)}")
    try:
        run(options)
    except (BootstrapError, InvalidSetup, ValueError, OSError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
