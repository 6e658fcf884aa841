"""The Secret beside an order, its backup in OpenBao, and rotation with an overlap."""
