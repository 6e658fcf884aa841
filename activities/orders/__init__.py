"""The activities that all kinds share."""
