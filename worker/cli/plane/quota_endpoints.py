"""Takes the URLs for `spec.quotaEndpoints` from Keystone's catalog.

The worker sends the admin's token to these URLs, so none may be an address that a tenant has chosen. A tenant does that
with a KeystoneCatalogEntry. Ownership is read from K-ORC's Services in all namespaces, and not from the orders. Those
objects are on the management cluster for every ControlPlane and target cluster, and they outlive a removed order.

A service that a KeystoneService has registered is accepted, because its namespace may request any role anyway.
"""

import asyncio
import re
from collections.abc import Sequence
from typing import Any, NamedTuple, cast

from keystoneauth1.identity import v3
from os_service_types import ServiceTypes

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import KORC_SERVICE
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.plane_spec import SERVICE_NAMES
from activities.api.steps.decision import parse_child
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from activities.keystone import korc
from activities.keystone.children import ids
from worker.cli.cluster import assignments
from worker.cli.keystone import ca_bundle, stored_credential
from worker.cli.output.errors import CommandError, print_stderr

Catalog = Sequence[dict[str, Any]]

_OFFICIAL_TYPES = {"compute": "compute", "volume": "block-storage", "network": "network"}
_ENTRY_SUFFIX = "-catalogentry-service"
"""The end of the name of a KeystoneCatalogEntry's Service. Unlike a label, a name cannot be removed."""


class _Endpoint(NamedTuple):
    service_id: str
    type: str
    name: str
    url: str


async def look_up(management: Cluster, plane: ControlPlane, services: Sequence[str]) -> dict[str, str]:
    """Returns the URL of each service. Raises CommandError, with the command that sets the URLs manually."""
    if not services:
        return {}
    try:
        # List before and after, so that an entry that is created or deleted in the meantime is also found.
        ordered_endpoints = await services_of_entries(management)
        catalog = await _read_catalog(management, plane)
        ordered_endpoints += await services_of_entries(management)
    except (CommandError, ClusterError) as error:
        raise _advice_to_set_manually(plane, dict.fromkeys(services, str(error))) from None

    urls, problems = {}, {}
    for service in services:
        endpoints = _preferred_endpoints(catalog, plane, service)
        if problem := _describe_problem(endpoints, ordered_endpoints, plane, service):
            problems[service] = problem
        else:
            urls[service] = endpoints[0].url
    if problems:
        raise _advice_to_set_manually(plane, problems)
    return urls


def for_new_plane(
    plane: ControlPlane, catalog: Catalog, entry_services: Sequence[Child] | str, ca_pem: str
) -> dict[str, str]:
    """Returns the safe URLs of the services that the plane has none for, and warns about each of the others.

    entry_services  the Services of the cluster's catalog entries, or why they are unknown
    """
    urls, problems = {}, {}
    for service in (service for service, url in plane.spec.quota_endpoints if not url):
        endpoints = _preferred_endpoints(catalog, plane, service)
        problem = _describe_problem(
            endpoints, () if isinstance(entry_services, str) else entry_services, plane, service
        )
        url = endpoints[0].url if endpoints else ""
        if problem:
            problems[service] = problem
        elif isinstance(entry_services, str):
            problems[service] = f"the cluster cannot confirm that no tenant has registered it ({entry_services})"
        elif url.startswith("http:") and plane.auth_url.startswith("https:"):
            problems[service] = f"{url} would receive the admin's token without TLS"
        elif url.startswith("https:") and not ca_bundle.can_verify(url, ca_pem):
            problems[service] = f"{url} is unreachable from here, or the ControlPlane's CA does not verify it"
        else:
            urls[service] = url
    if urls:
        print_stderr(
            "to check whether a project is in use before deleting it, the operator sends the admin's token to"
            f" {', '.join(urls.values())}. Add --no-quota-endpoints to prevent that"
        )
    for service, problem in problems.items():
        print_stderr(
            f"warning: projects are deleted without asking {SERVICE_NAMES[service]} whether they are in use, because"
            f" spec.quotaEndpoints.{service} is left out: {problem}"
        )
    return urls


