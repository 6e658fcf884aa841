"""`c5c3-orders offboard`: revokes a namespace's access, and deletes what its team has left.

It deletes servers, so each way in which it could delete someone else's has a guard.

`team` decides which projects are the team's alone:

- A tenant can forge an order's status, so only the K-ORC Project of a KeystoneProject shows who created a project.
- A project stays if it is existing, disabled, a service's, or attributed only by a tag.
- It stays if another namespace's order uses it, or if another assignment allows it.
- People with a manual role may have resources in it, so it stays unless the administrator names it.
- A later namespace of the same name may be another team's, so only the recorded one is deleted.

`cleanup` limits what a cleanup can reach:

- An admin's cleanup deletes other projects' routers and load balancers, so it uses a member of only that project.
- It skips each resource that names another project, in case a policy shows such resources to members.
- Other projects may use a shared network or image, so its project stays unless the administrator names it.
- No token goes to a service that a tenant has registered.
- A foreign user with the temporary user's name is neither used nor deleted.
"""
