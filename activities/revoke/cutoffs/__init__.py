"""What `revoke` does to Keystone's resources, to databases and to vhosts. Each kind declares which of these apply."""
