"""`plane init`: prints the manifests of a plane, which are one Secret with the admin's login, and the ControlPlane.

K-ORC does not read that Secret, so a new credential is probed before it takes effect.

Applying a plane replaces its list of assignments as a whole. So the command warns if the live plane has namespaces that
the output lacks, and adds them with `--keep-assigned`. The same applies to their quotas. The live `quotaEndpoints`
are always kept, because projects that are in use would otherwise lose their protection.
"""

import json
from base64 import b64encode
from collections.abc import Mapping, Sequence
from contextlib import closing
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import CONTROL_PLANE
from activities.api.kubernetes.meta import Meta
from activities.api.planes.controlplane import ControlPlane, parse_plane_without_entries
from activities.api.planes.prefixes import is_prefix
from activities.clients.kube.cluster import Object
from activities.keystone.logins import clouds
from activities.kinds.controlplane.logins import FILE_SECRET, password_ref
from worker.cli.arguments import Assignment
from worker.cli.cluster import assignments
from worker.cli.keystone import ca_bundle, config, login
from worker.cli.keystone.ca_bundle import CaBundle
from worker.cli.keystone.config import AdminCloud
from worker.cli.keystone.login import RESTRICTED, UNRESTRICT, AdminIdentity
from worker.cli.manifests import printing
from worker.cli.output.errors import CommandError, print_stderr
from worker.cli.output.names import join_truncated, qualified_namespace
from worker.cli.output.suggestions import cli
from worker.cli.plane import credential, entry_quotas, quota_endpoints, roles
from worker.cli.plane.assignment_editor import AssignmentEditor, EditEffect

_RELEASE = "2025.2"
"""The definition requires a release. Nothing reads it for an External plane."""
_NAMED = 3
"""The number of namespaces that a warning names."""
_ANNOTATION_BYTES = 255 * 1024
"""A plain `kubectl apply` copies the object into an annotation, and all annotations may have 256 KiB."""


def manifests(
    *,
    name: str,
    namespace: str,
    os_cloud: str | None,
    interface: str | None,
    assign: Sequence[Assignment],
    allow_services: Sequence[str],
    any_role: bool,
    keep_assigned: bool,
    whole_cacert: bool,
    no_quota_endpoints: bool,
    without_secret: bool,
    kubeconfig: Path | None,
    context: str | None,
) -> str:
    """Logs in as the admin, and returns the YAML of the Secret and the ControlPlane. Raises CommandError."""
    checked_roles = [] if any_role else roles.role_names_in(assign)
    roles.reject_privileged(checked_roles)
    cloud = config.load(os_cloud, interface)
    # List before and after the login, so that an entry that is created or deleted in the meantime is also found.
    entries = [] if no_quota_endpoints else _entry_services([], kubeconfig, context)
    session, token = login.connect(cloud)
    with closing(session.session):
        admin = login.admin_of(cloud, token)
        roles.warn_of_unknown(session, cloud.auth_url, checked_roles)
        in_ldap = login.seems_to_be_in_ldap(session, cloud, admin)
        can_lapse = login.can_become_inactive(session, cloud, admin.user_id)
    ca = _select_ca_bundle(cloud, admin, whole_bundle=whole_cacert)
    live = _live_plane(namespace, name, kubeconfig, context, required=keep_assigned)

    print_stderr(_summary(cloud, admin, ca))
    _warn_about_login(cloud, admin, in_ldap=in_ldap, chose_interface=interface is not None)
    if can_lapse:
        print_stderr(f"warning: {login.INACTIVITY}; {login.inactivity_exemption_advice(cloud, admin.user_id)}")
    editor = _build_assignments(live, assign, allow_services, keep=keep_assigned)
    secret, plane = _secret_and_plane(name, namespace, cloud, admin, ca.pem)
    # Omit empty lists, so that `plane assign` can manage them while a GitOps tool applies the rest of the manifest.
    if editor.services:
        plane["spec"]["korc"]["serviceRegistrations"] = {"allowedNamespaces": editor.services}
    if editor.entries:
        plane["spec"]["namespaceAssignments"] = editor.entries
    if editor.classes:
        plane["spec"]["quotaClasses"] = editor.classes
    urls = AssignmentEditor.from_plane(live or {}).endpoints
    if not no_quota_endpoints:
        parsed = parse_plane_without_entries({**plane, "spec": {**plane["spec"], "quotaEndpoints": urls}})
        catalog = token.service_catalog.catalog or ()
        entries = _entry_services(entries, kubeconfig, context)
        urls |= quota_endpoints.for_new_plane(parsed, catalog, entries, ca.pem)
    if urls:
        plane["spec"]["quotaEndpoints"] = urls
    if len(json.dumps(plane, separators=(",", ":"))) > _ANNOTATION_BYTES:
        print_stderr("warning: a ControlPlane of this size needs `kubectl apply --server-side --force-conflicts`")
    return printing.as_yaml([plane] if without_secret else [secret, plane])


