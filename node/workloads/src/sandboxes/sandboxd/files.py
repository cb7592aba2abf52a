"""E2B's `/files` and its service `filesystem.Filesystem`, but for watching. All work happens `inside`."""

import contextlib
import os
import posixpath
import re
import shutil
import socket
import stat
import time
import zlib
from collections.abc import Iterator
from io import BufferedReader
from json import loads
from urllib.parse import unquote

from . import inside, network, system
from .box import Box, User
from .exchange import LENGTH, MAX_MESSAGE_BYTES, Exchange, Json, Refusal, head, piece, response
from .processes import resolve

MAX_ENTRIES = 100_000
MAX_PART_HEAD_BYTES = 16384
BOUNDARY = re.compile(r'boundary="?([^";]+)')
FILE_NAME = re.compile(r'filename="((?:[^"\\]|\\.)*)"')
# How forms write a quote and line breaks in a file's name.
ESCAPED = re.compile("%22|%0A|%0D")


async def serve(box: Box, method: str, exchange: Exchange) -> None:
    user = box.user(exchange.request.get("user"))
    call = Call(box, user, exchange.request)
    async with inside.child(box, user, lambda node: call.answer(method, node)) as fd:
        await network.pump(exchange, fd)


class Call:
    """One request."""

    def __init__(self, box: Box, user: User, request: Json) -> None:
        self._request = request
        self._cwd = box.template.cwd
        self._home = user.home
        self._users, self._groups = (
            {row[2]: row[0] for row in box.accounts(database) if len(row) > 2} for database in ("passwd", "group")
        )

    def answer(self, method: str, node: socket.socket) -> None:
        body = _pieces(node.makefile("rb"))
        try:
            if method == "GET":
                file = self._open(self._request["path"], os.O_RDONLY)
            else:
                return node.sendall(response(self._upload(body) if method == "POST" else self._call(method, body)))
        except Exception as error:
            refusal = Refusal.of(error)
            return node.sendall(response(refusal.body(), refusal.status))
        node.sendall(head(200, "application/octet-stream"))
        while data := os.read(file, system.CHUNK):
            node.sendall(piece(data))
        node.sendall(piece(b""))

    def _path(self, given: str) -> str:
        return resolve(given, self._cwd, self._home)

    def _open(self, given: str, flags: int) -> int:
        path = self._path(given)
        fd = os.open(path, flags | os.O_NONBLOCK, 0o644)
        if not stat.S_ISREG(os.fstat(fd).st_mode):
            raise Refusal(400, f"{path} is no regular file")
        return fd

    def _upload(self, body: Iterator[bytes]) -> list[Json]:
        if self._request.get("encoding") == "gzip":
            body = _unzipped(body)
        named = self._request.get("path")
        boundary = BOUNDARY.search(self._request.get("type") or "")
        if boundary is None:
            return [self._write(self._request["path"], body)]
        return [self._write(named or name, content) for name, content in Form(body, boundary[1].encode()).files()]

    def _write(self, given: str, content: Iterator[bytes]) -> Json:
        path = self._path(given)
        os.makedirs(posixpath.dirname(path), exist_ok=True)
        with open(self._open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC), "wb") as file:
            file.writelines(content)
        return {"name": posixpath.basename(path), "type": "file", "path": path}

    def _call(self, method: str, body: Iterator[bytes]) -> Json:
        text = b""
        for data in body:
            text = (text + data)[:MAX_MESSAGE_BYTES]
        request = loads(text.decode())
        path = self._path(request.get("destination") or request.get("path", ""))
        match method:
            case "Stat":
                pass
            case "MakeDir" if os.path.isdir(path):
                raise Refusal(409, f"{path} exists already")
            case "MakeDir":
                os.makedirs(path)
            case "Move":
                os.makedirs(posixpath.dirname(path), exist_ok=True)
                shutil.move(self._path(request["source"]), path)
            case "Remove":
                with contextlib.suppress(FileNotFoundError):
                    (shutil.rmtree if stat.S_ISDIR(os.lstat(path).st_mode) else os.unlink)(path)
                return {}
            case "ListDir":
                entries: list[Json] = []
                self._list(path, request.get("depth") or 1, entries)
                return {"entries": entries}
            case _:
                raise Refusal(501, f"Sublet's sandboxes do not support {method}")
        return {"entry": self._entry(path)}

    def _list(self, folder: str, depth: int, entries: list[Json]) -> None:
        for name in sorted(os.listdir(folder)):
            if len(entries) >= MAX_ENTRIES:
                raise Refusal(400, f"there are more than {MAX_ENTRIES} entries: list a smaller folder or depth")
            # It may have been removed since, or belong to another user.
            with contextlib.suppress(FileNotFoundError, PermissionError):
                entry = self._entry(posixpath.join(folder, name))
                entries.append(entry)
                if depth > 1 and entry["type"] == "FILE_TYPE_DIRECTORY" and not entry["isSymlink"]:
                    self._list(posixpath.join(folder, name), depth - 1, entries)

    def _entry(self, path: str) -> Json:
        found = os.lstat(path)
        is_link = stat.S_ISLNK(found.st_mode)
        entry = {
            "name": printable(posixpath.basename(path)),
            "type": "FILE_TYPE_DIRECTORY" if os.path.isdir(path) else "FILE_TYPE_FILE",
            "path": printable(path),
            "size": str(found.st_size),
            "mode": stat.S_IMODE(found.st_mode),
            "permissions": stat.filemode(found.st_mode),
            "owner": self._users.get(str(found.st_uid), str(found.st_uid)),
            "group": self._groups.get(str(found.st_gid), str(found.st_gid)),
            "modifiedTime": "{:04}-{:02}-{:02}T{:02}:{:02}:{:02}Z".format(*time.gmtime(found.st_mtime)),
            "isSymlink": is_link,
        }
        return entry | {"symlinkTarget": printable(os.path.realpath(path))} if is_link else entry


