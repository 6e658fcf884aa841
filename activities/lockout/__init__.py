"""The work of a lockout, which takes the access of one namespace away or gives it back."""
