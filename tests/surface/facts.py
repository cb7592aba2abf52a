"""A surface as lines of text, and the rules by which two surfaces are compared.

A line is `item: type; attribute; attribute`. An item is a path of words; its parent is the path without the last word.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from fnmatch import fnmatchcase

#: The type of a value of which only the presence is known.
ANY = "any"
#: The attribute of what users must supply. An item may lose it and not gain it; other attributes are the reverse.
REQUIRED = "required"


@dataclass(frozen=True)
class Fact:
    """What is known of one item."""

    type: str
    attributes: frozenset[str] = frozenset()

    def __str__(self) -> str:
        return "; ".join([self.type, *sorted(self.attributes)])


Surface = dict[str, Fact]


def fact(kind: str, *attributes: str | None) -> Fact:
    """A fact with those of the attributes that are given."""
    return Fact(kind, frozenset(attribute for attribute in attributes if attribute))


def dumps(surface: Surface) -> str:
    """The sorted lines of a surface."""
    return "".join(f"{item}: {surface[item]}\n" for item in sorted(surface))


def loads(text: str) -> Surface:
    """The reverse of `dumps`."""
    surface: Surface = {}
    for line in text.splitlines():
        item, separator, rest = line.partition(": ")
        if not separator:
            raise ValueError(f"not of the form `item: type`: {line}")
        surface[item] = fact(*rest.split("; "))
    return surface


def breaks(released: Surface, current: Surface) -> Iterator[str]:
    """One line for each difference that can break a program written against the release."""
    gone = released.keys() - current.keys()
    for item, old in sorted(released.items()):
        new = current.get(item)
        if new is None:
            if item.rpartition(" ")[0] not in gone:
                yield f"{item}: is gone"
        elif old.type not in (ANY, new.type):
            yield f"{item}: was {old.type}, is {new.type}"
        else:
            for lost in sorted(old.attributes - new.attributes - {REQUIRED}):
                yield f"{item}: has lost `{lost}`"
            if REQUIRED in new.attributes - old.attributes:
                yield f"{item}: has become required"
    for item in sorted(current.keys() - released.keys()):
        if REQUIRED in current[item].attributes and item.rpartition(" ")[0] in released:
            yield f"{item}: is new and required"


def unexcused(found: list[str], exceptions: list[str]) -> list[str]:
    """The breaks that no exception matches, and the exceptions that match no break. `*` matches any text."""

    def matches(line: str, pattern: str) -> bool:
        return fnmatchcase(line, pattern.replace("[", "[[]").replace("?", "[?]"))

    left = [line for line in found if not any(matches(line, pattern) for pattern in exceptions)]
    stale = [pattern for pattern in exceptions if not any(matches(line, pattern) for line in found)]
    return left + [f"{pattern}: this exception matches nothing; remove it" for pattern in stale]
