"""Creates and changes a managed child without taking over a foreign resource."""
