"""All I/O of the steps: the clients, reads and writes. The decisions are made in `workflows`."""
