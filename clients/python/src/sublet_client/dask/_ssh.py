"""An ssh connection to a machine, through the node's tunnel."""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any

import asyncssh

from .._connection import Connection
from .._exceptions import error_of

CHUNK_BYTES = 256 << 10
# A machine is lost after about two minutes of silence.
KEEPALIVE_SECONDS = 30


@asynccontextmanager
async def login(
    connection: Connection, lease: str, access: dict[str, Any], key: asyncssh.SSHKey
) -> AsyncIterator[asyncssh.SSHClientConnection]:
    """Accepts only the lease's host key, and uses nothing of the user's ssh configuration."""
    async with _tunnel(connection, lease) as tunnel:
        ssh = await asyncssh.connect(
            "machine",
            sock=tunnel,
            username=access["user"],
            client_keys=[key],
            known_hosts=([asyncssh.import_public_key(access["host_key"])], [], []),
            config=None,
            agent_path=None,
            gss_host=None,
            x509_trusted_certs=None,
            keepalive_interval=KEEPALIVE_SECONDS,
        )
        try:
            yield ssh
        finally:
            ssh.abort()


@asynccontextmanager
async def _tunnel(connection: Connection, lease: str) -> AsyncIterator[socket.socket]:
    async with AsyncExitStack() as stack:
        http = await stack.enter_async_context(connection.new_client().get_async_httpx_client())
        upgrade = {"connection": "upgrade", "upgrade": "sublet-tunnel"}
        request = http.stream("GET", f"/v1/leases/{lease}/connect/22", headers=upgrade)
        response = await stack.enter_async_context(request)
        if response.status_code != 101:
            await response.aread()
            raise error_of(response)
        # asyncssh takes a socket, and closes it. The upgraded stream may have TLS, and bytes in its buffer.
        ours, theirs = socket.socketpair()
        relay = asyncio.create_task(_relay(response.extensions["network_stream"], ours))
        stack.push_async_callback(asyncio.wait, [relay])
        stack.callback(relay.cancel)
        yield theirs


async def _relay(stream: Any, sock: socket.socket) -> None:
    """Copies both ways until either ends or fails, which ssh then reports as a lost connection."""
    reader, writer = await asyncio.open_connection(sock=sock)

    async def receive() -> None:
        while data := await stream.read(CHUNK_BYTES):
            writer.write(data)
            await writer.drain()

    async def send() -> None:
        while data := await reader.read(CHUNK_BYTES):
            await stream.write(data)

    copies = [asyncio.create_task(receive()), asyncio.create_task(send())]
    try:
        await asyncio.wait(copies, return_when=asyncio.FIRST_COMPLETED)
    finally:
        writer.close()
        for copy in copies:
            copy.cancel()
        await asyncio.gather(*copies, return_exceptions=True)
