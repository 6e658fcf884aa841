"""Takes the access of one namespace away for `c5c3-orders revoke`, or that of an orphan, and gives it back.

The request is a Lease (`activities.api.revoke.request`), because a tenant can pause or remove its orders. Each pass of
`steps` finds the `orders` by their children, and runs the `cutoffs` of their kinds. `decide` moves the request to its
next phase. The workflow's type, its activity and the Lease's labels have "lockout" in their stored names.
"""
