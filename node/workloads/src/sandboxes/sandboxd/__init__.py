"""Runs the sandboxes of one machine. See docs/design/sandboxes.md."""
