"""The reconciliation code that all kinds share."""
