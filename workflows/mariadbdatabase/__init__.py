"""The workflows of a MariaDBDatabase."""
