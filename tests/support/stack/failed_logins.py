"""Counts the failed logins that Keystone has recorded."""

import asyncio

from deploy.local.parts import mariadb


async def failures(tenant):
    """Keystone's count of the user's wrong passwords."""
    query = ("SELECT failed_auth_count FROM keystone.local_user WHERE name = %s", (tenant.name,))
    ((count,),) = await asyncio.to_thread(mariadb.execute, tenant.stage.stack, query)
    return count or 0
