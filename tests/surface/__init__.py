"""Takes snapshots of what programs rely on in a release, and compares them (docs/compatibility.md)."""
