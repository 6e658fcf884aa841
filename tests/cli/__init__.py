"""Tests of the command line, on prepared input and on a real stack with faults."""
