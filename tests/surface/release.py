"""The program and source tree that a surface is taken from."""

import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

#: Seconds after which a step counts as hung. A boot under emulation on a loaded machine takes a good part of it.
LIMIT = 240


@dataclass(frozen=True)
class Release:
    """A `sublet` binary and the source it was built from."""

    binary: Path
    source: Path

    def run(self, *arguments: str | Path) -> "subprocess.CompletedProcess[str]":
        """Runs the binary without any of the caller's settings."""
        return subprocess.run(
            [self.binary, *arguments],
            env={"HOME": "/home/user", "PATH": os.environ["PATH"]},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=LIMIT,
            check=False,
        )
