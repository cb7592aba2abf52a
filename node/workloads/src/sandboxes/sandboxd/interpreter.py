"""The service behind `run_code` of E2B's code interpreter. Each context is a process of `kernel.py`."""

import asyncio
import contextlib
import json
import secrets
import signal
from collections.abc import AsyncIterator
from pathlib import Path

from .box import Box
from .exchange import Exchange, Json, Refusal
from .processes import Follower, Process, Processes

KERNEL = Path(__file__).with_name("kernel.py").read_text()
DEFAULT = "default"
MAX_CONTEXTS = 16
MAX_EVENT_BYTES = 32 << 20
# A cell whose client has left gets this long after an interrupt. Then its context loses its state.
INTERRUPT_SECONDS = 5
DIED = {
    "type": "error",
    "name": "KernelDied",
    "value": "the interpreter has exited, and its state is lost: it may have run out of memory",
    "traceback": "",
}


class Context:
    """An interpreter, which starts with its first cell."""

    def __init__(self, processes: Processes, cwd: str) -> None:
        self.cwd = cwd
        self._processes = processes
        self._kernel: Process | None = None
        self._turn = asyncio.Lock()

    def reset(self) -> None:
        if self._kernel:
            self._kernel.signal(signal.SIGKILL)
        self._kernel = None

    async def execute(self, cell: Json, exchange: Exchange, has_left: asyncio.Event) -> None:
        async with self._turn:
            if has_left.is_set():
                return
            if self._kernel is None or self._kernel.code is not None:
                config = {"cmd": "python3", "args": ["-c", KERNEL], "cwd": self.cwd, "envs": {"MPLBACKEND": "Agg"}}
                self._kernel = await self._processes.start({"process": config, "is_listed": False}, None)
            kernel = self._kernel
            with kernel.followed() as follower:
                await exchange.begin("application/x-ndjson")
                await kernel.write(json.dumps(cell).encode() + b"\n")
                await self._relay(kernel, _events(follower), exchange, has_left)

    async def _relay(
        self, kernel: Process, events: AsyncIterator[bytes], exchange: Exchange, has_left: asyncio.Event
    ) -> None:
        left = asyncio.create_task(has_left.wait())

        async def send_all() -> None:
            async for event in events:
                if not has_left.is_set():
                    sending = asyncio.create_task(exchange.send(event))
                    await asyncio.wait([sending, left], return_when=asyncio.FIRST_COMPLETED)
                    sending.cancel()

        relay = asyncio.create_task(send_all())
        try:
            await asyncio.wait([relay, left], return_when=asyncio.FIRST_COMPLETED)
            if not relay.done():
                kernel.signal(signal.SIGINT)
            await asyncio.wait_for(relay, INTERRUPT_SECONDS)
        except Exception:
            self.reset()
            raise
        finally:
            left.cancel()
            relay.cancel()


async def _events(follower: Follower) -> AsyncIterator[bytes]:
    """The lines of one cell."""
    rest = bytearray()
    while output := await follower.get():
        if output[0] != "stdout":
            continue
        *lines, last = output[1].split(b"\n")
        for line in lines:
            rest += line
            if not rest:
                return
            yield bytes(rest) + b"\n"
            rest.clear()
        rest += last
        if len(rest) > MAX_EVENT_BYTES:
            raise Refusal(400, "a result has at most 32 MiB")
    yield json.dumps(DIED).encode() + b"\n"


class Interpreter:
    """The contexts of one sandbox."""

    def __init__(self, box: Box, processes: Processes) -> None:
        self._box = box
        self._processes = processes
        self._contexts = {DEFAULT: Context(processes, box.template.cwd)}

    async def serve(self, method: str, path: str, exchange: Exchange) -> None:
        request = await exchange.message()
        if (request.get("language") or "python") != "python":
            raise Refusal(400, f"Sublet's sandboxes run only Python cells: run {request['language']} as a command")
        match method, path.strip("/").split("/"):
            case "POST", ["execute"]:
                return await self._execute(request, exchange)
            case "GET", ["contexts"]:
                return await exchange.reply([self._describe(name) for name in self._contexts])
            case "POST", ["contexts"]:
                if len(self._contexts) >= MAX_CONTEXTS:
                    raise Refusal(429, f"a sandbox has at most {MAX_CONTEXTS} contexts: remove one")
                name = secrets.token_hex(8)
                self._contexts[name] = Context(self._processes, request.get("cwd") or self._box.template.cwd)
                return await exchange.reply(self._describe(name))
            case "POST", ["contexts", name, "restart"]:
                self._find(name).reset()
            case "DELETE", ["contexts", name]:
                self._find(name).reset()
                if name != DEFAULT:
                    del self._contexts[name]
            case _:
                raise Refusal(501, f"Sublet's sandboxes do not support {method} {path}")
        await exchange.reply({})

    async def _execute(self, request: Json, exchange: Exchange) -> None:
        context = self._find(request.get("context_id") or DEFAULT)
        cell = {"code": str(request["code"]), "variables": dict(request.get("env_vars") or {})}
        has_left = asyncio.Event()
        running = asyncio.create_task(context.execute(cell, exchange, has_left))
        try:
            await asyncio.shield(running)
        except asyncio.CancelledError:
            # The context stays taken until its interpreter is ready for the next cell.
            has_left.set()
            with contextlib.suppress(Exception):
                await running
            raise
        await exchange.end()

    def _find(self, name: str) -> Context:
        if name not in self._contexts:
            raise Refusal(404, f"the context {name} was not found")
        return self._contexts[name]

    def _describe(self, name: str) -> Json:
        return {"id": name, "language": "python", "cwd": self._contexts[name].cwd}
