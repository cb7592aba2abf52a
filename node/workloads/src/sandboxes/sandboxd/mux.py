"""The server's side of yamux: https://github.com/hashicorp/yamux/blob/master/spec.md

The node never half-closes a stream, so its FIN cancels the stream's task as a reset does.
"""

import asyncio
import struct
from collections.abc import Callable, Coroutine

from . import system

HEADER = struct.Struct(">BBHII")
DATA, WINDOW, PING, GO_AWAY = range(4)
SYN, ACK, FIN, RST = 1, 2, 4, 8
FIRST_WINDOW = 256 * 1024


class Stream:
    """One request and its response."""

    def __init__(self, session: "Session", number: int) -> None:
        self._session = session
        self._number = number
        self._received = bytearray()
        self._consumed = 0
        self._credit = FIRST_WINDOW
        self._has_data = asyncio.Event()
        self._has_credit = asyncio.Event()

    def feed(self, data: bytes) -> None:
        self._received += data
        self._has_data.set()

    def grant(self, credit: int) -> None:
        self._credit += credit
        self._has_credit.set()

    async def read(self, limit: int = system.CHUNK) -> bytes:
        """At least one byte."""
        while not self._received:
            self._has_data.clear()
            await self._has_data.wait()
        data = bytes(self._received[:limit])
        del self._received[:limit]
        self._consumed += len(data)
        if self._consumed >= FIRST_WINDOW // 2:
            self._session.send(WINDOW, 0, self._number, self._consumed)
            self._consumed = 0
        return data

    async def read_exactly(self, count: int) -> bytes:
        data = bytearray()
        while len(data) < count:
            data += await self.read(count - len(data))
        return bytes(data)

    async def write(self, data: bytes) -> None:
        """Waits while the node's reader is behind."""
        while data:
            while self._credit == 0:
                self._has_credit.clear()
                await self._has_credit.wait()
            part = data[: min(self._credit, system.CHUNK)]
            data = data[len(part) :]
            self._credit -= len(part)
            self._session.send(DATA, 0, self._number, len(part), part)


class Session:
    """One connection of the node."""

    def __init__(self, source: int, sink: int, handle: Callable[[Stream], Coroutine[None, None, None]]) -> None:
        self._source = source
        self._sink = sink
        self._handle = handle
        self._streams: dict[int, tuple[Stream, asyncio.Task[None]]] = {}
        # The streams' windows bound it.
        self._outgoing = bytearray()
        self._has_outgoing = asyncio.Event()

    def send(self, kind: int, flags: int, number: int, length: int, data: bytes = b"") -> None:
        self._outgoing += HEADER.pack(0, kind, flags, number, length) + data
        self._has_outgoing.set()

    async def run(self) -> None:
        """Returns when the node has left."""
        flush = asyncio.create_task(self._flush())
        try:
            await self._receive()
        finally:
            tasks = [flush, *(task for _, task in self._streams.values())]
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _flush(self) -> None:
        while await self._has_outgoing.wait():
            self._has_outgoing.clear()
            data = bytes(self._outgoing)
            self._outgoing.clear()
            await system.write(self._sink, data)

    async def _receive(self) -> None:
        buffer = bytearray()
        while data := await system.read(self._source):
            buffer += data
            while len(buffer) >= HEADER.size:
                _, kind, flags, number, length = HEADER.unpack_from(buffer)
                end = HEADER.size + (length if kind == DATA else 0)
                if kind == GO_AWAY:
                    return
                if len(buffer) < end:
                    break
                self._take(kind, flags, number, length, bytes(buffer[HEADER.size : end]))
                del buffer[:end]

    def _take(self, kind: int, flags: int, number: int, length: int, data: bytes) -> None:
        if kind == PING:
            if flags & SYN:
                self.send(PING, ACK, 0, length)
            return
        if flags & SYN:
            self.send(WINDOW, ACK, number, 0)
            stream = Stream(self, number)
            task = asyncio.create_task(self._handle(stream))
            task.add_done_callback(lambda _: self._close(number))
            self._streams[number] = (stream, task)
        if number not in self._streams:
            return
        stream, task = self._streams[number]
        if flags & (FIN | RST):
            task.cancel()
        elif kind == DATA:
            stream.feed(data)
        else:
            stream.grant(length)

    def _close(self, number: int) -> None:
        del self._streams[number]
        self.send(DATA, FIN, number, 0)
