"""The clients of Kubernetes and OpenBao. Watcher and command line use them too, and they import no kind."""
