"""A step's view of an order's children: reads, watches, guarded writes and claims."""
