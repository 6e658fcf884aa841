"""Tests on real API servers. The other controllers are fakes."""
