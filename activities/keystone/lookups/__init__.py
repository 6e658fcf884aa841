"""How the operator asks Keystone, although it has no identity client.

It creates a *probe*, a K-ORC import, and reads the result from its status. `collisions` asks whether a name is taken.
A gateway's 404 looks like a missing resource, so `existence` accepts that answer only if a *proof*, the import of
something that always exists, resolves afterward. `drift` asks about all of an order's resources during a resync, and
`findings` records and describes what has changed.
"""
