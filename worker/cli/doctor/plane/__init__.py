"""The checks of each ControlPlane, and of the systems that it names."""
