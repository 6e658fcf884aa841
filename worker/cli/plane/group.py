"""The subcommands of `c5c3-orders plane` and their options."""

from collections.abc import Callable, Sequence
from typing import Any

import click
from click import Argument, Option, Parameter

from activities.api.planes.prefixes import is_prefix
from worker.cli import arguments, verbs
from worker.cli.arguments import Assignment, ProjectName
from worker.cli.plane import quotas

_ENTRY = "NAMESPACE[@CLUSTER][=ROLE,...]"
_FURTHER_OPTIONS = {
    "user_domains": "user-domain",
    "project_tags": "project-tag",
    "adopt_roles": "adopt-roles",
    "quota_class": "quota-class",
    "expires": "expires",
}
"""The options that set a field of `Assignment` directly, by that field."""
_NAMESPACE = Option(
    ["-n", "--namespace"],
    type=arguments.object_name,
    metavar="NAME",
    help="The ControlPlane's namespace. Default: the current namespace.",
)
_ALLOW_SERVICES = Option(
    ["--allow-services"],
    type=arguments.object_name,
    multiple=True,
    metavar="NAMESPACE",
    help="A namespace that may order KeystoneServices, which can request any role. Repeatable.",
)
_OS_CLOUD = Option(
    ["--os-cloud"], metavar="NAME", help="A clouds.yaml entry with admin credentials. Default: OS_CLOUD."
)
_DRY_RUN = Option(["--dry-run"], is_flag=True, help="Show the changes without applying them.")
_ANY_ROLE = Option(
    ["--any-role"], is_flag=True, help="Also allow the admin and service roles, and skip the role lookup in Keystone."
)
_PROJECT_DOMAIN = Option(
    ["--project-domain"],
    type=arguments.keystone_name,
    metavar="NAME",
    help="The domain of each --project. Default: the ControlPlane's domain.",
)


def _group_option(help_: str) -> Option:
    return Option(["--group", "groups"], type=arguments.group_name, multiple=True, metavar="NAME[@DOMAIN]", help=help_)


def _project_option(help_: str, parse: Callable[[str], str] = arguments.project_name) -> Option:
    return Option(["--project", "projects"], type=parse, multiple=True, metavar="NAME", help=help_)


def _for_project_option(help_: str, parse: Callable[[str], str] = arguments.project_name) -> Option:
    return Option(["--for-project", "for_projects"], type=parse, multiple=True, metavar="NAME", help=help_)


def _user_domain_option(help_: str) -> Option:
    return Option(
        ["--user-domain", "user_domains"], type=arguments.keystone_name, multiple=True, metavar="NAME", help=help_
    )


def _project_tag_option(help_: str) -> Option:
    return Option(
        ["--project-tag", "project_tags"], type=arguments.project_tag, multiple=True, metavar="TAG", help=help_
    )


@click.group("plane", cls=verbs.OrderedGroup)
def plane() -> None:
    """Generate a ControlPlane for an existing cloud, update it, and assign namespaces to it."""


@plane.command(
    "init",
    params=[
        Argument(["name"], metavar="PLANE"),
        _NAMESPACE,
        _OS_CLOUD,
        Option(
            ["--interface"],
            type=click.Choice(["public", "internal", "admin"]),
            help="The endpoint interface for K-ORC and tenants. Default: the one in your cloud configuration.",
        ),
        Option(
            ["--assign"],
            type=arguments.parse_assignment,
            multiple=True,
            metavar=_ENTRY,
            help="A namespace that may create orders, and the roles that it may request. Repeatable.",
        ),
        _group_option("A Keystone group to which the namespaces in --assign may grant roles. Repeatable."),
        _ALLOW_SERVICES,
        _ANY_ROLE,
        Option(
            ["--keep-assigned"],
            is_flag=True,
            help="Keep the live ControlPlane's namespace assignments, quotas, and namespaces for KeystoneServices.",
        ),
        Option(["--whole-cacert"], is_flag=True, help="Include the whole CA bundle, not just Keystone's CA."),
        Option(
            ["--no-quota-endpoints"],
            is_flag=True,
            help="Do not add the catalog's URLs of Nova, Cinder and Neutron, which protect projects that are in use.",
        ),
        Option(["--without-secret"], is_flag=True, help="Print only the ControlPlane, to store in Git."),
        *verbs.CLUSTER,
    ],
)
def _init_plane(name: str, namespace: str | None, **given: Any) -> None:
    """Print a Secret and a ControlPlane for `kubectl apply -f -`.

    Like `openstack`, this command reads the admin credential from clouds.yaml, secure.yaml and the OS_* variables. It
    logs in once to test the credential. Nothing is applied.

    PLANE is NAMESPACE/NAME, as in my-cloud/mine, or NAME with -n.
    """
    given["assign"] = _with_parts(given["assign"], given)
    namespace, name = map(arguments.object_name, _parse_plane_name(name, namespace))
    from worker.cli.plane import init

    click.echo(init.manifests(namespace=namespace, name=name, **given), nl=False)


