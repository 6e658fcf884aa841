"""`make mutants`: removes one guard or operand at a time, and lists the removals that no quick test notices.

mutmut and cosmic-ray drop no single operands, and would run far more tests for each mutant. Here, a first run records
the tests in which each condition decides. Only those tests can kill its mutant. Mutants exist only in the memory of a
forked pytest process, so code that Temporal's sandbox imports again is not mutated.
"""
