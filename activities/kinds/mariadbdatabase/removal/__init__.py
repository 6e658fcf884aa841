"""The stages that remove a MariaDBDatabase. `workflows.mariadbdatabase.removal` makes the decisions.

1. `access.revoke_users` revokes the database users.
2. `children.stop_fetching` deletes the ExternalSecret.
3. `data.remove_schema` drops or retains the schema, after `replicas` has checked each server.
4. `children.delete_leftovers` deletes what remains.

If another order has the same child prefix, only `stop_fetching` and `data.leave_schema` run.

Only the first stage blocks the others, because access has to be revoked before anything is deleted. The later stages do
not wait for each other, so a controller that is down delays only its own children.

The stages record finished operations in a journal, so that a slow removal resumes in its next attempt. The last stage
deletes the journal, so a removal that still waits for a controller then checks everything again in each reconciliation.

If the ControlPlane is gone, no later reconciliation follows. Requests to OpenBao then get a short timeout, and their
errors are only logged.
"""
