"""The children of an order, whatever their controller: manifests, state and removal."""
