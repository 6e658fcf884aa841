"""Makes the finalizers of a restored object work again.

K-ORC removes a finalizer by a server-side apply, which has no effect while another field manager owns it. A restore's
tool owns all that it has written. A teardown can repair that too, but only by waking K-ORC, which sends the whole spec.
"""

from __future__ import annotations

from copy import deepcopy

from activities.clients.kube.cluster import Object
from workflows.api.child import Child
from workflows.api.kinds import KORC_GROUP
from workflows.keystone import korc


def lost_finalizers_patch(child: Child) -> Object | None:
    """Returns the patch that adds K-ORC's own finalizer, which K-ORC does not set on an object that it skips."""
    if child.deleting or korc.has_korc_finalizer(child) or not (korc.is_idle(child) and korc.is_available(child)):
        return None
    return {"metadata": {"finalizers": [*child.metadata.finalizers, korc.finalizer(child.kind)]}}


def field_manager_patch(child: Child) -> Object | None:
    """Returns the patch after which only K-ORC's field managers own K-ORC's finalizers, or None if they do."""
    meta = child.metadata
    unowned = [name for name in meta.finalizers if name.startswith(f"{KORC_GROUP}/") and not meta.setters(name)]
    names = [*korc.restored_finalizers(child), *unowned]
    if not names:
        return None
    entries = deepcopy(list(meta.managed_fields))
    for name in names:
        key = f'v:"{name}"'
        for entry in entries:
            entry.get("fieldsV1", {}).get("f:metadata", {}).get("f:finalizers", {}).pop(key, None)
        # K-ORC uses one field manager for an object's own finalizer, and another for the finalizers on its
        # dependencies.
        manager = f"{name}controller/finalizer" if name == korc.finalizer(child.kind) else f"{name}controller"
        entries = [entry for entry in entries if (entry["manager"], entry["operation"]) != (manager, "Apply")]
        entries.append(
            {
                "manager": manager,
                "operation": "Apply",
                "apiVersion": child.kind.api_version,
                "fieldsType": "FieldsV1",
                "fieldsV1": {"f:metadata": {"f:finalizers": {key: {}}}},
            }
        )
    return {"metadata": {"managedFields": entries}}
