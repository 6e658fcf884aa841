"""The admission corpus and the definitions that it tests."""
