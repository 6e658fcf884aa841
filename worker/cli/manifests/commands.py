"""The options of `install` and `new`."""

import re
import shlex
from collections.abc import Sequence
from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING, Any

import click
from click import Argument, Option

from worker.cli import arguments, verbs
from worker.cli.output.errors import print_stderr

if TYPE_CHECKING:
    from activities.clients.kube.cluster import Object
    from worker.cli.manifests.service import Service

_LONGEST_PROJECT_NAME = 64
_LONGEST_DESCRIPTION = 255
_LONGEST_SERVICE_NAME = _LONGEST_PROJECT_NAME - len("service-")
_LONGEST_URL = 225
_LONGEST_MOUNT_PATH = 900
"""This leaves room for an order's folder and file in `secret.caFile`."""
_URL = re.compile(r"https?://([\w.-]+|\[[0-9A-Fa-f:.]+\])(:(?P<port>[0-9]+))?([/?]\S*)?")
_PLACEHOLDER = re.compile(r"\$\((project_id|tenant_id|user_id|public_endpoint)\)s")


def _split_list(text: str) -> list[str]:
    items = [item.strip() for item in text.split(",") if item.strip()]
    if not items:
        raise click.BadParameter("the value is empty.")
    return items


def _parse_namespaces(text: str) -> list[str]:
    return [arguments.object_name(item) for item in _split_list(text)]


def _flatten_unique(lists: Sequence[Sequence[str]]) -> list[str]:
    return list(dict.fromkeys(item for items in lists for item in items))


def _parse_plane(text: str) -> tuple[str, str]:
    namespace, slash, name = text.partition("/")
    if not slash:
        raise click.BadParameter(f"{text!r} is not NAMESPACE/NAME, as in my-cloud/mine.")
    return arguments.object_name(namespace), arguments.object_name(name)


def _service_name(text: str) -> str:
    if len(text) > _LONGEST_SERVICE_NAME:
        raise click.BadParameter(
            f"it has over {_LONGEST_SERVICE_NAME} characters, so the project name would be too long."
        )
    return arguments.object_name(text)


def _service_type(text: str) -> str:
    if text == "identity":
        raise click.BadParameter("identity is Keystone's own entry in the catalog, which cannot be ordered.")
    return arguments.object_name(text)


def _endpoint_url(text: str) -> str:
    """Validates a URL for the catalog. No message repeats it, because it may contain a password."""
    # Convert `%(project_id)s` from OpenStack's installation guides to `$(project_id)s`. Keystone accepts both, but the
    # CRD allows only the latter.
    url = text.strip().replace("%(", "$(")
    parts = _URL.fullmatch(url)
    if parts is None or not url.isprintable():
        raise click.BadParameter("use http[s]://HOST[:PORT][/PATH], without spaces or credentials.")
    if len(url) > _LONGEST_URL:
        raise click.BadParameter(f"it has more than {_LONGEST_URL} characters, which is Keystone's limit.")
    if parts["port"] and not 1 <= int(parts["port"]) <= 65535:
        raise click.BadParameter("the port must be from 1 to 65535.")
    rest = _PLACEHOLDER.sub("", url)
    if any(text in rest for text in ("%", "$(", "\\", "{")):
        raise click.BadParameter(
            "Keystone cannot expand the placeholders in this URL. Remove backslashes and escapes such as %20, and use"
            " only the placeholders $(project_id)s, $(tenant_id)s, $(user_id)s and $(public_endpoint)s."
        )
    return url


def _mount_path(text: str) -> PurePosixPath:
    if not text.startswith("/") or not text.isprintable() or len(text) > _LONGEST_MOUNT_PATH:
        raise click.BadParameter(f"it must be an absolute path of at most {_LONGEST_MOUNT_PATH} printable characters.")
    if "$" in text:
        raise click.BadParameter("it contains a $, which oslo.config would interpret as a variable.")
    return PurePosixPath(text)


def _parse_image(text: str) -> str:
    if not re.fullmatch(r"[\w\[][\w.:/@+\[\]-]*", text.strip(), re.ASCII) or "://" in text:
        raise click.BadParameter("use REPOSITORY[:TAG], as in registry.example.com/placement:16.0.0.")
    return text.strip()


def _parse_command(text: str) -> list[str]:
    try:
        return shlex.split(text.replace("\\\n", ""))
    except ValueError as error:
        raise click.BadParameter(f"it cannot be split into words: {str(error).lower()}.") from None


def roles_of(given: Sequence[Sequence[str]]) -> list[str]:
    """Returns the roles that the option `ROLES` names, or the default."""
    return _flatten_unique(given) or ["member"]


