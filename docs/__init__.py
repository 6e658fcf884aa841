"""The documentation: Markdown pages and generated tables."""
