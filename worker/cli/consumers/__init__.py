"""Finds workloads that still use a replaced credential, for `doctor` and `explain`."""