@plane.command(
    "update",
    params=[
        Argument(["name"], metavar="PLANE"),
        _NAMESPACE,
        Option(["--credential", "new_credential"], is_flag=True, help="Replace the admin credential with your own."),
        _OS_CLOUD,
        Option(["--auth-url"], metavar="URL", help="Keystone's new URL."),
        Option(
            ["--cacert"],
            metavar="FILE",
            shell_complete=verbs.complete_file,
            help="The CA certificates for Keystone. They replace the current ones.",
        ),
        Option(["--no-cacert"], is_flag=True, help="Remove the CA certificates, once Keystone uses a public CA."),
        Option(
            ["--quota-class"], type=arguments.object_name, metavar="NAME", help="The quota class to create or edit."
        ),
        Option(
            ["--quota", "limits"],
            type=quotas.parse_quota,
            multiple=True,
            metavar="SERVICE.KEY=LIMIT",
            help="A quota to add to the class, or to change. Repeatable.",
        ),
        Option(
            ["--remove-quota", "removed"],
            type=quotas.parse_quota_name,
            multiple=True,
            metavar="SERVICE.KEY",
            help="A quota to remove from the class. Repeatable.",
        ),
        Option(["--remove-class"], is_flag=True, help="Remove the class, which no assignment may use."),
        _DRY_RUN,
        *verbs.CLUSTER,
    ],
)
def _update(name: str, namespace: str | None, **given: Any) -> None:
    """Change the admin credential, URL or CA of a live ControlPlane, or one of its quota classes.

    --credential reads your credential as `openstack` does, from clouds.yaml or the OS_* variables, and tests it first.

    \b
    c5c3-orders plane update my-cloud/mine --credential --os-cloud admin
    c5c3-orders plane update mine --quota-class small --quota compute.cores=20
    """
    class_edit = {key: given.pop(key) for key in ("quota_class", "limits", "removed", "remove_class")}
    if any(class_edit.values()):
        _update_class(*_parse_plane_name(name, namespace), class_edit, given)
        return
    if given["os_cloud"] and not given["new_credential"]:
        raise click.UsageError("--os-cloud needs --credential.")
    if given["no_cacert"] and given["cacert"] is not None:
        raise click.UsageError("--cacert and --no-cacert are mutually exclusive.")
    if not (given["new_credential"] or given["no_cacert"]) and given["auth_url"] is None and given["cacert"] is None:
        raise click.UsageError(
            "Specify what to change: --credential, --auth-url URL, --cacert FILE, --no-cacert or --quota-class NAME."
        )
    namespace, name = _parse_plane_name(name, namespace)
    from worker.cli.plane import update

    update.run(namespace=namespace, name=name, **given)


def _update_class(namespace: str, name: str, edit: dict[str, Any], given: dict[str, Any]) -> None:
    options = {key: given.pop(key) for key in ("dry_run", "kubeconfig", "context")}
    if any(given.values()):
        raise click.UsageError("Edit a quota class in a command of its own.")
    if not edit["quota_class"] or bool(edit["limits"] or edit["removed"]) == edit["remove_class"]:
        raise click.UsageError(
            "Specify --quota-class NAME, with --quota or --remove-quota, or else with --remove-class."
        )
    quotas.reject_contradictions(edit["limits"])
    from worker.cli.plane import assign

    assign.run(assign.update_class, namespace=namespace, name=name, output="text", **options, **edit)


def _edit_command(name: str, *options: Parameter) -> Callable[[Callable[..., None]], click.Command]:
    params = [
        Argument(["name"], metavar="PLANE"),
        Argument(["entries"], type=arguments.parse_assignment, nargs=-1, metavar=f"[{_ENTRY}]..."),
        _NAMESPACE,
        *options,
        _DRY_RUN,
        verbs.output(),
        *verbs.CLUSTER,
    ]
    return plane.command(name, params=params)


