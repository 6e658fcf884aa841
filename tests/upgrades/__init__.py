"""Tests of worker upgrades and other changes while orders are running."""
