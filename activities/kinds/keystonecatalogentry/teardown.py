"""The compensation of a KeystoneCatalogEntry."""

from activities.api.children.removal import RemovalDecision
from activities.engine.context import StepContext
from activities.engine.steps import compensation
from activities.engine.teardown import delete_children
from activities.kinds.keystonecatalogentry import decide, kind


@compensation(kind.KIND, "delete endpoints and service")
async def remove_catalog_entry(ctx: StepContext) -> RemovalDecision:
    return await delete_children(ctx, *decide.CHILDREN)
