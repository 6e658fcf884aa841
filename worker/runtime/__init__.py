"""What worker, watcher and command line share: their start, the Temporal client and telemetry."""