async def _read_catalog(management: Cluster, plane: ControlPlane) -> Catalog:
    """Returns the catalog in the admin's token, where Keystone has filled in the admin's project ID."""
    async with stored_credential.admin_session(management, plane) as (session, _):
        token = await asyncio.to_thread(cast(v3.Auth, session.auth).get_access, session)
    return token.service_catalog.catalog or ()


def plaintext_warnings(plane: ControlPlane, services: Sequence[str]) -> list[str]:
    """Warns about each of these services that lacks TLS although Keystone has it."""
    return [
        f"warning: Keystone uses HTTPS, but the admin's token is sent unencrypted to {url}. To change that, edit"
        f" spec.quotaEndpoints.{service}"
        for service, url in plane.spec.quota_endpoints
        if service in services and url.startswith("http:") and plane.auth_url.startswith("https:")
    ]


async def services_of_entries(management: Cluster) -> list[Child]:
    listed = (await management.list(KORC_SERVICE))["items"]
    return [parse_child(KORC_SERVICE, raw) for raw in listed if raw["metadata"]["name"].endswith(_ENTRY_SUFFIX)]


def _preferred_endpoints(catalog: Catalog, plane: ControlPlane, service: str) -> list[_Endpoint]:
    """Returns the endpoints of the official type, or else those of the first alias that has any."""
    usable = [
        _Endpoint(row["id"], row["type"], row.get("name", ""), assignments.without_project_id(endpoint["url"]))
        for row in catalog
        for endpoint in row.get("endpoints") or ()
        if (endpoint.get("region_id"), endpoint.get("interface")) == (plane.region, plane.endpoint_type)
    ]
    if service == "volume":
        # The type alone does not show the version: `volume` has been used for all three.
        usable = [each for each in usable if each.type != "volumev2" and re.search("[^/]/v3(/|$)", each.url)]
    for type_ in ServiceTypes().get_all_types(_OFFICIAL_TYPES[service]):
        if endpoints := [each for each in usable if each.type == type_]:
            return endpoints
    return []


def _describe_problem(
    endpoints: Sequence[_Endpoint], ordered_endpoints: Sequence[Child], plane: ControlPlane, service: str
) -> str:
    """Returns the reason why the URL of these endpoints cannot be used, or an empty string."""
    if not endpoints:
        version = " for API v3" if service == "volume" else ""
        return (
            f"the catalog has no {plane.endpoint_type} endpoint of type {_OFFICIAL_TYPES[service]!r}{version} in region"
            f" {plane.region!r}"
        )
    for endpoint in endpoints:
        if owner := next((child for child in ordered_endpoints if _owns(child, endpoint)), None):
            return (
                f"the service {endpoint.name!r} of type {endpoint.type!r} belongs to a KeystoneCatalogEntry (K-ORC"
                f" Service {owner.metadata.namespace}/{owner.metadata.name}), so a tenant can choose its address"
            )
    first, *others = dict.fromkeys(endpoint.url for endpoint in endpoints)
    if others:
        return f"the catalog has several URLs of type {endpoints[0].type!r}: {', '.join([first, *others])}"
    if not re.fullmatch(r"https?://[^\s?#@]+", first):
        return f"the URL of the service {endpoints[0].name!r} is not a plain HTTP or HTTPS URL"
    return ""


def _owns(child: Child, endpoint: _Endpoint) -> bool:
    if endpoint.service_id in (child.status.id, ids.recorded_id(child)):
        return True
    # A restored child may have no ID yet. K-ORC then adopts the service that has its type and name.
    declared = korc.declared_resource(child)
    return (declared.get("type"), declared.get("name")) == (endpoint.type, endpoint.name)


def _advice_to_set_manually(plane: ControlPlane, problems: dict[str, str]) -> CommandError:
    # The CRD rejects the placeholder, so the command sends no token anywhere if it is pasted unchanged.
    command = assignments.patch_command(plane, dict.fromkeys(problems, "URL"))
    return CommandError(
        f"nothing was changed, because no URL for {' and '.join(problems)} could be taken from the catalog:"
        f" {'; '.join(dict.fromkeys(problems.values()))}",
        extra_lines=[
            "set the URL manually, and then repeat the command. Replace URL with an address that you trust with the"
            f" admin's token: {command}"
        ],
    )
