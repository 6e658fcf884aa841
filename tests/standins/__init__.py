"""Tests that the stand-ins behave like the real controllers."""
