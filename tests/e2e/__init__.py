"""Tests on the whole real stack."""
