"""The workflow of every order: its loop, its phases, and when it reconciles next.

Temporal replays this package, so an edit can break running workflows. See `workflows.api.replay`.
"""
