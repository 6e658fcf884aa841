"""Everything about a MariaDBDatabase except its workflows."""
