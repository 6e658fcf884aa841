"""What people and programs see of an order in Temporal: handlers, replies, retries and search attributes."""
