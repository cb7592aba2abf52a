"""A rented machine: commands and files."""

import tempfile
from collections.abc import Generator
from pathlib import Path
from typing import BinaryIO, Self

from ._commands import Command, Output, Result, collect, execute
from ._connection import Connection
from ._lease import Lease


class Machine:
    """Comes from `Node.rent`. It is closed at the end of its `with` block, with its node, or when Python exits."""

    def __init__(self, connection: Connection, lease: Lease) -> None:
        self.id = lease.id
        self._connection = connection
        self._lease = lease
        self._file_route = f"/v1/leases/{lease.id}/file"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._lease.release()

    def exec(self, command: Command, *, input: str = "", timeout: int | None = None) -> Generator[Output, None, None]:
        """Yields a command's output as it comes. The command starts, as root, when the iteration does."""
        return execute(self._connection, self.id, command, input, timeout)

    def run(self, command: Command, *, input: str = "", timeout: int | None = None, check: bool = True) -> Result:
        """Waits for a command. With `check`, an exit code other than 0 raises `CommandError`."""
        return collect(self.exec(command, input=input, timeout=timeout), check)

    def read(self, path: str) -> bytes:
        """Returns the content of a file. Paths in the machine are absolute."""
        with self._connection.stream("GET", self._file_route, params={"path": path}) as response:
            return response.read()

    def write(self, path: str, content: str | bytes | BinaryIO, *, mode: int | None = None) -> None:
        """Replaces a file atomically, and creates missing folders."""
        query = {"path": path} if mode is None else {"path": path, "mode": f"{mode:03o}"}
        self._connection.call("PUT", self._file_route, params=query, content=content)

    def upload(self, local: str | Path, path: str) -> None:
        """Streams a local file into the machine, with its permissions."""
        with open(local, "rb") as file:
            self.write(path, file, mode=Path(local).stat().st_mode & 0o777)

    def download(self, path: str, local: str | Path) -> None:
        """Streams a file from the machine. `local` is replaced only once all of it has arrived."""
        with (
            tempfile.TemporaryDirectory(dir=Path(local).parent, prefix=".sublet-") as folder,
            self._connection.stream("GET", self._file_route, params={"path": path}) as response,
        ):
            partial = Path(folder, "partial")
            with partial.open("wb") as file:
                file.writelines(response.iter_bytes())
            partial.replace(local)

    def extend(self, seconds: int) -> None:
        """Pays for more time."""
        self._lease.extend(seconds)

    def close(self) -> None:
        """Ends the lease, which deletes the machine's data. A second call does nothing."""
        self._lease.close()
