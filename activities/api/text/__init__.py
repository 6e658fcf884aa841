"""Parses and formats text: durations, users' documents, suggested commands and HTTP responses."""