def printable(name: str) -> str:
    """A file's name need not be UTF-8, and JSON must be."""
    return os.fsencode(name).decode(errors="replace")


def _pieces(node: BufferedReader) -> Iterator[bytes]:
    while data := node.read(LENGTH.unpack(node.read(LENGTH.size))[0]):
        yield data


def _unzipped(body: Iterator[bytes]) -> Iterator[bytes]:
    unzip = zlib.decompressobj(wbits=31)
    for data in body:
        yield unzip.decompress(data, system.CHUNK)
        while unzip.unconsumed_tail:
            yield unzip.decompress(unzip.unconsumed_tail, system.CHUNK)
    yield unzip.flush()


class Form:
    """Reads `multipart/form-data` (RFC 7578) without holding a file in memory, which `email` would."""

    def __init__(self, body: Iterator[bytes], boundary: bytes) -> None:
        self._body = body
        self._delimiter = b"\r\n--" + boundary
        self._buffer = b"\r\n"

    def files(self) -> Iterator[tuple[str, Iterator[bytes]]]:
        """Each content must be read before the next."""
        self._text_until(self._delimiter)
        while self._take(2) != b"--":
            name = FILE_NAME.search(self._text_until(b"\r\n\r\n"))
            if name is None:
                raise Refusal(400, "a part of the form has no file name")
            yield ESCAPED.sub(lambda it: unquote(it[0]), name[1]).replace("\\\\", "\\"), self._until(self._delimiter)

    def _fill(self) -> None:
        data = next(self._body, None)
        if data is None:
            raise Refusal(400, "the form ends early")
        self._buffer += data

    def _take(self, count: int) -> bytes:
        while len(self._buffer) < count:
            self._fill()
        taken, self._buffer = self._buffer[:count], self._buffer[count:]
        return taken

    def _until(self, end: bytes) -> Iterator[bytes]:
        while (at := self._buffer.find(end)) < 0:
            yield self._take(max(0, len(self._buffer) - len(end)))
            self._fill()
        yield self._take(at)
        self._take(len(end))

    def _text_until(self, end: bytes) -> str:
        text = b""
        for data in self._until(end):
            text = (text + data)[:MAX_PART_HEAD_BYTES]
        return text.decode(errors="replace")