@_edit_command(
    "assign",
    _group_option(
        "A Keystone group to which the namespaces may grant roles. DOMAIN defaults to the ControlPlane's domain."
        " Repeatable."
    ),
    _user_domain_option("A domain to whose users the namespaces may grant roles. Repeatable."),
    _project_option("An existing project that the namespaces may use, in addition to their current ones. Repeatable."),
    _PROJECT_DOMAIN,
    Option(
        ["--project-id"],
        type=arguments.project_id,
        metavar="ID",
        help="The ID of --project. Default: looked up in Keystone.",
    ),
    Option(
        ["--adopt-roles"], is_flag=True, help="Let orders take over the roles that allowed groups have on --project."
    ),
    Option(["--quota-class"], type=arguments.object_name, metavar="NAME", help="The class that gives the base quotas."),
    Option(
        ["--quota", "quotas"],
        type=quotas.parse_quota,
        multiple=True,
        metavar="SERVICE.KEY=LIMIT",
        help="A quota for each project that the namespaces create. SERVICE is compute, volume or network, and -1 means"
        " unlimited. Repeatable.",
    ),
    _for_project_option(
        "Apply --quota only to this project, instead of the namespace's value. An existing project gets quotas only"
        " with this option. Repeatable."
    ),
    _project_tag_option("A tag to add to each project that the namespaces create. Repeatable."),
    Option(
        ["--expires"],
        type=arguments.end_date,
        metavar="DATE",
        help="When to revoke the namespaces' access. A plain date means the end of that day in UTC.",
    ),
    Option(["-y", "--yes"], is_flag=True, help="Do not ask for confirmation if --expires is in the past."),
    Option(
        ["--retain-projects/--no-retain-projects"],
        default=None,
        help="Whether to keep the namespaces' projects when their orders are deleted, whatever their deletionPolicy.",
    ),
    _ALLOW_SERVICES,
    Option(
        ["--catalog-entries/--no-catalog-entries"],
        default=None,
        help="Whether the namespaces may order catalog entries.",
    ),
    _ANY_ROLE,
)
def _assign(name: str, namespace: str | None, **given: Any) -> None:
    """Allow namespaces to order from a live ControlPlane.

    Roles, groups and user domains that you specify replace those of an existing assignment, and are unchanged if you
    omit them. Projects and tags are added to the assignment. If a project was renamed, assign it under its new name.

    --quota adds or changes one quota, and keeps the others. If the ControlPlane has no URL for the service yet, the
    command takes it from Keystone's catalog. The operator sends the admin's token to that URL.

    NAMESPACE can be a prefix, such as 'pr-*'. An entry with the exact name overrides it, as does a longer prefix. Such
    an entry starts with the prefix's quotas, class, tags, end date and --retain-projects.

    \b
    c5c3-orders plane assign my-cloud/mine books=member --group staff@corp
    c5c3-orders plane assign my-cloud/mine books --project books
    c5c3-orders plane assign my-cloud/mine books --quota compute.cores=100
    c5c3-orders plane assign my-cloud/mine bio=member --user-domain uni
    c5c3-orders plane assign my-cloud/mine bio --quota-class small
    c5c3-orders plane assign my-cloud/mine bio --expires 2027-03-31
    c5c3-orders plane assign my-cloud/mine 'pr-*=member'
    """
    if not (given["entries"] or given["allow_services"]):
        raise click.UsageError(f"Specify the ControlPlane, followed by {_ENTRY} or --allow-services NAMESPACE.")
    for flag in ("catalog-entries", "retain-projects"):
        if given[flag.replace("-", "_")] is not None and not given["entries"]:
            raise click.UsageError(f"--{flag} and --no-{flag} need a {_ENTRY}.")
    if given["for_projects"] and any(is_prefix(entry.namespace) for entry in given["entries"]):
        raise click.UsageError(
            "--for-project cannot be used with a prefix, because any matching namespace could choose that project name."
            " Assign the project's namespace by name."
        )
    given["entries"] = _with_parts(given["entries"], given)
    namespace, name = _parse_plane_name(name, namespace)
    from worker.cli.plane import assign

    assign.run(assign.assign, namespace=namespace, name=name, **given)