def _select_ca_bundle(cloud: AdminCloud, admin: AdminIdentity, *, whole_bundle: bool) -> CaBundle:
    if not cloud.auth_url.startswith("https:"):
        return CaBundle("", "none (no TLS)")
    public = CaBundle("", "none (assumed: K-ORC and the tenants trust public CAs)")
    if not cloud.ca_file:
        return public
    if whole_bundle:
        return ca_bundle.read_whole_bundle(cloud.ca_file)
    needed = ca_bundle.read_needed_certificates(cloud.ca_file, cloud.auth_url, admin.endpoints[cloud.interface])
    # REQUESTS_CA_BUNDLE is often set machine-wide, so do not pin the ControlPlane to a public root CA found that way.
    if "cacert" in cloud.assumed and ca_bundle.is_public(needed.pem):
        return public
    return needed


def _summary(cloud: AdminCloud, admin: AdminIdentity, ca: CaBundle) -> str:
    def mark(setting: str) -> str:
        return " (assumed)" if setting in cloud.assumed else ""

    facts = (
        f"user {admin.user!r} in domain {admin.user_domain!r}{mark('user_domain_id')}",
        f"project {admin.project!r} in domain {admin.project_domain!r}{mark('project_domain_id')}",
        f"region {admin.region!r}" + ("" if cloud.region else " (assumed: the only one)"),
        f"interface {cloud.interface}{mark('interface')}",
        f"CA: {ca.summary}",
    )
    return f"logged in at {cloud.auth_url} with {cloud.source}: {', '.join(facts)}"


def _warn_about_login(cloud: AdminCloud, admin: AdminIdentity, *, in_ldap: bool, chose_interface: bool) -> None:
    if admin.restricted:
        print_stderr(f"warning: {RESTRICTED}; {UNRESTRICT}")
    if in_ldap:
        print_stderr(
            f"warning: tenant users are created in the domain of the admin project, {admin.project_domain!r}. That"
            " domain seems to be in LDAP, where Keystone rejects new users with 403. Log in to a project in an SQL"
            " domain"
        )
    if cloud.service_region not in ("", admin.region):
        print_stderr(
            f"warning: tenants receive region {admin.region!r} instead of {cloud.service_region!r}, because a"
            " ControlPlane uses one region for Keystone and all other services. To use"
            f" {cloud.service_region!r}, add an identity endpoint in that region and remove identity_region_name"
        )

    public = admin.endpoints.get("public", "")
    hosts = {interface: urlsplit(url).netloc for interface, url in admin.endpoints.items()}
    host = urlsplit(cloud.auth_url).netloc
    if cloud.interface != "public" and not chose_interface:
        remedy = f"If tenants can reach it, confirm with --interface {cloud.interface}"
        if public:
            remedy += f", or use OS_AUTH_URL={public} and --interface public"
        print_stderr(
            f"warning: tenants receive the {cloud.interface} interface, which they might not be able to reach. {remedy}"
        )
    elif cloud.interface == "public" and host != hosts["public"] and host in hosts.values():
        print_stderr(f"warning: tenants receive {cloud.auth_url}, which is not the public endpoint {public}")


def _live_plane(
    namespace: str, name: str, kubeconfig: Path | None, context: str | None, *, required: bool
) -> Object | None:
    """Returns the plane that the cluster has, or None. An unreachable cluster is an error only if it is `required`."""
    try:
        return printing.read(CONTROL_PLANE, namespace, name, kubeconfig, context)
    except printing.Unreachable as error:
        if not required:
            return None
        raise CommandError(f"the live ControlPlane cannot be read: {error}") from None


def _entry_services(known: list[Child] | str, kubeconfig: Path | None, context: str | None) -> list[Child] | str:
    """Adds the Services of the cluster's catalog entries, of which it has none without K-ORC, or returns an error."""
    if isinstance(known, str):
        return known
    try:
        return known + (printing.ask(quota_endpoints.services_of_entries, kubeconfig, context) or [])
    except printing.Unreachable as error:
        return str(error)


