"""Decides on the restored logins. They may have been replaced since the backup, and the cluster does not show that."""

from __future__ import annotations

from activities.clients.kube.cluster import Object
from worker.cli.restore.inventory import order_of
from workflows.api.child import Child
from workflows.api.kinds import BROKER_USER, KEYSTONE_SERVICE, KORC_APPLICATION_CREDENTIAL, KORC_USER, SECRET
from workflows.children.manifests import REQUESTED, REVOKED, read_requested_generation
from workflows.delivery.overlap import RESTORED
from workflows.keystone import korc
from workflows.keystone.provision import adoption
from workflows.logins import passwords


def new_password_patch(user: Child) -> Object | None:
    """Returns the patch that requests a User's next password, as `rotate --now` does. None for any other child."""
    order = order_of(user)
    if user.kind != KORC_USER or order is None or user.deleting:
        return None
    if not adoption.is_managed(user) or adoption.declares_temporary_name(user):
        return None
    if order.kind == KEYSTONE_SERVICE.kind:
        request = {passwords.GENERATION: ""}
    else:
        request = {REQUESTED: str(max(passwords.generation_of(user) + 1, read_requested_generation(user)))}
    # Mark the restored password as revoked. It may no longer work, so there is no reason to delay its replacement.
    request[REVOKED] = str(passwords.generation_of(user))
    if request.items() <= user.metadata.annotations.items():
        return None
    return {"metadata": {"annotations": request}}


def kept_password_patch(secret: Child) -> Object | None:
    """Returns the patch after which a service's hidden password counts as delivered, as it may be since the backup."""
    if secret.kind != SECRET or order_of(secret) is None or not secret.metadata.annotations.get(passwords.HIDDEN):
        return None
    return {"metadata": {"annotations": {passwords.HIDDEN: ""}}}


def restored_marker_patch(child: Child) -> Object | None:
    """Returns the patch after which an application credential or a broker's user is replaced. None for others."""
    if child.kind not in (KORC_APPLICATION_CREDENTIAL, BROKER_USER) or order_of(child) is None:
        return None
    if child.deleting or "import" in child.spec or RESTORED in child.metadata.annotations:
        return None
    return {"metadata": {"annotations": {RESTORED: "true"}}}


def withdrawing_login(secret: Child) -> Object | None:
    """Returns the patch that takes a user's login from K-ORC, until the order writes it again. None for other children.

    K-ORC would create revoked application credentials again, or repeat an old password until the user is locked out.
    """
    is_login = secret.kind == SECRET and secret.metadata.name.endswith(korc.USERS_LOGIN)
    if not is_login or order_of(secret) is None or korc.CLOUDS_YAML not in secret.data:
        return None
    return {"data": {korc.CLOUDS_YAML: None}}
