"""Pure tests of the single conditions that guard a deletion, an adoption, a grant or a revocation.

Most tests show a state in which the decision acts, and then change one fact at a time. `make mutants` finds the
conditions that lack such a test.
"""
