"""The wheel: its layout, and its installation beside packages of the same names."""
