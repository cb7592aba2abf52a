"""A request and its response. Each is a head in JSON, then the pieces of a body, then an empty piece.

Every piece follows its length, so a body that was cut off is never taken for a whole one.
"""

import errno
import json
import struct
from collections.abc import AsyncIterator
from typing import Any

from .mux import Stream

Json = dict[str, Any]

LENGTH = struct.Struct(">I")
# Of the Connect protocol: flags and length before each message of a stream.
ENVELOPE = struct.Struct(">BI")
END_OF_STREAM = 2
STREAMING = "application/connect+json"
MAX_MESSAGE_BYTES = 16 << 20

CONNECT_CODES = {
    400: "invalid_argument",
    403: "permission_denied",
    404: "not_found",
    409: "already_exists",
    429: "resource_exhausted",
    501: "unimplemented",
    502: "unavailable",
    507: "internal",
}
STATUS_OF_ERRNO = {
    errno.ENOENT: 404,
    errno.EACCES: 403,
    errno.EPERM: 403,
    errno.EROFS: 403,
    errno.ENOSPC: 507,
    errno.EDQUOT: 507,
}


class Refusal(Exception):
    """An error for the client, with its HTTP status."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status

    @classmethod
    def of(cls, error: Exception) -> "Refusal":
        if isinstance(error, Refusal):
            return error
        if isinstance(error, OSError):
            path = f"{error.filename}: " if error.filename else ""
            return cls(STATUS_OF_ERRNO.get(error.errno or 0, 400), f"{path}{error.strerror or error}")
        if isinstance(error, KeyError | TypeError | ValueError | AttributeError):
            return cls(400, f"the request is malformed: {error!r}")
        return cls(500, str(error))

    def body(self) -> Json:
        return {"code": CONNECT_CODES.get(self.status, "internal"), "message": str(self)}


def piece(data: bytes) -> bytes:
    return LENGTH.pack(len(data)) + data


def head(status: int, content_type: str) -> bytes:
    return piece(json.dumps({"status": status, "type": content_type}).encode())


def response(value: object, status: int = 200) -> bytes:
    """A whole response with a JSON body."""
    return head(status, "application/json") + piece(json.dumps(value).encode()) + piece(b"")


def envelope(value: object, flags: int = 0) -> bytes:
    data = json.dumps(value).encode()
    return ENVELOPE.pack(flags, len(data)) + data


class Exchange:
    """The agent's side of one."""

    def __init__(self, stream: Stream, request: Json) -> None:
        self.stream = stream
        self.request = request
        self._type: str | None = None

    @classmethod
    async def accept(cls, stream: Stream) -> "Exchange":
        # The node's multiplexer begins each stream with one byte.
        await stream.read_exactly(1)
        return cls(stream, json.loads(await _next_piece(stream)))

    async def pieces(self) -> AsyncIterator[bytes]:
        while data := await _next_piece(self.stream):
            yield data

    async def messages(self) -> AsyncIterator[Json]:
        """Those of a streaming call."""
        buffer = bytearray()
        async for data in self.pieces():
            buffer += data
            while len(buffer) >= ENVELOPE.size:
                end = ENVELOPE.size + _bounded(ENVELOPE.unpack_from(buffer)[1])
                if len(buffer) < end:
                    break
                yield json.loads(buffer[ENVELOPE.size : end])
                del buffer[:end]

    async def message(self) -> Json:
        """The whole body."""
        body = bytearray()
        async for data in self.pieces():
            body += data
            _bounded(len(body))
        value: Json = json.loads(body[ENVELOPE.size if self.is_streaming else 0 :] or "{}")
        return value

    @property
    def is_streaming(self) -> bool:
        return str(self.request.get("type")).startswith(STREAMING)

    async def reply(self, value: object, status: int = 200) -> None:
        await self.stream.write(response(value, status))

    async def begin(self, content_type: str = STREAMING) -> None:
        self._type = content_type
        await self.stream.write(head(200, content_type))

    async def send(self, data: bytes) -> None:
        await self.stream.write(piece(data))

    async def end(self, refusal: Refusal | None = None) -> None:
        if self._type == STREAMING:
            await self.send(envelope({"error": refusal.body()} if refusal else {}, END_OF_STREAM))
        await self.send(b"")

    async def refuse(self, refusal: Refusal) -> None:
        if self._type is None and self.is_streaming:
            await self.begin()
        if self._type is None:
            await self.reply(refusal.body(), refusal.status)
        elif self._type == STREAMING:
            await self.end(refusal)


async def _next_piece(stream: Stream) -> bytes:
    return await stream.read_exactly(LENGTH.unpack(await stream.read_exactly(LENGTH.size))[0])


def _bounded(length: int) -> int:
    if length > MAX_MESSAGE_BYTES:
        raise Refusal(400, "a message has at most 16 MiB: write larger data to a file")
    return length
