"""`plane update`: changes the admin credential, the URL or the CA of a live ControlPlane, and nothing else.

These values are spread over the ControlPlane's spec and its Secrets, and have to agree. The command collects them in an
`_PlaneUpdate`, and writes those that differ. The operator probes the result before K-ORC or a tenant receives it.
"""

import asyncio
from base64 import b64encode
from contextlib import closing
from dataclasses import dataclass, field, replace
from pathlib import Path

from activities.api.children.naming import keystone_name_key
from activities.api.kubernetes.kinds import CONTROL_PLANE, SECRET
from activities.api.kubernetes.secret import decode_value
from activities.api.planes.controlplane import ControlPlane, parse_plane_without_entries
from activities.api.planes.openbao import PLANE_NAME
from activities.api.text.commands import on_one_line
from activities.clients.kube.cluster import Cluster, Object
from activities.keystone.logins import clouds
from activities.kinds.controlplane.logins import password_ref, uses_clouds_yaml
from worker.cli.cluster.clients import CliClients
from worker.cli.commands import checked_settings, run_connected
from worker.cli.keystone import ca_bundle, config, login, stored_credential
from worker.cli.output.errors import CommandError, print_stderr
from worker.cli.output.suggestions import cli
from worker.cli.plane import credential, live


@dataclass
class _PlaneUpdate:
    """The values to write.

    external, admin  fields of `spec.services.keystone.external` and of `spec.korc.adminCredential`
    secrets          the values for each Secret, by its name
    """

    external: Object = field(default_factory=dict)
    admin: Object = field(default_factory=dict)
    secrets: dict[str, dict[str, str]] = field(default_factory=dict, repr=False)

    def store(self, secret: str, key: str, value: str) -> None:
        self.secrets.setdefault(secret, {})[key] = value


def run(
    *,
    namespace: str,
    name: str,
    new_credential: bool,
    os_cloud: str | None,
    auth_url: str | None,
    cacert: str | None,
    no_cacert: bool,
    dry_run: bool,
    kubeconfig: Path | None,
    context: str | None,
) -> None:
    """Runs the command, and prints one line for each changed object. Raises CommandError."""
    clients = CliClients(None, checked_settings(), kubeconfig, context)

    async def work() -> list[str]:
        management = (await clients.clusters()).management
        raw = await live.read(management, namespace, name)
        plane = parse_plane_without_entries(raw)
        await _check_updatable(management, plane)
        update = _PlaneUpdate()
        if auth_url is not None:
            update.external["authURL"] = config.with_v3_path(auth_url, "--auth-url is not a URL")
        if new_credential:
            await _set_credential(update, management, plane, os_cloud)
        elif auth_url is not None and uses_clouds_yaml(plane):
            await _set_clouds_yaml_url(update, management, plane)
        if cacert is not None:
            _set_ca(update, plane, cacert)
        if no_cacert:
            update.external["caBundleSecretRef"] = None
        changes = await _write(management, raw, update, dry_run=dry_run)
        if no_cacert:
            # Remove the key last, because the ControlPlane would not be Ready while its spec names a missing key.
            changes += await _remove_stored_ca(management, plane, dry_run=dry_run)
        return changes

    changes = run_connected(clients, work)
    for change in changes:
        print(on_one_line(change) + (" (dry run)" if dry_run else ""), flush=True)
    if not changes:
        print(f"ControlPlane {namespace}/{name} already has these values", flush=True)
    if not dry_run:
        print_stderr(f"To test the ControlPlane's settings now: {cli()} resync ControlPlane:{namespace}/{name}")


async def _check_updatable(management: Cluster, plane: ControlPlane) -> None:
    if not plane.external:
        raise CommandError(
            f"ControlPlane {plane.key} has no external Keystone, so it has no credential, URL or CA to update"
        )
    if uses_clouds_yaml(plane):
        return
    name = plane.managed_cred_ref["secretName"]
    korcs = await management.get(SECRET, plane.namespace, name)
    if korcs is not None and PLANE_NAME not in (korcs["metadata"].get("labels") or {}):
        raise CommandError(
            f"ControlPlane {plane.key} takes its credential from Secret {name}, which was created manually. Edit that"
            " Secret, or let the operator manage it as docs/earlier-upgrades.md describes"
        )


