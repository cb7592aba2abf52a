"""Changes to the real inputs of each reader, and whether the comparison names them."""

import copy
import json
import tempfile
import unittest
from collections.abc import Callable
from pathlib import Path
from typing import Any

from . import commands, crates, documents, mcp, openapi, python_package
from .facts import Surface, breaks, dumps, fact, loads, unexcused
from .samples import metrics, shape

HELP = """Post a bid

Usage: sublet bid [OPTIONS] --rate <PRICE>

Options:
      --rate <PRICE>
          Top rate

  -w, --wait
          Wait

      --for <DURATION>
          Length

          [default: 1h]
"""
RUST = """#[derive(Debug, Clone)]
pub struct Bid {
    pub rate: u64,
}

impl Bid {
    pub fn budget(&self, seconds: u32) -> u128 {
        0
    }
}

pub enum Phase {
    Seeking,
}
"""
PYTHON = """Amount = int | str
WAIT = 60

@dataclass(frozen=True)
class Spec:
    cpus: int = 1

class Node:
    def rent(self, spec: Spec, budget: Amount = 5, *, wait: int = WAIT) -> str: ...
    def _post(self) -> None: ...
"""
PYPROJECT = """[project]
name = "p"
optional-dependencies = { dask = [] }
scripts = { worker = "p:main" }
"""
#: What the keys of a fake document accept.
Parsers = dict[str, Callable[[object], bool]]
PARSERS: Parsers = {
    "memory": lambda value: value == "2GiB",
    "budget": lambda value: type(value) in (int, float),
    "domain": lambda value: isinstance(value, str | list),
}
JOB_PARSERS = PARSERS | {
    "command": lambda value: isinstance(value, list),
    **dict.fromkeys(["image", "require", "issuer"], lambda value: isinstance(value, str)),
}


def fake_command(name: str, parsers: Parsers, required: list[str]) -> documents.Run:
    """Answers a document as `job run` and `compose up` do."""

    def run(document: documents.Document) -> str:
        for key, value in document.items():
            if key not in parsers:
                return f"{name}: {key} is no key"
            if not parsers[key](value):
                return f"{name}: {key} is wrong"
        return next((f"pass --{key}" for key in required if key not in document), documents.INVALID_IMAGE)

    return run


def found(released: Surface, current: Surface) -> list[str]:
    """The breaks, with the release read back from its text as a snapshot is."""
    return list(breaks(loads(dumps(released)), current))