ROLES = Option(
    ["--role", "roles"],
    type=_split_list,
    multiple=True,
    metavar="NAME",
    help="A role to assign on the project. Default: member. Repeatable.",
)
PLANE = Option(["--plane"], type=_parse_plane, required=True, metavar="NAMESPACE/NAME", help="The ControlPlane.")
_PLANE_AND_NAMESPACE = (
    PLANE,
    Option(
        ["-n", "--namespace"],
        type=arguments.object_name,
        metavar="NAME",
        help="The namespace for the orders. Default: NAME.",
    ),
    Option(["--with-namespace"], is_flag=True, help="Print the Namespace too."),
)
_PROTECT = Option(
    ["--protect"],
    is_flag=True,
    help="Protect the orders from deletion, with the annotation c5c3.io/deletion-protection.",
)


@click.command(
    "install",
    params=[
        Option(
            ["--serve"],
            type=_parse_namespaces,
            multiple=True,
            metavar="NAMESPACE",
            help="The namespace for your ControlPlane. Repeatable.",
        ),
        Option(
            ["--operator-namespace"],
            type=arguments.object_name,
            default="c5c3-system",
            envvar="C5C3_OPERATOR_NAMESPACE",
            metavar="NAME",
            help="The operator's namespace. Default: c5c3-system.",
        ),
        *verbs.CLUSTER,
    ],
)
def install(serve: Sequence[Sequence[str]], **given: Any) -> None:
    """Print the installation manifests (CRDs, RBAC and policies).

    The output includes namespaces, and prepares a cluster for `c5c3-orders run`. Nothing is applied. Never pipe it into
    `kubectl delete`, which would delete every order.

    \b
    c5c3-orders install --serve my-cloud |
        kubectl apply --server-side --field-manager=helm -f -
    """
    from worker.cli.manifests import install as manifests_install

    click.echo(manifests_install.manifests(serve=_flatten_unique(serve), **given), nl=False)


@click.group("new", cls=verbs.OrderedGroup)
def new() -> None:
    """Print order manifests for Git or `kubectl apply -f -`."""


@new.command(
    "team",
    params=[
        Argument(["name"], type=arguments.object_name),
        *_PLANE_AND_NAMESPACE,
        _PROTECT,
        Option(
            ["--project"],
            type=arguments.project_name,
            metavar="NAME",
            help="The project name in Keystone. Default: NAME.",
        ),
        Option(["--description"], metavar="TEXT", help="The description of a new project."),
        Option(
            ["--deletion-policy"],
            type=click.Choice(["Retain", "Delete"], case_sensitive=False),
            metavar="Retain|Delete",
            help="Whether a new project is kept when its order is deleted. Default: Retain.",
        ),
        Option(["--existing"], is_flag=True, help="Use an existing Keystone project."),
        Option(
            ["--project-domain", "domain"],
            type=arguments.keystone_name,
            metavar="DOMAIN",
            help="The existing project's domain. Default: the ControlPlane's domain.",
        ),
        ROLES,
        Option(
            ["--group", "groups"],
            type=arguments.group_name,
            multiple=True,
            metavar="NAME[@DOMAIN]",
            help="A Keystone group that also gets the roles. Repeatable.",
        ),
        Option(
            ["--user", "people"],
            type=arguments.person_name,
            multiple=True,
            metavar="NAME@DOMAIN",
            help="A person's existing account that also gets the roles. Repeatable.",
        ),
        *verbs.CLUSTER,
    ],
)
def _team(
    project: str | None,
    description: str | None,
    deletion_policy: str | None,
    existing: bool,
    domain: str | None,
    **given: Any,
) -> None:
    """Print orders for a project, a user, its role and an application credential.

    By default, a new project is kept in Keystone when its order is deleted, so a later order for that name reports a
    collision. For a trial, use --deletion-policy Delete. Nothing is applied.

    \b
    c5c3-orders new team books --plane my-cloud/mine | kubectl apply -f -
    """
    if domain and not existing:
        raise click.UsageError(
            "--project-domain needs --existing. A new project is created in the ControlPlane's domain."
        )
    if description and existing:
        raise click.UsageError(
            "--description cannot be used with --existing, because an existing project is never changed."
        )
    if deletion_policy == "Delete" and existing:
        raise click.UsageError(
            "--deletion-policy Delete cannot be used with --existing, because an existing project is never deleted."
        )
    if len(description or "") > _LONGEST_DESCRIPTION:
        raise click.UsageError(f"--description has more than {_LONGEST_DESCRIPTION} characters.")
    fields = {
        "projectName": project,
        "description": description,
        "existing": existing,
        "domainName": domain,
        "deletionPolicy": None if existing else deletion_policy or "Retain",
    }
    given["namespace"] = given["namespace"] or given["name"]
    given["roles"] = roles_of(given["roles"])
    given["groups"] = list(dict.fromkeys(given["groups"]))
    given["people"] = list(dict.fromkeys(given["people"]))
    from worker.cli.manifests import team

    click.echo(team.manifests(project={key: value for key, value in fields.items() if value}, **given), nl=False)


