"""Changes to the real inputs of each reader, and whether the comparison names them."""

import copy
import json
import unittest
from pathlib import Path

from . import commands, crates, openapi
from .facts import Surface, breaks, dumps, loads, unexcused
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

    def test_an_exception_excuses_what_it_matches_and_must_match_something(self) -> None:
        self.assertEqual(unexcused(["a []: is gone", "b: is gone"], ["a []: *"]), ["b: is gone"])
        self.assertEqual(unexcused([], ["a: *"]), ["a: *: this exception matches nothing; remove it"])
