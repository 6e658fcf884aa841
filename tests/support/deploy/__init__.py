"""Runs Helm, Prometheus and the builds of image and wheel."""
