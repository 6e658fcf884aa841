"""The checks of the orders, of the systems that they need, and of what they have left."""
