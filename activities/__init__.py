"""Everything that the workflows call. docs/architecture.md describes the layers."""
