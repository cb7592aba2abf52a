"""Contract ABIs, peer protocols and environment variables, read from the source tree."""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .facts import Surface, fact
from .release import Release

#: The folders of the crates that the binary is made of.
PRODUCT = ["node", "provider-adapters", "signers", "cloud"]


def rust_files(folder: Path) -> Iterator[tuple[Path, str]]:
    """The Rust files below `folder` with their text, without tests and comments."""
    for file in sorted(folder.rglob("*.rs")):
        if not {"tests", "tests.rs", "benches", "examples"} & set(file.relative_to(folder).parts):
            text = re.sub(r"(?ms)^#\[cfg\(test\)]\n(?:pub\(\w+\) )?mod \w+ \{.*?^}", "", file.read_text())
            yield file, re.sub(r"(?m)^\s*//.*\n| // .*", "", text)


def contracts(release: Release) -> Surface:
    """Functions, events and errors by their signatures, with what they return and the names that clients decode to."""
    surface: Surface = {}
    for file in sorted((release.source / "contracts/abi").glob("[A-Z]*.json")):
        artifact = json.loads(file.read_text())
        surface[file.stem] = fact("contract")
        for entry in artifact["abi"]:
            inputs = entry.get("inputs", [])
            item = f"{file.stem} {entry.get('name', entry['type'])}({abi_types(inputs, named=False)})"
            returns = f"returns ({abi_types(entry['outputs'], named=True)})" if entry.get("outputs") else None
            takes = f"takes ({abi_types(inputs, named=True)})" if inputs else None
            surface[item] = fact(entry["type"], entry.get("stateMutability"), takes, returns)
    return surface


def abi_types(parameters: list[dict[str, Any]], named: bool) -> str:
    """A parameter list as Solidity writes it."""
    written = []
    for parameter in parameters:
        kind = parameter["type"].replace("tuple", f"({abi_types(parameter.get('components', []), named)})")
        words = [kind, "indexed" if parameter.get("indexed") else "", parameter["name"]] if named else [kind]
        written.append(" ".join(filter(None, words)))
    return ",".join(written)


def protocols(release: Release) -> Surface:
    """The names of libp2p protocols and gossip topics; `{}` stands for the market or the shard."""
    names = strings(release, r'"(/sublet/[^"\s]+)"')
    return {re.sub(r"\{\w*}", "{}", name): fact("protocol") for name in names}


def environment(release: Release) -> Surface:
    """The environment variables that the binary reads, and the prefix of those that set configuration keys."""
    return {name: fact("variable") for name in strings(release, r'"(SUBLET_[A-Z_]+)"')}


def strings(release: Release, pattern: str) -> set[str]:
    """All matches in the product's code."""
    texts = (text for folder in PRODUCT for _, text in rust_files(release.source / folder))
    return {match for text in texts for match in re.findall(pattern, text)}
