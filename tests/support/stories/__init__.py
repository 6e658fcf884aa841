"""Random sequences of events around orders, with the rules that must hold after each."""
