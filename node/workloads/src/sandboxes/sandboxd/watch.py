"""Reports changes in a sandbox's folders, by inotify."""

import asyncio
import collections
import contextlib
import json
import os
import posixpath
import secrets
import socket
import struct
from collections.abc import AsyncIterator

from . import inside, system
from .box import Box
from .exchange import Exchange, Json, Refusal, envelope
from .files import printable
from .processes import KEEPALIVE_SECONDS, resolve
from .system import checked, libc

METHODS = ("WatchDir", "CreateWatcher", "GetWatcherEvents", "RemoveWatcher")
# Each is a process of the machine.
MAX_WATCHERS = 8
# A watcher that is not asked keeps the latest.
MAX_EVENTS = 10_000
EVENT = struct.Struct("iIII")
IN_ONLYDIR = 0x1000000
IN_ISDIR = 0x40000000
# By their bits in inotify's masks. A file that is moved in counts as created.
KINDS = {0x2: "WRITE", 0x4: "CHMOD", 0x40: "RENAME", 0x80: "CREATE", 0x100: "CREATE", 0x200: "REMOVE"}


class Watcher:
    """The events of one folder."""

    def __init__(self) -> None:
        self.events: collections.deque[Json] = collections.deque(maxlen=MAX_EVENTS)
        self.changed = asyncio.Event()

    def take(self) -> list[Json]:
        events = list(self.events)
        self.events.clear()
        self.changed.clear()
        return events


class Watchers:
    """Those of one sandbox."""

    def __init__(self, box: Box) -> None:
        self._box = box
        self._all: dict[str, tuple[Watcher, asyncio.Task[None]]] = {}

    async def serve(self, method: str, exchange: Exchange) -> None:
        request = await exchange.message()
        if method == "CreateWatcher":
            return await exchange.reply({"watcherId": await self._create(request, exchange.request.get("user"))})
        if method == "WatchDir":
            return await _stream(*self._all[await self._create(request, exchange.request.get("user"))], exchange)
        if request.get("watcherId") not in self._all:
            raise Refusal(404, "the watcher was not found")
        watcher, task = self._all[request["watcherId"]]
        if method == "RemoveWatcher":
            task.cancel()
        await exchange.reply({"events": watcher.take()} if method == "GetWatcherEvents" else {})

    async def _create(self, request: Json, username: str | None) -> str:
        if len(self._all) >= MAX_WATCHERS:
            raise Refusal(429, f"a sandbox has at most {MAX_WATCHERS} watchers: stop one")
        user = self._box.user(username)
        path = resolve(request.get("path", ""), self._box.template.cwd, user.home)
        watcher = Watcher()
        began: asyncio.Future[Json] = asyncio.get_running_loop().create_future()

        async def collect() -> None:
            is_recursive = bool(request.get("recursive"))
            async with inside.child(self._box, user, lambda agent: _watch(agent, path, is_recursive)) as fd:
                async for message in _lines(fd):
                    if not began.done():
                        began.set_result(message)
                    else:
                        watcher.events.append(message)
                        watcher.changed.set()

        def forget(_: object) -> None:
            del self._all[name]
            watcher.changed.set()
            if not began.done():
                began.set_result({"status": 502, "message": "the sandbox was not found running"})

        name = secrets.token_hex(8)
        task = self._box.keep(collect())
        self._all[name] = (watcher, task)
        task.add_done_callback(forget)
        if refusal := await asyncio.shield(began):
            raise Refusal(refusal["status"], refusal["message"])
        return name


async def _stream(watcher: Watcher, task: asyncio.Task[None], exchange: Exchange) -> None:
    try:
        await exchange.begin()
        await exchange.send(envelope({"start": {}}))
        while not task.done():
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(watcher.changed.wait(), KEEPALIVE_SECONDS)
            messages: list[Json] = [{"filesystem": event} for event in watcher.take()]
            await exchange.send(b"".join(map(envelope, messages or [{"keepalive": {}}])))
        await exchange.end()
    finally:
        task.cancel()


async def _lines(fd: int) -> AsyncIterator[Json]:
    rest = b""
    while data := await system.read(fd):
        *lines, rest = (rest + data).split(b"\n")
        for line in lines:
            yield json.loads(line)


def _watch(agent: socket.socket, root: str, is_recursive: bool) -> None:
    """Runs inside. Its first line is empty, or a refusal."""
    folders: dict[int, str] = {}

    def tell(message: Json) -> None:
        agent.sendall(json.dumps(message).encode() + b"\n")

    def add(relative: str) -> None:
        path = posixpath.join(root, relative)
        folders[checked(libc.inotify_add_watch(fd, os.fsencode(path), sum(KINDS) | IN_ONLYDIR))] = relative
        for entry in os.scandir(path) if is_recursive else ():
            with contextlib.suppress(FileNotFoundError, PermissionError):
                if entry.is_dir(follow_symlinks=False):
                    add(posixpath.join(relative, entry.name))

    try:
        fd = checked(libc.inotify_init())
        add("")
    except OSError as error:
        return tell({"status": Refusal.of(error).status, "message": f"cannot watch {root}: {error.strerror}"})
    tell({})
    while data := os.read(fd, system.CHUNK):
        while data:
            folder, mask, _, length = EVENT.unpack_from(data)
            name = os.fsdecode(data[EVENT.size : EVENT.size + length].rstrip(b"\0"))
            data = data[EVENT.size + length :]
            if (kind := KINDS.get(mask & ~IN_ISDIR)) and name:
                name = posixpath.join(folders.get(folder, ""), name)
                if is_recursive and kind == "CREATE" and mask & IN_ISDIR:
                    with contextlib.suppress(OSError):
                        add(name)
                tell({"name": printable(name), "type": f"EVENT_TYPE_{kind}"})
