"""The commands that print manifests for `kubectl apply`: `install` and `new`."""
