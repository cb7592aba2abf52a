"""The keys of `node.toml` and their types, read from the binary's answers to wrong values.

No probe has a `chain.rpc_url`, so none is a configuration that a node could start with.
"""

import re
import tempfile
from pathlib import Path

from .facts import Surface, fact
from .release import Release

#: In a key's path: an element of an array, and an entry of a table whose names the user chooses.
ELEMENT, ENTRY = "[]", "*"
#: Keys that the parser accepts without listing them.
UNLISTED: dict[tuple[str, ...], list[str]] = {("provider", "aws"): ["provider"]}


def take(release: Release) -> Surface:
    """Walks all tables, starting at the top."""
    surface: Surface = {}
    pending = keys(release, ())
    while pending:
        path = pending.pop()
        said = complaint(release, path)
        if "unknown field" in said:
            continue
        kind = type_of(said)
        surface[" ".join(["node.toml", *path])] = fact(kind)
        if kind == "table":
            pending += keys(release, path)
        elif kind in ("array", "map"):
            pending.append((*path, ELEMENT if kind == "array" else ENTRY))
    return surface


def has_key(release: Release, path: tuple[str, ...]) -> bool:
    """Whether the release knows a key."""
    return "unknown field" not in complaint(release, path)


def keys(release: Release, table: tuple[str, ...]) -> list[tuple[str, ...]]:
    """The keys that the parser suggests in place of an unknown one."""
    known = complaint(release, (*table, "no_such_key")).partition("unknown field `no_such_key`")[2]
    return [(*table, key) for key in re.findall(r"`(\w+)`", known) + UNLISTED.get(table, [])]


def complaint(release: Release, path: tuple[str, ...]) -> str:
    """What the binary says to a file with nothing but the value `true` at `path`."""
    value = "true"
    for key in reversed(path[1:]):
        value = f"[{value}]" if key == ELEMENT else f'{{ "{key}" = {value} }}'
    with tempfile.TemporaryDirectory() as home:
        Path(home, "node.toml").write_text(f"{path[0]} = {value}\n")
        return release.run("--home", home, "faucet").stderr


def type_of(complaint: str) -> str:
    """The type of a key, by what the parser says to the value `true`."""
    if "missing field" in complaint:
        return "boolean"
    if "wanted string or table" in complaint:
        return "string"
    expected = re.search(r"invalid type: boolean `true`, expected (.*)", complaint)
    if expected is None:
        raise ValueError(f"cannot tell the type of a key from: {complaint}")
    kinds = {
        r"struct ": "table",
        r"a map": "map",
        r"a sequence": "array",
        r"[ui](\d+|size)\b": "integer",
        r"f\d+": "float",
    }
    return next((kind for start, kind in kinds.items() if re.match(start, expected[1])), "string")
