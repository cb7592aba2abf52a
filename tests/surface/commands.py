"""Commands, flags and arguments, read from the binary's `--help`."""

import re

from .facts import REQUIRED, Fact, Surface, fact
from .release import Release

OPTION = re.compile(r"(?:(-\w), )?(--[\w-]+)(\[?[ =]\[?<[^>]+>)?")
ARGUMENT = re.compile(r"([<\[])[A-Z][^ ]*")
ENTRY = re.compile(r"^(?:  (?=\S)|      (?=--))", re.MULTILINE)
#: The headings above the top-level commands in `sublet help --all`.
GROUPS = ("Run", "Machines", "Money", "Selling", "Network")


def take(release: Release) -> Surface:
    """All commands that the help lists. Global flags are recorded once, at the top."""
    surface: Surface = {}
    pending: list[list[str]] = [[]]
    while pending:
        path = pending.pop()
        found, subcommands = parse(" ".join(["sublet", *path]), help_of(release, path))
        for item, value in found.items():
            flag = item[item.find(" --") :] if " --" in item else None
            if flag is None or surface.get(f"sublet{flag}") != value:
                surface[item] = value
        pending.extend([*path, name] for name in subcommands)
    return surface


def help_of(release: Release, path: list[str]) -> str:
    """A command's help. Where the top level shows only the common commands, the help that has all."""
    shown = release.run(*path, "--help")
    if not path and "sublet help --all" in shown.stdout:
        shown = release.run("help", "--all")
    shown.check_returncode()
    return shown.stdout


def parse(command: str, text: str) -> tuple[Surface, list[str]]:
    """The facts in one command's help, and the names of its subcommands."""
    usage, _, body = text.partition("Usage: ")[2].partition("\n\n")
    surface: Surface = {command: fact("command")}
    subcommands: list[str] = []
    position = 0
    for heading, section in re.findall(r"^(\S.*):\n((?:(?: .*)?\n)*)", body, re.MULTILINE):
        for entry in (" ".join(entry.split()) for entry in ENTRY.split(section)[1:]):
            if heading == "Commands" or (heading in GROUPS and command in ("", "sublet")):
                name = entry.split()[0]
                if name != "help":
                    subcommands.append(name)
                    surface |= {f"{command} {alias}": fact(f"alias of {name}") for alias in aliases(entry)}
            elif option := OPTION.match(entry):
                short, name, value = option.groups()
                required = re.search(rf" {name}(?![\w-])", usage) is not None
                kind = "takes a value" if value else "switch"
                surface |= describe(f"{command} {name}", kind, entry, required, short)
            elif argument := ARGUMENT.match(entry):
                position += 1
                many = "repeats" if argument[0].endswith("...") else None
                surface |= describe(f"{command} #{position}", "argument", entry, argument[1] == "<", many)
            else:
                raise ValueError(f"cannot read the help of `{command}`: {entry}")
    return surface, subcommands


def aliases(entry: str) -> list[str]:
    """The other names of a subcommand."""
    listed = re.search(r"\[alias(?:es)?: ([^]]+)]", entry)
    return listed[1].split(", ") if listed else []


def describe(item: str, kind: str, entry: str, required: bool, extra: str | None) -> dict[str, Fact]:
    """A flag or argument with its default, its environment variable and the values it lists."""
    default = re.search(r"\[default: ([^]]+)]", entry)
    variable = re.search(r"\[env: (\w+)", entry)
    inline = re.search(r"\[possible values: ([^]]+)]", entry)
    listed = re.findall(r"(?<= )- ([\w-]+)(?=:| -| \[|$)", entry.partition("Possible values:")[2])
    values = inline[1].split(", ") if inline else listed
    itself = fact(
        kind,
        REQUIRED if required else None,
        extra,
        f"default {default[1]}" if default else None,
        f"env {variable[1]}" if variable else None,
    )
    return {item: itself} | {f"{item} ={value}": fact("value") for value in values}
