"""The workflow of a ControlPlane."""
