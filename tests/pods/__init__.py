"""The image and the chart on a node with a real kubelet. Only `make test-pods` runs these tests."""
