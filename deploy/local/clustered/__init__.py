"""The parts of a clustered stack: `make demo CLUSTERED=1`. A part replaces the ordinary part of the same name.

Each system's nodes are `<system>-0`, `<system>-1` and so on. Its load balancer has the name and the ports of the
ordinary server, so the other parts and the tests find it in the same place.
"""
