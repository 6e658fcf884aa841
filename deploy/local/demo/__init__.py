"""The demonstration: `python -m deploy.local.demo`."""
