"""Downloads or builds the programs of the local stack."""
