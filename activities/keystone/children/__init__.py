"""How a K-ORC child is created, adopted and updated.

K-ORC adopts any Keystone resource that has a child's name. So `provisioning` first checks that the name is free and
claims it, and `adoption` creates the resource under a temporary name, or with a tag, that shows whose it is. `updates`
applies the same care to later writes. `lifecycle` has the states and writes of any child, and `ids` records each
Keystone ID where a backup keeps it.
"""
