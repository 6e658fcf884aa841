"""Reads the application credentials that the steps have created."""

from tests.support.tenants import Tenant

ID = "application_credential_id"


def valid(tenant: Tenant) -> list[int]:
    """The generations in Keystone."""
    return sorted(int(name.rpartition("-v")[2]) for name in tenant.keystone.names("ApplicationCredential"))
