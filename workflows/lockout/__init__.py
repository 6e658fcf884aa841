"""The workflow that carries out a lockout, and its decisions. `workflows.api.lockout` has the record."""
