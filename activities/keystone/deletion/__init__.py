"""How a Keystone resource is deleted, and confirmed gone.

`policy` decides when a child may be deleted, so that only the order's own resource goes. It keeps a project that has to
stay (`retention`) and a service that others use (`shared_services`), and waits briefly for the `consumers` of a Secret.
`confirmation` records each deletion, and repeats it unless K-ORC's receipt or a lookup shows that the resource is gone.
`revocation` does that for roles and application credentials, which K-ORC cannot find by an ID.
"""
