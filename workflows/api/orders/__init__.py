"""The models of each kind's spec and status. `deploy/crds` has their definitions."""
