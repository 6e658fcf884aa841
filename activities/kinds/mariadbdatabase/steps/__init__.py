"""The steps of a MariaDBDatabase, and their reads and writes."""