async def _set_credential(update: _PlaneUpdate, management: Cluster, plane: ControlPlane, os_cloud: str | None) -> None:
    """Logs in with the caller's credential, and stores it with the ControlPlane's own URL, region and interface."""
    cloud = replace(config.load(os_cloud, plane.endpoint_type), region=plane.region)
    session, token = await asyncio.to_thread(login.connect, cloud)
    with closing(session.session):
        admin = login.admin_of(cloud, token)
        can_lapse = await asyncio.to_thread(login.can_become_inactive, session, cloud, admin.user_id)

    # Check the new credential before writing it, because a wrong one would stop all orders and overwrite one that may
    # still work.
    record = await stored_credential.record_of(management, plane)
    # Allow a different Keystone if the URL changes too, because the operator then requires a confirmation.
    is_moving = "authURL" in update.external
    if record is not None and not is_moving and record.keystone_id not in (token.role_ids or ()):
        raise CommandError(
            f"nothing was changed, because {cloud.auth_url} is not the Keystone of ControlPlane {plane.key}. Select"
            " another cloud with --os-cloud, or add --auth-url to move the ControlPlane"
        )
    if keystone_name_key(admin.project_domain) != keystone_name_key(plane.admin_domain):
        raise CommandError(
            f"nothing was changed, because project {admin.project!r} is in domain {admin.project_domain!r}. Log in to a"
            f" project in the ControlPlane's domain, {plane.admin_domain!r}"
        )
    if admin.restricted:
        print_stderr(f"warning: {login.RESTRICTED}; {login.UNRESTRICT}")
    if can_lapse:
        print_stderr(f"warning: {login.INACTIVITY}; {login.inactivity_exemption_advice(cloud, admin.user_id)}")

    secret, old_key = password_ref(plane)
    if credential.needs_clouds_yaml(cloud, admin):
        entry = replace(clouds.Cloud.from_plane(plane), auth_url=update.external.get("authURL", plane.auth_url))
        key, value = clouds.DOCUMENT, credential.render_clouds_yaml(entry, cloud, admin)
    else:
        key = "password" if uses_clouds_yaml(plane) else old_key
        value = cloud.auth["password"]
    update.store(secret, key, value)
    update.admin = {"userName": admin.user, "projectName": admin.project}
    if key != old_key:
        update.admin["passwordSecretRef"] = {"name": secret, "key": key}
        await _keep_ca(update, management, plane)
        print_stderr(
            f"The previous credential stays in key {old_key} of Secret {plane.namespace}/{secret}. Once the"
            " ControlPlane is Ready with the new one, revoke the previous credential in Keystone and remove that key."
        )


async def _keep_ca(update: _PlaneUpdate, management: Cluster, plane: ControlPlane) -> None:
    """Names the CA that is stored beside a `clouds.yaml`, because it is not read beside a password."""
    secret, _ = password_ref(plane)
    _, bundle = plane.keystone_bundle
    if uses_clouds_yaml(plane) and not bundle.name and await _read_secret_value(management, plane, clouds.CACERT):
        update.external["caBundleSecretRef"] = {"name": secret, "key": clouds.CACERT}


async def _set_clouds_yaml_url(update: _PlaneUpdate, management: Cluster, plane: ControlPlane) -> None:
    secret, key = password_ref(plane)
    text = await _read_secret_value(management, plane, key)
    update.store(secret, key, credential.with_auth_url(text, plane.cloud_name, update.external["authURL"]))


def _set_ca(update: _PlaneUpdate, plane: ControlPlane, path: str) -> None:
    ca_bundle.check(path)
    pem = ca_bundle.read_whole_bundle(path, "--cacert").pem
    _, bundle = plane.keystone_bundle
    if bundle.name:
        update.store(bundle.name, bundle.key or "ca.crt", pem)
    else:
        secret, _ = password_ref(plane)
        update.store(secret, clouds.CACERT, pem)
        update.external["caBundleSecretRef"] = {"name": secret, "key": clouds.CACERT}


