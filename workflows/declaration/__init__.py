"""The types in which a kind of order is declared, and the order in which its steps run."""