@new.command(
    "service",
    params=[
        Argument(["name"], type=_service_name),
        Option(
            ["--type", "service_type"],
            type=_service_type,
            required=True,
            metavar="TYPE",
            help="The service type in the catalog. The types placement, image, key-manager, compute, block-storage and"
            " network also get their own settings and a migration Job.",
        ),
        Option(["--url"], type=_endpoint_url, required=True, multiple=True, metavar="URL", help="The public endpoint."),
        *_PLANE_AND_NAMESPACE,
        _PROTECT,
        Option(
            ["--credential-type"],
            type=click.Choice(["ApplicationCredential", "Password"], case_sensitive=False),
            default="ApplicationCredential",
            metavar="ApplicationCredential|Password",
            help="The credential type for the service account. Heat needs a password, which has no grace period after"
            " a rotation. Default: ApplicationCredential.",
        ),
        Option(
            ["--database", "has_database"],
            is_flag=True,
            help="Order the database NAME-db too. Nova also gets NAME-api-db and NAME-cell0-db.",
        ),
        Option(["--vhost", "has_vhost"], is_flag=True, help="Order the RabbitMQ vhost NAME-bus too."),
        Option(
            ["--infrastructure-plane"],
            type=_parse_plane,
            metavar="NAMESPACE/NAME",
            help="The ControlPlane for the database and vhost. Default: the value of --plane.",
        ),
        Option(
            ["--mount-path"],
            type=_mount_path,
            default="/etc/credentials",
            metavar="FOLDER",
            help="Where the container mounts the Secrets. Default: /etc/credentials.",
        ),
        Option(["--env"], is_flag=True, help="Print the container's env and volumes instead of the orders."),
        Option(
            ["--deployment", "as_deployment"],
            is_flag=True,
            help="Print a Deployment, its Service and any migration Job instead of the orders.",
        ),
        Option(
            ["--image"], type=_parse_image, metavar="IMAGE", help="The service's image. Required with --deployment."
        ),
        Option(
            ["--command"],
            type=_parse_command,
            metavar="COMMAND",
            help="The command that starts the API server, such as uwsgi with its options. Default: the image's"
            " entrypoint, which does not work in images such as those of LOCI and Kolla.",
        ),
        Option(
            ["--port"],
            type=click.IntRange(1, 65535),
            metavar="PORT",
            help="The port on which the container serves HTTP. Default: the port in --url if that names the Service,"
            " or else the usual port for --type.",
        ),
        Option(["--replicas"], type=click.IntRange(0), metavar="NUMBER", help="The number of pods. Default: 2."),
        *verbs.CLUSTER,
    ],
)
def _service(
    env: bool,
    as_deployment: bool,
    with_namespace: bool,
    protect: bool,
    kubeconfig: Path | None,
    context: str | None,
    **given: Any,
) -> None:
    """Print the orders or the Deployment for an OpenStack service.

    The service gets an entry in the catalog, and an account with the role `service`. Its database and vhost are
    retained when their orders are deleted. Nothing is applied.

    Run the same command again with --deployment and --image, for a Deployment that Reloader restarts after each
    rotation. For a pod of your own, use --env.

    \b
    c5c3-orders new service placement --type placement --database \\
      --url https://placement.example.com --plane my-cloud/mine \\
      --infrastructure-plane dbs/dbs
    """
    server = {
        name: value for name in ("image", "command", "port", "replicas") if (value := given.pop(name)) is not None
    }
    if server and not as_deployment:
        raise click.UsageError(f"--{next(iter(server))} needs --deployment.")
    if env and as_deployment:
        raise click.UsageError("Specify either --env or --deployment.")
    if given["infrastructure_plane"] and not (given["has_database"] or given["has_vhost"]):
        raise click.UsageError("--infrastructure-plane needs --database or --vhost.")
    if len(given["url"]) > 1:
        raise click.UsageError("Specify --url once. Add other endpoints to catalog.endpoints in the printed order.")
    (given["url"],) = given["url"]
    given["namespace"] = given["namespace"] or given["name"]
    given["infrastructure_plane"] = given["infrastructure_plane"] or given["plane"]
    from worker.cli.manifests import deployment, printing, service

    described = service.Service(**given)
    for warning in deployment.pod_warnings(described):
        print_stderr(f"warning: {warning}")
    if env:
        text = printing.as_fragment(deployment.env_pod_spec(described))
    elif as_deployment:
        text = printing.as_yaml(_deployment(described, **server))
    else:
        orders = service.orders(described)
        text = printing.orders_yaml(orders, kubeconfig, context, with_namespace=with_namespace, protect=protect)
    click.echo(text, nl=False)


def _deployment(
    service: Service, image: str = "", command: Sequence[str] = (), port: int | None = None, replicas: int = 2
) -> list[Object]:
    from worker.cli.manifests import deployment

    port = port or deployment.default_port(service)
    if not image:
        raise click.UsageError("--deployment needs --image.")
    if port is None:
        raise click.UsageError(f"--deployment needs --port, because the type {service.service_type} has no usual port.")
    if service.name[0].isdigit():
        raise click.UsageError("With --deployment, NAME must start with a letter, because it also names a Service.")
    for warning in deployment.warnings(service):
        print_stderr(f"warning: {warning}")
    return deployment.manifests(service, deployment.Server(image=image, command=command, port=port, replicas=replicas))
