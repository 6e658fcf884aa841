"""The terms of a reconciliation: order, gate, observed state, decision, verdict and condition."""
