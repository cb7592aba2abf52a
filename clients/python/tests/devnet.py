"""The devnet, as its buyer sees it on the command line."""

import json
import os
import subprocess
import time
from pathlib import Path

from sublet_client import Spec

ROOT = Path(__file__).resolve().parents[3]
TINY = Spec("tiny", memory_mib=128, disk_gib=1)
# Only ends a test that hangs.
PATIENCE = 1800


def sublet(*arguments):
    return json.loads(subprocess.check_output([os.environ["SUBLET_BIN"], "--output=json", *arguments]))


def until(condition):
    deadline = time.monotonic() + PATIENCE
    while not (value := condition()):
        assert time.monotonic() < deadline, "the condition never came true"
        time.sleep(1)
    return value


def open_bids():
    return {bid["id"] for bid in sublet("bid", "list") if bid["phase"] not in ("done", "expired", "cancelled")}


def end_reason(lease):
    return until(lambda: sublet("lease", "show", lease)["ended"])["reason"]


def new_token(name, *options):
    return sublet("token", "create", "--name", name, "--scope", "trade", *options)["token"]
