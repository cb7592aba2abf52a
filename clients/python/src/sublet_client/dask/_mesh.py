"""Port forwarding that gives each member of a cluster the same loopback address on this host and in every machine."""

import asyncio
import errno
import random
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, closing, suppress
from itertools import cycle, islice

import asyncssh

from .._exceptions import SubletError

LOOPBACK = "127.0.0.1"
# Below the ephemeral ports, which a machine's own connections take.
PORTS = range(20_000, 32_000)
# A silent machine delays a new one no longer than this. It still gets the request if it recovers.
PEER_SECONDS = 30


class Mesh:
    """Connects workers to the scheduler and, by way of this host, to each other."""

    def __init__(self) -> None:
        # Ports are used in turn, because Dask identifies a worker by its address.
        self._ports: Iterator[int] = islice(cycle(PORTS), random.randrange(len(PORTS)), None)
        self._members: dict[int, asyncssh.SSHClientConnection] = {}
        self._forwards: dict[tuple[int, int], asyncio.Task[None]] = {}

    @asynccontextmanager
    async def join(self, ssh: asyncssh.SSHClientConnection, scheduler_port: int) -> AsyncIterator[int]:
        """Yields the port on which the machine's worker must listen."""
        await ssh.forward_remote_port(LOOPBACK, scheduler_port, LOOPBACK, scheduler_port)
        with closing(await self._listen(ssh)) as listener:
            port, peers = listener.get_port(), list(self._members)
            self._members[port] = ssh
            try:
                ready = [self._connect(*pair) for peer in peers for pair in ((port, peer), (peer, port))]
                with suppress(TimeoutError):
                    async with asyncio.timeout(PEER_SECONDS):
                        for event in ready:
                            await event.wait()
                yield port
            finally:
                del self._members[port]
                for pair in [pair for pair in self._forwards if port in pair]:
                    self._forwards.pop(pair).cancel()

    async def _listen(self, ssh: asyncssh.SSHClientConnection) -> asyncssh.SSHListener:
        for port in islice(self._ports, len(PORTS)):
            try:
                return await ssh.forward_local_port(LOOPBACK, port, LOOPBACK, port)
            except OSError as error:
                if error.errno != errno.EADDRINUSE:
                    raise
        raise SubletError(f"all local ports from {PORTS[0]} to {PORTS[-1]} are in use: free some")

    def _connect(self, source: int, destination: int) -> asyncio.Event:
        ssh, ready = self._members[source], asyncio.Event()

        async def forward() -> None:
            try:
                listener = await ssh.forward_remote_port(LOOPBACK, destination, LOOPBACK, destination)
            except (asyncssh.Error, asyncssh.ChannelListenError):
                # A worker that cannot reach a peer would stall computations, so it is replaced.
                ssh.abort()
                return
            finally:
                ready.set()
            with closing(listener):
                await ssh.wait_closed()

        self._forwards[source, destination] = asyncio.create_task(forward())
        return ready
