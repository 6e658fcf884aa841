"""The steps and the removal of a MariaDBDatabase."""
