"""A chain and nodes on loopback, and a record of what their commands and routes answer."""

import contextlib
import http.client
import json
import os
import re
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from . import commands
from .facts import Surface, fact
from .release import LIMIT, Release
from .samples import shape


def until(what: str, look: Callable[[], Any]) -> Any:
    """Polls until `look` returns something true, and returns that."""
    deadline = time.monotonic() + LIMIT
    while not (found := look()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"{what}: not within {LIMIT} s")
        time.sleep(0.1)
    return found


class Network:
    """Runs one release in a folder of its own. Homes are named by their folders there."""

    def __init__(self, release: Release, folder: Path) -> None:
        self.release = release
        self.folder = folder
        self.surface: Surface = {}
        self.environment = {"HOME": str(folder), "PATH": os.environ["PATH"], "SUBLET_ALLOW_ROOT": "1"}
        self._children: list[subprocess.Popen[bytes]] = []
        self._subcommands: dict[str, list[str]] = {}

    def has(self, command: str) -> bool:
        """Whether the release has a command, such as `lease close`."""
        parent, _, last = command.rpartition(" ")
        if parent and not self.has(parent):
            return False
        if parent not in self._subcommands:
            self._subcommands[parent] = commands.parse(parent, commands.help_of(self.release, parent.split()))[1]
        return last in self._subcommands[parent]

    def start(self, name: str, *command: str | Path) -> "subprocess.Popen[bytes]":
        """Starts a process that runs until `close`. Its output goes to NAME.out and NAME.err."""
        with (self.folder / f"{name}.out").open("w") as out, (self.folder / f"{name}.err").open("w") as err:
            child = subprocess.Popen(
                command, cwd=self.folder, env=self.environment, stdin=subprocess.DEVNULL, stdout=out, stderr=err
            )
        self._children.append(child)
        return child

    def printed(self, name: str, child: "subprocess.Popen[bytes]", pattern: str) -> str:
        """Waits until a process that `start` has started prints a match, and returns that."""

        def look() -> re.Match[str] | None:
            has_ended = child.poll() is not None
            found = re.search(pattern, (self.folder / f"{name}.out").read_text(), re.DOTALL)
            if has_ended and not found:
                raise RuntimeError(f"{name} has ended: {(self.folder / f'{name}.err').read_text()}")
            return found

        return str(until(f"the output of {name}", look)[0])

    def start_node(self, home: str) -> Any:
        """Starts a node and returns the document that says it is up."""
        node = self.start(home, self.release.binary, "--home", home, "--output", "json", "node", "run")
        started = json.loads(self.printed(home, node, r"\{.*\n}"))
        self.surface |= shape("sublet node run", started)
        return started

    def run(self, home: str, *arguments: str) -> tuple[int, Any]:
        """The exit code of a command, and the first JSON document it prints. Nothing is recorded."""
        command: list[str | Path] = [self.release.binary, "--home", home, "--output", "json", *arguments]
        done = subprocess.run(
            command,
            cwd=self.folder,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=LIMIT,
            check=False,
        )
        return done.returncode, json.JSONDecoder().raw_decode(done.stdout)[0] if done.stdout else None

    def sample(
        self, home: str, command: str, *arguments: str, volatile: str = "", codes: tuple[int, ...] = (0,)
    ) -> Any:
        """Runs a command and records its output. A missing command records nothing, which a comparison reports."""
        if not self.has(command):
            return None
        code, document = self.run(home, *command.split(), *arguments)
        if code not in codes:
            raise RuntimeError(f"`sublet {command} {' '.join(arguments)}` has ended with {code}: {document}")
        self.surface |= shape(f"sublet {command}", document, frozenset(volatile.split()))
        return document

    def record_failure(self, case: str, code: int, document: Any) -> None:
        """Records the exit code of a failure, and its JSON with the stable error code."""
        self.surface[f"failure ({case})"] = fact(f"exit code {code}", document and f"code {document['code']}")
        if document:
            self.surface |= shape(f"failure ({case}) output", document)

    def request(
        self, home: str, method: str, path: str, body: object = None, token: str = "api.token"
    ) -> tuple[int, str]:
        """The status and body of an answer. `token` is the file of the home whose token is sent, if it exists."""
        headers = {"content-type": "application/json", "user-agent": "surface"}
        if (file := self.folder / home / token).is_file():
            headers["authorization"] = f"Bearer {file.read_text().strip()}"
        address = (self.folder / home / "api.address").read_text().strip()
        with contextlib.closing(http.client.HTTPConnection(address, timeout=LIMIT)) as connection:
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            answer = connection.getresponse()
            return answer.status, answer.read().decode()

    def get(self, home: str, path: str) -> Any:
        """The JSON at a path. Nothing is recorded."""
        return json.loads(self.request(home, "GET", path)[1])

    def call(
        self, home: str, route: str, body: object = None, case: str = "", token: str = "api.token", **values: str
    ) -> Any:
        """Calls a route such as `GET /v1/bids/{id}`, and records the status and the answer."""
        method, path = route.format(**values).split()
        status, text = self.request(home, method, path, body, token)
        document = json.loads(text)
        item = f"{route} ({case})" if case else route
        self.surface[item] = fact(f"status {status}", f"code {document['code']}" if status >= 400 else None)
        self.surface |= shape(f"{item} answer", document)
        return document

    def close(self) -> None:
        """Ends all that was started. Machines outlive their node: they are found by their working directory."""
        for child in reversed(self._children):
            child.kill()
            child.wait()
        for pid in self._processes_in_folder():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        until("the end of all processes", lambda: not any(self._processes_in_folder()))

    def _processes_in_folder(self) -> Iterator[int]:
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if (process / "cwd").readlink().is_relative_to(self.folder):
                    yield int(process.name)