@_edit_command(
    "unassign",
    _group_option("A group to remove. The namespaces stay assigned. Repeatable."),
    _user_domain_option("A user domain to remove. The namespaces stay assigned. Repeatable."),
    # Accept any name, so that an entry that no order can use can still be removed.
    _project_option(
        "An existing project to remove. The namespaces stay assigned. Repeatable.", arguments.keystone_name
    ),
    _PROJECT_DOMAIN,
    Option(["--adopt-roles"], is_flag=True, help="Remove only adoptRoles from --project."),
    Option(["--quota-class"], is_flag=True, help="Remove the quota class. OpenStack keeps the current limits."),
    Option(
        ["--quota", "quotas"],
        type=quotas.parse_quota_name,
        multiple=True,
        metavar="SERVICE.KEY",
        help="A quota to remove. The namespaces stay assigned, and OpenStack keeps the current limit. Repeatable.",
    ),
    _for_project_option(
        "Remove --quota, or else all quotas, from this project only. The namespace's values then apply. Repeatable.",
        arguments.keystone_name,
    ),
    _project_tag_option("A tag to remove from the assignment and its projects. Repeatable."),
    Option(["--expires"], is_flag=True, help="Remove the end date. Access that it has revoked stays revoked."),
    Option(
        ["--withdraw-services"],
        type=arguments.object_name,
        multiple=True,
        metavar="NAMESPACE",
        help="A namespace that may no longer order KeystoneServices. Repeatable.",
    ),
    Option(["--fall-back-to-prefix"], is_flag=True, help="Remove an entry even if a prefix then allows the namespace."),
)
def _unassign(name: str, namespace: str | None, **given: Any) -> None:
    """Remove namespaces, or only the named parts of their assignments, from a live ControlPlane.

    The affected orders are frozen: they are no longer provisioned, rotated or repaired. Nothing is deleted or revoked.
    Removing a quota freezes no order.

    \b
    c5c3-orders plane unassign my-cloud/mine books
    """
    if not (given["entries"] or given["withdraw_services"]):
        raise click.UsageError(f"Specify the ControlPlane, followed by {_ENTRY} or --withdraw-services NAMESPACE.")
    given["entries"] = _with_parts(given["entries"], given)
    namespace, name = _parse_plane_name(name, namespace)
    from worker.cli.plane import assign

    assign.run(assign.unassign, namespace=namespace, name=name, **given)


def _with_parts(entries: Sequence[Assignment], given: dict[str, Any]) -> list[Assignment]:
    """Returns the entries with the values of their options, such as --group, which it removes from `given`."""
    groups, names, limits, scope = (given.pop(key, ()) for key in ("groups", "projects", "quotas", "for_projects"))
    domain, id_ = (given.pop(key, None) or "" for key in ("project_domain", "project_id"))
    further = {key: value for key in _FURTHER_OPTIONS if (value := given.pop(key, None))}
    options = {"group": groups, "project": names, "quota": limits, "for-project": scope}
    options |= {_FURTHER_OPTIONS[key]: value for key, value in further.items()}
    for option, values in options.items():
        if values and not entries:
            raise click.UsageError(f"--{option} needs a {_ENTRY}.")
    if "adopt_roles" in further and not names:
        raise click.UsageError("--adopt-roles needs a --project.")
    if domain and not names:
        raise click.UsageError("--project-domain needs a --project.")
    if id_ and len(names) != 1:
        raise click.UsageError("--project-id needs exactly one --project.")
    quotas.reject_contradictions(limits)
    projects = tuple(ProjectName(name, domain, id_) for name in names)
    return [
        entry._replace(groups=groups, projects=projects, quotas=limits, for_projects=scope, **further)
        for entry in entries
    ]


def _parse_plane_name(text: str, namespace_flag: str | None) -> tuple[str, str]:
    """Returns the namespace and the name for `[NAMESPACE/]NAME`, or for `controlplane/NAME` as kubectl prints it."""
    namespace, _, name = text.rpartition("/")
    if namespace.lower() in ("controlplane", "controlplane.c5c3.io") and namespace != namespace_flag:
        namespace = ""
    named = arguments.argument_or_flag("namespace", arguments.namespace(namespace), namespace_flag)
    if namespace := named or verbs.context_namespace(click.get_current_context()):
        return namespace, name
    raise click.UsageError("No namespace specified for the ControlPlane. Add -n NAMESPACE, or write NAMESPACE/NAME.")