async def _remove_stored_ca(management: Cluster, plane: ControlPlane, *, dry_run: bool) -> list[str]:
    """Removes the CA beside the admin credential, which a `clouds.yaml` uses even if the spec names no bundle.

    A bundle in another Secret stays, because it may have other users.
    """
    name, _ = password_ref(plane)
    secret = await management.get(SECRET, plane.namespace, name)
    if secret is None or clouds.CACERT not in (secret.get("data") or {}):
        return []
    await _patch_secret(management, secret, {clouds.CACERT: None}, dry_run=dry_run)
    return [f"Secret {plane.namespace}/{name}: removed {clouds.CACERT}"]


async def _read_secret_value(management: Cluster, plane: ControlPlane, key: str) -> str:
    """Returns a value of the Secret with the admin credential, or "" if it is missing."""
    name, _ = password_ref(plane)
    return decode_value(await management.get(SECRET, plane.namespace, name), key)


async def _write(management: Cluster, plane: Object, update: _PlaneUpdate, *, dry_run: bool) -> list[str]:
    """Writes the values that differ, Secrets first. Returns a description of each changed object."""
    namespace, name = plane["metadata"]["namespace"], plane["metadata"]["name"]
    spec = plane["spec"]
    external = _changed_values(update.external, spec["services"]["keystone"].get("external"))
    admin = _changed_values(update.admin, (spec.get("korc") or {}).get("adminCredential"))
    patch: Object = {}
    if external:
        patch["services"] = {"keystone": {"external": external}}
    if admin:
        patch["korc"] = {"adminCredential": admin}
    # Validate the patch with a dry run first, so that the Secrets stay unchanged if the API server rejects it.
    if patch:
        await management.patch(CONTROL_PLANE, namespace, name, {"spec": patch}, dry_run=True)

    changes = []
    for secret, values in update.secrets.items():
        if keys := await _write_secret(management, namespace, secret, values, dry_run=dry_run):
            changes.append(f"Secret {namespace}/{secret}: updated {', '.join(keys)}")
    if patch:
        await management.patch(CONTROL_PLANE, namespace, name, {"spec": patch}, dry_run=dry_run)
        _warn_if_managed(f"ControlPlane {namespace}/{name}", plane)
        changes.append(f"ControlPlane {namespace}/{name}: updated {', '.join([*external, *admin])}")
    return changes


async def _write_secret(
    management: Cluster, namespace: str, name: str, values: dict[str, str], *, dry_run: bool
) -> list[str]:
    """Sets these keys, and keeps the Secret's other keys. Returns the keys that have changed."""
    encoded = {key: b64encode(value.encode()).decode() for key, value in values.items()}
    secret = await management.get(SECRET, namespace, name)
    if secret is None:
        if not dry_run:
            await management.create(SECRET, {"metadata": {"name": name, "namespace": namespace}, "data": encoded})
        return list(encoded)
    changed = _changed_values(encoded, secret.get("data"))
    if changed:
        await _patch_secret(management, secret, changed, dry_run=dry_run)
    return list(changed)


async def _patch_secret(management: Cluster, secret: Object, data: Object, *, dry_run: bool) -> None:
    meta = secret["metadata"]
    body = {"metadata": {"uid": meta["uid"]}, "data": data}
    await management.patch(SECRET, meta["namespace"], meta["name"], body, dry_run=dry_run)
    _warn_if_managed(f"Secret {meta['namespace']}/{meta['name']}", secret)


def _changed_values(desired: Object, current: Object | None) -> Object:
    return {key: value for key, value in desired.items() if (current or {}).get(key) != value}


def _warn_if_managed(title: str, changed: Object) -> None:
    if tool := live.managing_tool(changed):
        print_stderr(
            f"warning: {tool} manages {title}, and will undo this change. Make the same change in the source manifest"
        )
