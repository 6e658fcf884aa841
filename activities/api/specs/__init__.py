"""The spec and status of each kind of order, which repeat the validation of its CRD."""
