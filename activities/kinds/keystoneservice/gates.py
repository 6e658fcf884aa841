"""Checks that a namespace may register services, and that an account is not the admin of the ControlPlane."""

from activities.api.children.naming import keystone_name_key
from activities.api.orders import gates
from activities.api.orders.identity import OrderRef
from activities.api.orders.verdict import WAIT_SECONDS, not_ready
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.plane_spec import describe_unknown_keys
from activities.api.specs.keystoneservice import Account
from activities.api.steps.decision import Decision
from activities.kinds.keystoneservice import reasons
from activities.kinds.keystoneservice.manifests import ServiceOrder


def check_registration_allowed(order: OrderRef, plane_key: str, plane: ControlPlane | None) -> gates.GateFailure | None:
    """Returns why the order is frozen, or None if its ControlPlane allows the namespace to register services."""
    if plane is None:
        return gates.plane_not_found(plane_key)
    if plane.registers(order.namespace):
        mistake = describe_unknown_keys(plane.spec.korc.service_registrations.unknown_keys)
        if mistake and plane.for_new_order and not plane.is_own_namespace(order.namespace):
            return gates.assignment_invalid(plane, "The field spec.korc.serviceRegistrations", mistake)
        return gates.check_plane_valid(plane)
    return gates.GateFailure(
        reason=reasons.NAMESPACE_NOT_ALLOWED,
        message=(
            f"ControlPlane {plane_key} does not allow namespace {order.namespace!r} to register services. The order is"
            " frozen until the namespace is added to the ControlPlane's"
            " spec.korc.serviceRegistrations.allowedNamespaces."
        ),
        requeue_after=WAIT_SECONDS,
    )


def names_admin(order: ServiceOrder, account: Account) -> bool:
    """True if the account's user is the plane's admin. Such an account is refused, even with `adopt`."""
    plane = order.plane
    same_user = keystone_name_key(account.effective_user(order.ref.name)) == keystone_name_key(plane.admin_user)
    return same_user and keystone_name_key(account.effective_domain(plane)) == keystone_name_key(plane.admin_domain)


def reject_admin_account(order: ServiceOrder, account: Account, *, may_own: bool) -> Decision:
    """Refuses an account that names the plane's admin.

    may_own  True if the order has a managed User, or if it is unknown whether it has. The message then warns that
             deleting the order would delete the admin
    """
    plane = order.plane
    name = account.effective_user(order.ref.name)
    if may_own:
        remedy = (
            "The order may already own this user, so deleting the order could delete the ControlPlane's admin."
            " Configure a separate user in the ControlPlane's spec.korc.adminCredential."
        )
    else:
        remedy = "Delete this order and create it under another name; the user and domain names are immutable."
    message = (
        f"User {name!r} in domain {account.effective_domain(plane)!r} is the admin of ControlPlane {plane.key}"
        " (userName and domainName of its spec.korc.adminCredential). Managing this user would change its password and"
        f" lock the ControlPlane out. {remedy}"
    )
    return Decision(verdict=not_ready(reasons.ACCOUNT_READY, reasons.ACCOUNT_COLLISION, message, requeue_after=None))
