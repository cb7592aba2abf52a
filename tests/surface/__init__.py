"""Takes snapshots of what programs rely on in a release, and compares them (docs/reference/compatibility.md)."""
