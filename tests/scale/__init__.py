"""`make scale`: the cost of the product among thousands of orders."""
