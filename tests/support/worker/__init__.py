"""Processes, proxies and toy workflows for the worker's tests."""