def _build_assignments(
    live: Object | None, assign: Sequence[Assignment], allow_services: Sequence[str], *, keep: bool
) -> AssignmentEditor:
    before = AssignmentEditor.from_plane(live or {})
    editor = (
        AssignmentEditor.from_plane(live) if keep and live else AssignmentEditor([], [], namespace=before.namespace)
    )
    editor.classes = before.classes
    # Keep each end date, because access would otherwise outlast it without a warning.
    dates = {} if keep else before.end_dates
    editor.assign([each._replace(expires=dates.get((each.namespace, each.cluster), "")) for each in assign])
    editor.allow_services(allow_services)
    for change in editor.changes:
        if change.effect is EditEffect.ASSIGNED and is_prefix(change.namespace):
            print_stderr(assignments.access_warning(change.namespace, change.cluster))
    for description in editor.left_under_prefix(before.assignments):
        print_stderr(f"warning: applying this removes an entry, but {description}")
    if removed := sorted(_assignment_labels(before) - _assignment_labels(editor)):
        print_stderr(
            f"warning: applying this can freeze the orders of {join_truncated(removed, _NAMED)}, which the live"
            " ControlPlane allows. Add --keep-assigned to keep these assignments"
        )
    elif not (editor.entries or editor.services):
        print_stderr(f"warning: no namespace is assigned yet. Add --assign, or run `{cli()} plane assign` later")
    if not keep:
        _warn_about_project_settings(before)
    return editor


def _warn_about_project_settings(live: AssignmentEditor) -> None:
    names = [qualified_namespace(each.namespace, each.cluster) for each in live.assignments]
    entries = dict(zip(names, live.entries, strict=True))
    if places := [place for place, entry in entries.items() if entry_quotas.describe(entry) or "quotaClass" in entry]:
        print_stderr(
            f"warning: applying this can remove the quotas of {join_truncated(places, _NAMED)}, so that new projects"
            " get the cloud's defaults. Add --keep-assigned to keep these quotas"
        )
    if places := [
        place for place, entry in entries.items() if entry.get("projectTags") or entry.get("allowedUserDomains")
    ]:
        print_stderr(
            f"warning: applying this can remove the projectTags and allowedUserDomains of"
            f" {join_truncated(places, _NAMED)}. Add --keep-assigned to keep them"
        )
    if places := [place for place, entry in entries.items() if entry.get("retainProjects")]:
        print_stderr(
            f"warning: applying this can remove retainProjects from {join_truncated(places, _NAMED)}, so that tenants"
            " can delete their projects. Add --keep-assigned to keep that setting"
        )


def _assignment_labels(editor: AssignmentEditor) -> set[str]:
    """Returns a label for each consent, such as `shop`, `shop@edge (groups)` or `shop (services)`.

    Comparing the labels of two planes shows which consents one of them lacks.
    """
    places = {f"{namespace} (services)" for namespace in editor.services}
    for assignment, entry in zip(editor.assignments, editor.entries, strict=True):
        named = qualified_namespace(assignment.namespace, assignment.cluster)
        places.add(named)
        if entry.get("allowedGroups"):
            places.add(f"{named} (groups)")
        if entry.get("allowedProjects"):
            places.add(f"{named} (projects)")
    return places


def _secret_and_plane(
    name: str, namespace: str, cloud: AdminCloud, admin: AdminIdentity, ca: str
) -> tuple[Object, Object]:
    """Returns the Secret with the admin's login, and the ControlPlane without its lists of namespaces."""
    defaults = ControlPlane(metadata=Meta(name=name, namespace=namespace))
    fields: dict[str, Any] = {
        "userName": admin.user,
        "projectName": admin.project,
        "domainName": admin.project_domain,
        "cloudCredentialsRef": defaults.cred_ref,
    }
    if not credential.needs_clouds_yaml(cloud, admin):
        secret_name, key = password_ref(defaults)
        fields["passwordSecretRef"] = {"name": secret_name, "key": key}
        secret = _secret(namespace, secret_name, {key: cloud.auth["password"], clouds.CACERT: ca})
    else:
        entry = clouds.Cloud(
            name=defaults.cloud_name, auth_url=cloud.auth_url, region=admin.region, interface=cloud.interface
        )
        values = {clouds.DOCUMENT: credential.render_clouds_yaml(entry, cloud, admin), clouds.CACERT: ca}
        fields["passwordSecretRef"] = {"name": FILE_SECRET, "key": clouds.DOCUMENT}
        secret = _secret(namespace, FILE_SECRET, values)
    external: dict[str, Any] = {"authURL": cloud.auth_url, "endpointType": cloud.interface}
    if ca:
        external["caBundleSecretRef"] = {"name": secret["metadata"]["name"], "key": clouds.CACERT}
    plane = {
        "apiVersion": CONTROL_PLANE.api_version,
        "kind": CONTROL_PLANE.kind,
        "metadata": {"name": name, "namespace": namespace},
        "spec": {
            "openStackRelease": _RELEASE,
            "region": admin.region,
            "services": {"keystone": {"mode": "External", "external": external}},
            "korc": {"adminCredential": fields},
        },
    }
    return secret, plane


def _secret(namespace: str, name: str, values: Mapping[str, str]) -> dict[str, Any]:
    data = {key: b64encode(value.encode()).decode() for key, value in values.items() if value}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": namespace}, "data": data}
