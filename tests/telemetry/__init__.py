"""Tests of metrics, alerts, runbook, dashboard, traces at a real collector, and log lines."""
