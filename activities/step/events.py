"""Creates Kubernetes Events on the management cluster."""

from __future__ import annotations

import logging
from datetime import UTC, datetime

from activities.clients.errors import ClusterError, Conflict
from activities.clients.kube.cluster import Object
from activities.step.context import StepContext
from workflows.api.kinds import EVENT
from workflows.reconcile.observed import fingerprint
from workflows.reconcile.times import rfc3339

_log = logging.getLogger(__name__)


async def record_event(ctx: StepContext, about: Object, reason: str, message: str) -> bool:
    """Creates an Event, at most once for each order, reason and generation of the spec. True if it is the first.

    about  the Event's `involvedObject`, whose namespace gets the Event
    """
    if ctx.read_only:
        return False
    order = ctx.inputs.order
    now = rfc3339(datetime.now(UTC))
    # The uid alone does not identify the order, because the administrator of a target cluster can copy it.
    identity = fingerprint(f"{ctx.inputs.ref.workflow_id} {order.uid}".encode())[:32]
    body = {
        "metadata": {"name": f"{identity}.{order.generation}.{reason.lower()}", "namespace": about["namespace"]},
        "involvedObject": about,
        "type": "Normal",
        "reason": reason,
        "message": message,
        "source": {"component": "c5c3-orders"},
        "count": 1,
        "firstTimestamp": now,
        "lastTimestamp": now,
    }
    try:
        await ctx.writer.create(EVENT, body)
    except Conflict:
        # An earlier attempt of this step has already created the Event.
        return False
    except ClusterError as error:
        # Only log the error, because an exceeded quota on Events, for example, must not stop the step.
        _log.warning("failed to record event %s: %s", reason, error, extra=ctx.log)
    return True
