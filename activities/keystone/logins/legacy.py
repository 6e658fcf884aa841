"""Serves logins that earlier releases or CobaltCore have made, so that an upgrade neither rotates nor rewrites them.

Their application credentials do not record their roles, and their `clouds.yaml` always names the internal interface.
"""

from dataclasses import replace

from activities.api.steps.decision import Write, annotate, reference_to
from activities.keystone.logins.clouds import Cloud, quote_yaml
from activities.keystone.logins.generations import ROLES, Generations


def record_roles(generations: Generations) -> tuple[Write, ...]:
    """Annotates a live credential that has no record of its roles with the roles that are bound now."""
    child = generations.credentials.get(generations.live)
    if child is None or child.deleting or ROLES in child.metadata.annotations or not generations.terms.roles:
        return ()
    return (annotate(reference_to(child), ROLES, generations.terms.role_list),)


def with_delivered_interface(cloud: Cloud, document: str, secret: str) -> Cloud:
    """Keeps `endpoint_type: internal` in a delivered `clouds.yaml` until the next rotation changes the file anyway.

    document  the `clouds.yaml` that was delivered last
    secret    the current password, or the secret of the current application credential
    """
    is_current = f": {quote_yaml(secret)}\n" in document
    if is_current and "\n    endpoint_type: internal\n" in document:
        return replace(cloud, interface="internal")
    return cloud
