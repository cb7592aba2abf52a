"""The public items of the library crates, read from their rustfmt-formatted source without compiling it.

Items are named by the innermost public module around them. An item that a library re-exports from another crate of
the workspace counts as its own. Items made by macros, trait bounds of `impl` blocks and auto traits are not seen.
"""

import re
import tomllib
from dataclasses import replace
from pathlib import Path

from .facts import REQUIRED, Surface, fact
from .release import Release
from .sources import rust_files

LIBRARIES = [
    "market",
    "infra",
    "identity",
    "node/api",
    "contracts/bindings",
    "provider-adapters/api",
    "provider-adapters/aws",
    "provider-adapters/hypervisor",
    "provider-adapters/incus",
]
#: A top-level item: its attributes, its head, and its indented body.
ITEM = re.compile(
    r"^((?:#\[.*\n(?:[ )].*\n)*)*)((?:pub|impl)\b[^\n]*\n(?:(?:[ )\]{]|where).*\n|\n(?= ))*)", re.MULTILINE
)
FUNCTION = r"((?:const |async )*)fn (\w+)((?:[^{;]|; \w+])*)([{;])"


def take(release: Release) -> Surface:
    """All library crates that the release has. A blanket implementation counts for each type that meets its bound."""
    return libraries(release.source, LIBRARIES)


def libraries(source: Path, folders: list[str]) -> Surface:
    """The crates in these folders of the workspace at `source`."""
    surface: Surface = {}
    blankets: list[tuple[str, str, str]] = []
    for crate in folders:
        surface |= library(source, crate)
        for _, text in rust_files(source / crate / "src"):
            blankets += re.findall(r"(?m)^impl<(\w+): (\w+)> (\w+) for \1 ", text)
    for _, bound, implied in blankets:
        has, gets = f" impl {bound} for ", f" impl {implied} for "
        surface |= {item.replace(has, gets): value for item, value in surface.items() if has in item}
    return surface


def library(source: Path, crate: str) -> Surface:
    """One crate, with what it re-exports from its own modules and from other crates of the workspace."""
    root = source / crate / "src"
    files = {module_of(file.relative_to(root)): text for file, text in rust_files(root)}
    members = workspace_crates(source)
    surface: Surface = {}
    for module, text in files.items():
        prefix = "::".join((crate, *public_part(module, files)))
        for other, names in re.findall(r"(?m)^pub use (\w+)::([^;]+);", text):
            if other in members:
                surface |= adopted(library(source, members[other]), names, crate, prefix)
    types = set(re.findall(r"(?m)^pub (?:struct|enum) (\w+)", "".join(files.values())))
    types |= {item.split()[1] for item, value in surface.items() if value.type in ("struct", "enum")}
    for module, text in files.items():
        surface |= parse(crate, "::".join(public_part(module, files)), text, types)
    for module, text in files.items():
        if module and public_part(module, files) == module:
            for path, names in re.findall(r"(?m)^pub use crate::([\w:]+)::(\w+|{[^}]*});", text):
                home = "::".join((crate, *public_part(tuple(path.split("::")), files)))
                surface |= re_exported(surface, home, re.findall(r"\w+", names), "::".join((crate, *module)))
    for module, text in files.items():
        if public_part(module, files) == module:
            for name, alias in re.findall(r"(?m)^pub use self::([A-Z]\w*) as (\w+);", text):
                surface = with_type_alias(surface, name, alias)
    for name, alias in re.findall(r"(?m)^pub use (\w+) as (\w+);", files[()]):
        surface |= module_alias(surface, crate, name, alias)
    return surface


def with_type_alias(surface: Surface, name: str, alias: str) -> Surface:
    """The surface with a renamed type under both its names. Signatures use the alias, as the releases wrote them."""
    word = re.compile(rf"\b{name}\b")
    renamed = {item: replace(value, type=word.sub(alias, value.type)) for item, value in surface.items()}
    return renamed | {word.sub(alias, item): value for item, value in renamed.items()}


def module_alias(surface: Surface, crate: str, name: str, alias: str) -> Surface:
    """The facts about a public module at the root of a crate, as facts about its alias."""
    module = re.compile(rf"^({re.escape(crate)}(?:::| )){name}(?= |::|$)")
    return {module.sub(rf"\g<1>{alias}", item): value for item, value in surface.items() if module.match(item)}


def workspace_crates(source: Path) -> dict[str, str]:
    """The folder of each crate of the workspace, by its name in Rust code."""
    dependencies = tomllib.loads((source / "Cargo.toml").read_text())["workspace"]["dependencies"]
    local = {name: entry for name, entry in dependencies.items() if isinstance(entry, dict) and "path" in entry}
    return {name.replace("-", "_"): entry["path"] for name, entry in local.items()}


def adopted(other: Surface, imported: str, crate: str, module: str) -> Surface:
    """The facts about the items of another crate that `pub use` names, as facts about a `module` of `crate`.

    `imported` is the text after the other crate's name, such as `{Config, prices::Dollars as Usd}`.
    """
    names = {name: alias or name for name, alias in re.findall(r"(\w+)(?: as (\w+))?\s*(?=[,}]|$)", imported)}
    surface: Surface = {}
    for item, value in other.items():
        path = item.partition(" ")[2]
        if found := re.fullmatch(r"(impl \w+ for )(\w+)()|()(\w+)(::.*)", path):
            before, name, after = (part for part in found.groups() if part is not None)
            owner = crate
        else:
            before, name, after = path.partition(re.split(r"\W", path)[0])
            owner = module
        if name in names:
            surface[f"{owner} {before}{names[name]}{after}"] = value
    return surface


