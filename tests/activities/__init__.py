"""Tests of the activities, against real services where possible."""
