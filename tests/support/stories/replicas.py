"""Adds a replica to the MariaDB of a story."""

from activities.api.kubernetes.kinds import MARIADB


async def with_replica(story, servers=2):
    """Gives the MariaDB further servers, and returns the last."""
    await story.admin.patch(
        MARIADB, story.plane, "mariadb", {"spec": {"galera": {"enabled": True}, "replicas": servers}}
    )
    story.engine.members = [story.mariadb, *(story.mariadb.replica() for _ in range(1, servers))]
    return story.engine.members[-1]
