"""Everything about a ControlPlane except its workflows."""
