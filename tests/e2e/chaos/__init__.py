"""Random faults, on a stack of their own, because the auditor takes all leftovers for its own."""
