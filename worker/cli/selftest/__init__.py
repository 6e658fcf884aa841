"""`c5c3-orders selftest`: takes one team through its whole life, with the rights of a tenant."""
