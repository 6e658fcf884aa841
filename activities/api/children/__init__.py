"""An order's children: their names and manifests, who owns them, their state, and their removal."""
