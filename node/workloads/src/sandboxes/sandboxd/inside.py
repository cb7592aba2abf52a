"""Works on a sandbox's files in a child of the agent that has the sandbox's root, user and capabilities.

Paths and links then resolve as they do for the sandbox, and cannot lead out of it. The child must import nothing and
look up no account, because either would load the sandbox's code outside of its container.
"""

import asyncio
import contextlib
import ctypes
import os
import signal
import socket
import sys
from collections.abc import AsyncIterator, Callable

from . import oci, system
from .box import Box, User
from .system import checked, libc

CAPABILITY_VERSION = 0x20080522


@contextlib.asynccontextmanager
async def child(box: Box, user: User, work: Callable[[socket.socket], None]) -> AsyncIterator[int]:
    """Runs `work` with one end of a socket, and yields the other. It ends with the block, or the container."""
    ours, theirs = socket.socketpair()
    with ours:
        with theirs:
            root = f"{box.proc}/root"
            pid = os.fork()
            if pid == 0:
                try:
                    _enter(root, user, theirs.fileno())
                    work(theirs)
                finally:
                    os._exit(0)
        ours.setblocking(False)
        keeper = box.keep(_keep(pid))
        try:
            # A task that is cancelled before its first step would not run its `finally`.
            await asyncio.sleep(0)
            yield ours.fileno()
        finally:
            keeper.cancel()


async def _keep(pid: int) -> None:
    try:
        await asyncio.Future()
    finally:
        os.kill(pid, signal.SIGKILL)
        await asyncio.shield(system.wait(pid))


def _enter(root: str, user: User, kept: int) -> None:
    os.chroot(root)
    os.chdir("/")
    os.closerange(0, kept)
    os.closerange(kept + 1, 1 << 30)
    sys.meta_path.clear()
    os.umask(0o022)
    os.setgroups([])
    os.setgid(user.gid)
    os.setuid(user.uid)
    if user.uid == 0:
        held = sum(1 << number for number in oci.CAPABILITIES.values())
        checked(libc.capset((ctypes.c_uint32 * 2)(CAPABILITY_VERSION, 0), (ctypes.c_uint32 * 6)(held, held)))