def re_exported(surface: Surface, home: str, names: list[str], module: str) -> Surface:
    """The facts about these items of `home`, as facts about the `module` that re-exports them."""
    return {
        module + item.removeprefix(home): value
        for item, value in surface.items()
        if item.startswith(f"{home} ") and item.split()[1].removesuffix("()") in names
    }


def module_of(file: Path) -> tuple[str, ...]:
    """The path of a file's module; empty for the crate's root."""
    return tuple(part for part in file.with_suffix("").parts if part not in ("lib", "mod"))


def public_part(module: tuple[str, ...], files: dict[tuple[str, ...], str]) -> tuple[str, ...]:
    """The path up to the first private module: code may move between private modules."""
    for depth, name in enumerate(module):
        if f"pub mod {name};" not in files.get(module[:depth], ""):
            return module[:depth]
    return module


def parse(crate: str, module: str, text: str, types: set[str]) -> Surface:
    """The public items of one file. `types` are the crate's public types, whose `impl` blocks may be in any module."""
    surface: Surface = {}
    public = types - set(re.findall(r"(?m)^(?:pub\(\w+\) )?(?:struct|enum) (\w+)", text))
    prefix = f"{crate}::{module}" if module else crate
    for attributes, item in ITEM.findall(text):
        if found := re.match(r"pub (struct|enum|trait) (\w+)", item):
            kind, name = found.groups()
            surface[f"{prefix} {name}"] = fact(kind)
            members = trait_members(item) if kind == "trait" else type_members(kind, attributes, item)
            surface |= {f"{prefix} {name} {member}": value for member, value in members.items()}
            for derived in re.findall(
                r"\w+", "".join(re.findall(r"#\[derive\(([^)]*)", attributes)).replace("\n", " ")
            ):
                surface[f"{crate} impl {derived} for {name}"] = fact("implementation")
        elif found := re.match(r"impl(?:<.*?>)? (?:[\w:]+::)?(\w+)(?:<.*>)? for (\w+)", item):
            if found[2] in public:
                surface[f"{crate} impl {found[1]} for {found[2]}"] = fact("implementation")
        elif found := re.match(r"impl(?:<.*?>)? (\w+)", item):
            if found[1] in public:
                surface |= {f"{crate} {found[1]}::{name}": value for name, value in values(item, "    ").items()}
        elif found := re.match(r"pub use ([^;]+)", item):  # A list over several lines comes without its `};`.
            names = re.findall(r"(\w+|\*)\s*(?=[,}]|$)", found[1])
            surface |= {f"{prefix} use {name}": fact("re-export") for name in names}
        else:
            surface |= {f"{prefix} {name}": value for name, value in values(item, "").items()}
    return surface


def values(text: str, indent: str) -> Surface:
    """Public functions, constants, type aliases and modules at one level of indentation, except hidden methods."""
    surface: Surface = {}
    text = re.sub(r"#\[doc\(hidden\)]\n(?: *#\[.*\n)* *pub ", "", text)
    for qualifiers, name, signature, _ in re.findall(rf"(?m)^{indent}pub {FUNCTION}", text):
        surface[f"{name}()"] = fact(function(qualifiers, signature), "const" if "const" in qualifiers else None)
    for name, kind in re.findall(rf"(?m)^{indent}pub (?:const|static) (\w+): ([^=]+)=", text):
        surface[name] = fact(f"const {one_line(kind)}")
    for name, kind in re.findall(rf"(?m)^{indent}pub type (\w+)(.*);", text):
        surface[name] = fact(f"type {one_line(kind)}")
    return surface | {name: fact("module") for name in re.findall(rf"(?m)^{indent}pub mod (\w+)", text)}


def trait_members(item: str) -> Surface:
    """A method without a default body is required of implementers."""
    found = re.findall(rf"(?m)^    {FUNCTION}", item)
    return {
        f"{name}()": fact(function(qualifiers, signature), REQUIRED if end == ";" else None)
        for qualifiers, name, signature, end in found
    }


def type_members(kind: str, attributes: str, item: str) -> Surface:
    """Fields or variants. They are required where users can write a struct literal or an exhaustive match."""
    head, _, body = re.sub(r"(?ms)^ *#\[.*?]$", "", item).partition("\n")
    is_open = "non_exhaustive" in attributes
    if kind == "enum":
        found = re.findall(r"(?m)^    (\w+)(.*(?:\n(?:     |    [})]|$).*)*)", body)
        members = {name: f"variant {one_line(rest).removesuffix(',')}".strip() for name, rest in found}
    else:
        is_open |= re.search(r"(?m)^    (?!pub )(pub\(\w+\) )?\w+:", body) is not None
        members = {name: one_line(rest) for name, rest in re.findall(r"(?m)^    pub ([\w#]+): (.*),$", body)}
        members |= {str(n): one_line(rest) for n, rest in enumerate(re.findall(r"[( ]pub (.+?)(?=, pub |\);)", head))}
    surface = {name: fact(value, None if is_open else REQUIRED) for name, value in members.items()}
    return surface if is_open else surface | {"(exhaustive)": fact("pattern")}


def function(qualifiers: str, signature: str) -> str:
    """A signature without the names of its parameters, which callers do not see."""
    unnamed = re.sub(r"(?<=[( ])(?:mut )?[a-z_]\w*: |(?<=\()mut (?=self)", "", one_line(signature))
    return f"{'async ' if 'async' in qualifiers else ''}fn{unnamed}"


def one_line(code: str) -> str:
    """Code as it would stand on one line, whichever way rustfmt has wrapped it."""
    joined = re.sub(r",? ([)>](?!>? ?=))|,( })", r"\1\2", " ".join(code.split()).replace("( ", "("))
    return joined.replace("; ", ";")
