"""Maps an event to the orders that it concerns."""
