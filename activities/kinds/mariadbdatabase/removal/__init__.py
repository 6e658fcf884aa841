"""The compensations of a MariaDBDatabase. `workflows.mariadbdatabase.removal` makes the decisions.

1. `access.revoke_database_users` revokes the database users, and records what the order has (`..record`).
2. `children.stop_database_renewal` deletes the ExternalSecret.
3. `data.drop_or_retain_schema` deletes the other children and the record, after `replicas` has checked each server.
4. `children.delete_database_secret` deletes what remains.

If the order does not have its child prefix, only `stop_database_renewal` and `data.leave_schema` run.

Only the first compensation blocks the others, because access has to be revoked before anything is deleted. The later
ones do not wait for each other, so a controller that is down delays only its own children.

A journal lets a slow teardown skip its finished operations in the next attempt. It is only a cache. The last
compensation deletes it, so a teardown that waits for a controller checks everything again in each reconciliation.
"""
