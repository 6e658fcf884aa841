"""`c5c3-orders credentials`: prints one key of an order's delivered Secret.

It reads with the caller's own login, and never with that of a target cluster's registration.
"""

import base64
import re
import sys

from activities.api.kubernetes.kinds import EXTERNAL_SECRET, SECRET
from activities.api.kubernetes.meta import Meta
from activities.api.orders.declaration import OrderKind
from activities.api.orders.identity import OrderRef
from activities.api.text.commands import CONTROL_CHARACTERS
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Object
from activities.delivery.secret import delivered_name
from worker.cli.arguments import MANAGEMENT
from worker.cli.cluster import orders
from worker.cli.cluster.clients import CliClients, is_forbidden
from worker.cli.output.errors import CommandError, print_stderr

MAIN_KEYS = ("clouds.yaml", "transport_url", "url")
"""The keys that hold a whole login. A Secret has at most one."""


async def run(clients: CliClients, *, ref: OrderRef, key: str) -> int:
    data = await read_delivered_secret(clients, ref)
    chosen = key or next((name for name in MAIN_KEYS if name in data), "")
    keys = ", ".join(sorted(data))
    if not chosen:
        raise CommandError(f"specify a key after {ref.workflow_id}. Available keys: {keys}", 2)
    if chosen not in data:
        raise CommandError(f"the Secret of {ref.workflow_id} has no key {chosen!r}, only {keys}")
    value = base64.b64decode(data[chosen])
    if sys.stdout.isatty():
        value = _for_terminal(value)
    sys.stdout.buffer.write(value)
    sys.stdout.flush()
    if chosen == "clouds.yaml" and "cacert" in data and sys.stderr.isatty():
        print_stderr("Keystone uses a private CA. Also save the key cacert to a file, and set OS_CACERT to its path")
    return 0


def _for_terminal(value: bytes) -> bytes:
    """Returns the value with a final newline. Raises CommandError if it could control the terminal."""
    if CONTROL_CHARACTERS.search(re.sub("\r?\n|\t", "", value.decode(errors="surrogateescape"))):
        raise CommandError("the value contains control characters, so it is not printed. Redirect the output to a file")
    return value if value.endswith(b"\n") else value + b"\n"


async def read_delivered_secret(clients: CliClients, ref: OrderRef) -> dict[str, str]:
    """Returns the data of the order's Secret, in base64. Raises CommandError if the order has delivered none."""
    kind = clients.declaration(ref.kind)
    name = delivered_name(ref)
    if not _delivers_secret(kind, ref, name):
        others = ", ".join(other.name for other in clients.registry if _delivers_secret(other, ref, name))
        raise CommandError(f"a {ref.kind} does not deliver a Secret. These kinds do: {others}", 2)
    if ref.cluster:
        remedy = f"omit {ref.cluster}, and connect to that cluster directly with --context or --kubeconfig"
        raise CommandError(
            f"credentials are read with your own permissions, not through a cluster registration: {remedy}", 2
        )
    cluster = await orders.home(clients, ref)
    order = orders.order_of(kind.resource, MANAGEMENT, await orders.require_order(clients, cluster, ref))
    try:
        secret = await cluster.get(SECRET, ref.namespace, name)
    except ClusterError as error:
        if is_forbidden(error):
            raise CommandError(f"you do not have permission to read the Secret {ref.namespace}/{name}") from None
        raise
    if secret is None or not secret.get("data") or not _is_delivered_by_order(kind, ref, order.uid, secret):
        raise CommandError(f"{ref.workflow_id} has not delivered a Secret ({order.cause})")
    if not order.ready:
        print_stderr(f"warning: {ref.workflow_id} is not Ready, so the credential may not work ({order.cause})")
    return dict(secret["data"])


def _delivers_secret(kind: OrderKind, ref: OrderRef, name: str) -> bool:
    return any(marked == name for _, marked in kind.marks(ref, "").unprefixed_children)


def _is_delivered_by_order(kind: OrderKind, ref: OrderRef, uid: str, secret: Object) -> bool:
    """True if this order has delivered the Secret.

    A Secret of that name may also come from a person, or from an order of another kind that has the same name.
    """
    meta = Meta.model_validate(secret["metadata"])
    marks = kind.marks(ref, uid)
    # If External Secrets writes the Secret, its owner is the order's ExternalSecret and not the order itself.
    if (EXTERNAL_SECRET, meta.name) in marks.unprefixed_children:
        owners = [(owner.get("kind"), owner.get("name")) for owner in meta.owner_references]
        return (EXTERNAL_SECRET.kind, meta.name) in owners
    return marks.owns_delivered_secret(meta)
