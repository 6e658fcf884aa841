"""The account block: its project, user, password and roles."""
