"""Fixtures for the watcher's tests."""

from tests.support.watcher.engine import rig

__all__ = ["rig"]
