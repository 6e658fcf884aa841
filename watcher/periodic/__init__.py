"""The jobs that signal orders without an event."""
