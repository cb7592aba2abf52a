"""`python3 -m sandboxd ROOT SOCKET` hands its standard input and output to the agent, and starts that if none runs.

The agent outlives the node's connections, and so do the sandboxes and their processes.
"""

import fcntl
import os
import socket
import sys


def serve(root: str, listener: socket.socket) -> None:
    # Only here: a connection to an agent that runs does not wait for these.
    import asyncio
    import resource
    from pathlib import Path

    from . import system
    from .host import Host
    from .mux import Session

    async def attend(host: Host, client: socket.socket) -> None:
        with client:
            await system.readable(client.fileno())
            fds = socket.recv_fds(client, 1, 2)[1]
            try:
                for fd in fds:
                    os.set_blocking(fd, False)
                await Session(fds[0], fds[1], host.handle).run()
            finally:
                for fd in fds:
                    os.close(fd)

    async def run() -> None:
        host = Host(Path(root))
        await host.recover()
        tasks = {asyncio.create_task(host.keep_spares())}
        while True:
            client, _ = await asyncio.get_running_loop().sock_accept(listener)
            task = asyncio.create_task(attend(host, client))
            tasks.add(task)
            task.add_done_callback(tasks.discard)

    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    system.checked(system.libc.prctl(system.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0))
    os.umask(0o022)
    listener.setblocking(False)
    asyncio.run(run())


def start(root: str, path: str) -> None:
    """Forks an agent. It listens once this returns."""
    if os.path.exists(path):
        os.unlink(path)
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(path)
        listener.listen()
        if os.fork() == 0:
            os.setsid()
            log = os.open(f"{root}/log", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
            os.dup2(log, 1)
            os.dup2(log, 2)
            serve(root, listener)


def connect(path: str) -> socket.socket | None:
    agent = socket.socket(socket.AF_UNIX)
    if agent.connect_ex(path) == 0:
        return agent
    agent.close()
    return None


def main(root: str, path: str) -> None:
    with open(f"{path}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        while (agent := connect(path)) is None:
            start(root, path)
        # The agent has inherited this file.
        fcntl.flock(lock, fcntl.LOCK_UN)
    socket.send_fds(agent, [b"."], [0, 1])
    # It returns when the agent has ended the session, or has died.
    agent.recv(1)


main(*sys.argv[1:])
