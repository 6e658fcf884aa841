"""The retry policies of activities. They are apart from `payloads`, which the CLI imports without the Temporal SDK."""

from datetime import timedelta

from temporalio.common import RetryPolicy

RETRY = RetryPolicy(
    initial_interval=timedelta(milliseconds=500),
    backoff_coefficient=2.0,
    maximum_interval=timedelta(seconds=8),
    maximum_attempts=6,
)
"""Retries for about 20 seconds. The workflow then reports the failure and tries again after a pause."""
ONCE = RetryPolicy(maximum_attempts=1)
"""For an order that has been failing for minutes. Retries within seconds would only add cost."""

POLL_RETRY = RetryPolicy(
    initial_interval=timedelta(seconds=10), backoff_coefficient=1.0, maximum_interval=timedelta(hours=2)
)
"""A poll repeats until something changes. Each attempt sets `next_retry_delay`, up to the maximum."""