class Comparison(unittest.TestCase):
    """Removals, type changes and new requirements fail; additions pass."""

    def test_json_fields(self) -> None:
        released = shape("out", {"id": "a", "ended": {"at": 1}, "name": None, "ports": [1]})
        for document, expected in [
            ({"id": "b", "ended": {"at": 2, "new": 1}, "name": "x", "ports": [2]}, []),
            ({"ended": {"at": 1}, "name": None, "ports": [1]}, ["out id: is gone"]),
            ({"id": "a", "name": None, "ports": [1]}, ["out ended: is gone"]),
            ({"id": "a", "ended": {"at": "1"}, "name": None, "ports": [1]}, ["out ended at: was number, is string"]),
            (
                {"id": "a", "ended": {"at": 1}, "name": None, "ports": [1, "2"]},
                ["out ports []: was number, is number|string"],
            ),
        ]:
            self.assertEqual(found(released, shape("out", document)), expected)

    def test_flags(self) -> None:
        released = commands.parse("bid", HELP)[0]
        for text, expected in [
            (HELP + "\n      --new <N>\n          Optional\n", []),
            (HELP.replace(" --rate <PRICE>\n\nOptions", "\n\nOptions"), []),
            (HELP.replace("--wait", "--block"), ["bid --wait: is gone"]),
            (HELP.replace("--wait", "--wait <TIME>"), ["bid --wait: was switch, is takes a value"]),
            (HELP.replace("-w, ", "    "), ["bid --wait: has lost `-w`"]),
            (HELP.replace("1h", "2h"), ["bid --for: has lost `default 1h`"]),
            (HELP.replace("[OPTIONS]", "--for <DURATION>"), ["bid --for: has become required"]),
            (HELP.replace("[OPTIONS]", "--new <N>") + "\n      --new <N>\n", ["bid --new: is new and required"]),
        ]:
            self.assertEqual(found(released, commands.parse("bid", text)[0]), expected)

    def test_the_api(self) -> None:
        released = json.loads((Path(__file__).parents[2] / "docs/openapi.json").read_text())
        current = copy.deepcopy(released)
        schemas = current["components"]["schemas"]
        for name in ("TopUp", "Wallet"):
            schemas[name]["properties"] |= {"optional": {"type": "string"}, "needed": {"type": "string"}}
            schemas[name]["required"].append("needed")
        schemas["Wallet"]["required"].remove("free")
        schemas["Wallet"]["properties"]["points"] = {"type": "string"}
        del current["paths"]["/v1/budget"]["get"]
        self.assertEqual(
            found(openapi.parse(released), openapi.parse(current)),
            [
                "GET /v1/budget: is gone",
                "response Wallet free: has lost `always present`",
                "response Wallet points: was integer(uint64), is string",
                "request TopUp needed: is new and required",
            ],
        )

    def test_metrics(self) -> None:
        page = '# TYPE sublet_asks_total counter\nsublet_asks_total{result="busy"} 0\n'
        for text, expected in [
            (page + 'sublet_asks_total{result="new"} 1\n', []),
            (page.replace("counter", "gauge"), ["metric sublet_asks_total: was counter, is gauge"]),
            (page.replace("result", "outcome"), ["metric sublet_asks_total result: is gone"]),
        ]:
            self.assertEqual(found(metrics(page), metrics(text)), expected)

    def test_rust_items(self) -> None:
        released = crates.parse("c", "m", RUST, {"Bid"})
        for text, expected in [
            (RUST.replace("seconds", "duration") + "\npub fn new() {}\n", []),
            (RUST.replace("u32", "u64"), ["c Bid::budget(): was fn(&self, u32) -> u128, is fn(&self, u64) -> u128"]),
            (RUST.replace(", Clone", ""), ["c impl Clone for Bid: is gone"]),
            (RUST.replace("u64,\n", "u64,\n    pub new: u8,\n"), ["c::m Bid new: is new and required"]),
            (RUST.replace("u64,\n", "u64,\n    private: u8,\n"), ["c::m Bid (exhaustive): is gone"]),
            (RUST.replace("Seeking,\n", "Seeking,\n    Done,\n"), ["c::m Phase Done: is new and required"]),
        ]:
            self.assertEqual(found(released, crates.parse("c", "m", text, {"Bid"})), expected)

    def test_a_moved_rust_item_keeps_its_path_if_it_is_re_exported(self) -> None:
        released, moved = (crates.parse("c", module, RUST, {"Bid"}) for module in ("m", "new"))
        self.assertEqual(found(released, moved | crates.re_exported(moved, "c::new", ["Bid", "Phase"], "c::m")), [])
        self.assertIn(
            "c::m Phase: is gone", found(released, moved | crates.re_exported(moved, "c::new", ["Bid"], "c::m"))
        )

    def test_a_renamed_rust_item_keeps_its_name_through_an_alias(self) -> None:
        released = {"c m": fact("module")} | crates.parse("c", "m", RUST, {"Bid"})
        for text, expected in [
            (RUST, []),
            (RUST.replace("rate: u64", "rate: u32"), ["c::m Bid rate: was u64, is u32"]),
        ]:
            renamed = {"c new": fact("module")} | crates.parse("c", "new", text.replace("Bid", "Order"), {"Order"})
            self.assertIn("c m: is gone", found(released, renamed))
            aliased = crates.with_type_alias(renamed, "Order", "Bid")
            self.assertEqual(found(released, aliased | crates.module_alias(aliased, "c", "new", "m")), expected)

    def test_a_rust_item_may_move_to_another_crate_of_the_workspace(self) -> None:
        def surface(library: str, settings: str) -> Surface:
            with tempfile.TemporaryDirectory() as source:
                for path, text in {
                    "Cargo.toml": '[workspace.dependencies]\nthe-settings = { path = "s" }\n',
                    "c/src/lib.rs": library,
                    "s/src/lib.rs": "mod bid;\n\npub use bid::{Bid, Other, Phase};\n",
                    "s/src/bid.rs": settings,
                }.items():
                    Path(source, path).parent.mkdir(parents=True, exist_ok=True)
                    Path(source, path).write_text(text)
                return crates.libraries(Path(source), ["c"])

        stays = "\nimpl Priced for Bid {}\n"
        released = surface(RUST + stays, "")
        moved = "pub use the_settings::{\n    Bid, Phase,\n};\n" + stays
        self.assertNotIn("c Other", surface(moved, RUST + "\npub struct Other;\n"))
        for library, settings, expected in [
            (moved, RUST, []),
            (moved.replace("Phase", "Stage as Phase"), RUST.replace("Phase", "Stage"), []),
            (moved.replace(" Phase,", ""), RUST, ["c Phase: is gone"]),
            (moved, RUST.replace("rate: u64", "rate: u32"), ["c Bid rate: was u64, is u32"]),
            (moved, RUST.replace("pub fn", "fn"), ["c Bid::budget(): is gone"]),
            (moved, RUST.replace("pub fn", "#[doc(hidden)]\n    pub fn"), ["c Bid::budget(): is gone"]),
            (moved, RUST.replace(", Clone", ""), ["c impl Clone for Bid: is gone"]),
        ]:
            self.assertEqual(found(released, surface(library, settings)), expected)

    def test_the_python_api(self) -> None:
        def surface(text: str, module: str = "_node", names: str = '"Node", "Spec"') -> Surface:
            front = f"from .{module} import Node, Spec\n__all__ = ({names},)\n"
            return python_package.parse({"p/__init__.py": front, f"p/{module}.py": text})

        released = surface(PYTHON)
        self.assertEqual(found(released, surface(PYTHON, module="_moved")), [])
        self.assertEqual(found(released, surface(PYTHON, names='"Node"')), ["p Spec: is gone"])
        for old, new, expected in [
            ("_post", "_send", []),
            ("int | str", "int | str | float", []),
            ("*, wait", "wait", []),
            ("WAIT)", "WAIT, new: int = 0)", []),
            ("def rent", "def hire", ["p Node rent(): is gone"]),
            ("wait:", "timeout:", ["p Node rent() wait: is gone"]),
            ("-> str", "-> bytes", ["p Node rent(): was str, is bytes"]),
            ("def rent", "async def rent", ["p Node rent(): has lost `function`"]),
            ("int | str", "int", ["p Node rent() budget: has lost `takes str`"]),
            ("= 60", "= 30", ["p Node rent() wait: has lost `default 60`"]),
            ("budget: Amount = 5, *", "*, budget: Amount = 5", ["p Node rent() budget: has lost `position 2`"]),
            ("spec: Spec,", "spec: Spec, /,", ["p Node rent() spec: has lost `keyword`"]),
            ("WAIT)", "WAIT, new: int)", ["p Node rent() new: is new and required"]),
            (
                "int = 1",
                "int",
                ["p Spec __init__() cpus: has lost `default 1`", "p Spec __init__() cpus: has become required"],
            ),
        ]:
            self.assertEqual(found(released, surface(PYTHON.replace(old, new))), expected)

    def test_python_extras_and_entry_points(self) -> None:
        current = PYPROJECT.replace("dask", "cluster").replace("worker", "work")
        self.assertEqual(
            found(python_package.metadata(PYPROJECT), python_package.metadata(current)),
            ["p [dask]: is gone", "p console_scripts:worker: is gone"],
        )

    def test_mcp_tools(self) -> None:
        def surface(name: str = "rent", required: tuple[str, ...] = (), **properties: Any) -> Surface:
            schema = {"type": "object", "properties": properties, "required": required}
            return mcp.parse([{"name": name, "inputSchema": schema}])

        cpus = {"type": "integer", "default": 1}
        released = surface(cpus=cpus)
        for current, expected in [
            (surface(cpus=cpus, new={"type": "string"}), []),
            (surface("hire", cpus=cpus), ["rent: is gone"]),
            (surface(), ["rent cpus: is gone"]),
            (surface(cpus=cpus | {"type": "string"}), ["rent cpus: was integer, is string"]),
            (surface(cpus=cpus | {"default": 2}), ["rent cpus: has lost `default 1`"]),
            (surface(required=("cpus",), cpus=cpus), ["rent cpus: has become required"]),
            (surface(required=("new",), cpus=cpus, new={"type": "string"}), ["rent new: is new and required"]),
        ]:
            self.assertEqual(found(released, current), expected)

    def test_job_files_and_x_sublet(self) -> None:
        flags = dict.fromkeys([*JOB_PARSERS, "new", "yes"], "") | {"memory": "Memory; 1GiB by default."}
        for name, read, parsers, needed, complete in [
            ("job.toml", documents.job_file, JOB_PARSERS, ["command", "budget"], "budget, command, image"),
            ("x-sublet", documents.extension, PARSERS, [], ""),
        ]:
            released = read(fake_command(name, parsers, needed), flags)
            self.assertNotIn(f"{name} yes", released)
            without_memory = {key: parser for key, parser in parsers.items() if key != "memory"}
            for changed, required, memory_help, expected in [
                (parsers | {"new": bool}, [], "The memory, by default 1GiB.", []),
                (without_memory, [], "", [" memory: is gone"]),
                (parsers | {"memory": parsers["budget"]}, [], "", [" memory: has lost `takes size`"]),
                (
                    parsers | {"domain": lambda value: isinstance(value, str)},
                    [],
                    "",
                    [" domain: has lost `takes list`"],
                ),
                (parsers, [], "Memory; 2GiB by default.", [" memory: has lost `default 1GiB`"]),
                (parsers, ["memory"], "", [f": has lost `complete with {{{complete}}}`"]),
            ]:
                run = fake_command(name, changed, needed + required)
                current = read(run, flags | {"memory": memory_help or flags["memory"]})
                self.assertEqual(found(released, current), [name + line for line in expected])

    def test_an_exception_excuses_what_it_matches_and_must_match_something(self) -> None:
        self.assertEqual(unexcused(["a []: is gone", "b: is gone"], ["a []: *"]), ["b: is gone"])
        self.assertEqual(unexcused([], ["a: *"]), ["a: *: this exception matches nothing; remove it"])
