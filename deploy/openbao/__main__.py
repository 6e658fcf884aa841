"""Configure OpenBao for c5c3-orders, and print each object that is written or
kept. Every step is safe to repeat. Existing roles, policies and configuration
are kept, except for the operator's own policies.

The steps create only what c5c3-orders uses. With --cobaltcore, or in an OpenBao
that already has CobaltCore's layout, they also create the mounts, roles and
policies that only CobaltCore uses.

All settings are passed as arguments, and secrets are read from files ("-" is
standard input). Variables such as BAO_TOKEN are ignored.
"""

import sys
from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any

import click
from click import Argument, Option, Parameter

from activities.api.planes.openbao import tenant_store
from activities.clients import text_files
from activities.mariadb.database_engine import InvalidSetup
from deploy.openbao import connecting
from deploy.openbao.bootstrap import Bootstrap, BootstrapError, Reviewer
from deploy.openbao.kubernetes import Cluster, read_database_tenant
from worker.runtime import start

PROGRAM = "python -m deploy.openbao"
_LAYOUT_UNKNOWN = (
    "note: the token is not allowed to list OpenBao's roles and policies, so the setup created only what c5c3-orders"
    " uses. If CobaltCore uses this OpenBao, repeat the command with --cobaltcore"
)


def _namespace(text: str) -> str:
    if "/" in text:
        raise click.BadParameter(f"{text!r} is not a namespace. Separate NAMESPACE and PLANE with a space")
    return text


_SERVER = (
    Option(
        ["--minimal/--cobaltcore"],
        default=None,
        help="Omit or create what only CobaltCore uses. Default: omit it, unless it is already there.",
    ),
    Option(["--url"], required=True, help="OpenBao URL, such as https://openbao.shared-services.svc:8200"),
    Option(["--namespace", "openbao_namespace"], metavar="NAME", help="OpenBao (not Kubernetes) namespace."),
)
_CLUSTER = (
    Option(["--kubeconfig"], metavar="FILE", help="Management cluster kubeconfig. Default: as for kubectl."),
    Option(["--context"], metavar="NAME", help="Kubeconfig context. Default: the current context."),
    Option(["--kubectl"], default="kubectl", help="Path to the kubectl binary."),
)
_OVERWRITE = Option(["--overwrite"], is_flag=True, help="Also replace existing roles and policies.")
_OPERATOR = (
    Option(
        ["--operator-service-account"],
        metavar="NAME",
        default="c5c3-operator",
        show_default=True,
        help="The worker's ServiceAccount.",
    ),
    Option(
        ["--operator-namespace"],
        metavar="NAME",
        default="c5c3-system",
        show_default=True,
        help="The namespace of that ServiceAccount.",
    ),
)
_AUTH = (
    *connecting.OPTIONS,
    _OVERWRITE,
    Option(["--kubernetes-host"], metavar="URL", default=Reviewer.host, help="The management cluster's API server."),
    Option(
        ["--kubernetes-ca"],
        metavar="FILE",
        help="CA certificate of the API server. Required if OpenBao runs outside the management cluster.",
    ),
    Option(
        ["--reviewer-token-file"],
        metavar="FILE",
        help="Kubernetes token with permission to create TokenReviews. Required with --kubernetes-ca.",
    ),
    *_OPERATOR,
)
_NAMESPACE = Argument(["namespace"], type=_namespace)
_DATABASE = (
    _NAMESPACE,
    Argument(["plane"]),
    *connecting.OPTIONS,
    _OVERWRITE,
    Option(["--address"], metavar="HOST:PORT", help="Address of MariaDB, if OpenBao cannot reach its Service."),
    Option(
        ["--server-address"],
        multiple=True,
        metavar="HOST:PORT",
        help="Address of a MariaDB server with replication or Galera, if OpenBao cannot reach its pod by name."
        " Repeat for each pod, in pod order.",
    ),
)


def _step(name: str, text: str, *params: Parameter) -> click.Command:
    def collect(**values: Any) -> SimpleNamespace:
        options = SimpleNamespace(step=name, **values)
        if missing := connecting.missing_options(options):
            raise click.UsageError(f"the following arguments are required without --tls-secret: {', '.join(missing)}")
        return options

    return click.Command(name, callback=collect, params=[*_SERVER, *params, *_CLUSTER], help=text, short_help=text)


STEPS = click.Group(
    help=__doc__,
    subcommand_metavar="STEP [ARGS]...",
    commands=[
        _step("setup-secret-engines", "Mount kv-v2 and database/mariadb.", *connecting.OPTIONS),
        _step("setup-auth", "Mount kubernetes/management, and create its roles.", *_AUTH),
        _step("setup-policies", "Write the policies. Run it after setup-auth.", *connecting.OPTIONS, _OVERWRITE),
        _step("all", "Run setup-secret-engines, setup-auth and setup-policies.", *_AUTH),
        _step("setup-operator", "Bind the operator's role to another ServiceAccount.", *connecting.OPTIONS, *_OPERATOR),
        _step("setup-database-tenant", "Configure the database connections of the ControlPlane PLANE.", *_DATABASE),
        _step("setup-eso-tenant", "Create the External Secrets store for NAMESPACE.", _NAMESPACE),
    ],
)


def parse(argv: Sequence[str] | None, prog: str = PROGRAM) -> SimpleNamespace:
    """Returns the name of the step and its options."""
    options: SimpleNamespace = start.parse(STEPS, argv, prog)
    return options


def run(options: SimpleNamespace) -> None:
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
        if bootstrap.is_layout_unknown:
            print(_LAYOUT_UNKNOWN, file=sys.stderr)


def _warn_about_extras(extra_access: Sequence[str]) -> None:
    if not extra_access:
        return
    lines = [
        "warning: CobaltCore's layout includes access that c5c3-orders does not use:",
        *(f"  - {access}" for access in extra_access),
        "CobaltCore needs it. If you do not run CobaltCore, see docs/how-to/openbao.md#remove-unused-access",
    ]
    print("\n".join(lines), file=sys.stderr)


def _configure(bootstrap: Bootstrap, cluster: Cluster, reviewer: Reviewer | None, options: SimpleNamespace) -> None:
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


def _database_tenant(bootstrap: Bootstrap, cluster: Cluster, options: SimpleNamespace) -> None:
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


def _reviewer(options: SimpleNamespace) -> Reviewer:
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
    options = parse(argv, prog)
    try:
        run(options)
    except (BootstrapError, InvalidSetup, ValueError, OSError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
