"""Random stories test one invariant: an order leaves foreign resources alone and removes all of its own."""
