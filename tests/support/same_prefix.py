"""Finds two namespaces in which orders of one name have the same child prefix, as a tenant with `pr-*` can."""

import hashlib
from functools import cache


@cache
def colliding_namespaces(kind, name):
    """The search takes about 80,000 hashes. A KeystoneService's hash omits the cluster."""
    cluster = "" if kind == "KeystoneService" else "/"
    seen = {}
    while True:
        namespace = f"pr-{len(seen) + 1}"
        digest = hashlib.sha256(f"{cluster}{namespace}/{name}".encode()).digest()[:4]
        if digest in seen:
            return seen[digest], namespace
        seen[digest] = namespace
