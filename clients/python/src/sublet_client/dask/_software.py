"""Installs a worker's packages, and starts it."""

import importlib.metadata
import io
import json
import shlex
import sys
import tarfile
from collections.abc import Sequence
from pathlib import Path

import asyncssh
from distributed.security import Security

from .._exceptions import SubletError
from ._mesh import LOOPBACK

# Dask warns if the versions of these differ within a cluster.
ALWAYS = ("dask", "distributed", "cloudpickle", "msgpack", "toolz", "tornado")
FOLDER = "sublet-dask"
CHUNK_BYTES = 256 << 10
LOG_BYTES = 4000
CHECK_VERSION = """import sys
found = "%d.%d" % sys.version_info[:2]
if found != sys.argv[1]:
    sys.exit(f"the machine has Python {found}, not {sys.argv[1]}: choose another image, or pass setup= and python=")
"""


class InstallError(SubletError):
    """The installation has failed, as it would on another machine."""


class Software:
    """What each machine of a cluster gets."""

    def __init__(
        self, packages: Sequence[str], wheels: str | Path | None, setup: str, python: str, security: Security
    ) -> None:
        if isinstance(packages, str):
            raise TypeError("packages is a list: put the string in brackets")
        self._archive = _archive(wheels, security)
        python = shlex.quote(python)
        source = [] if wheels is None else ["--no-index", "--find-links=wheels"]
        requirements = shlex.join([*source, *map(_pinned, [*ALWAYS, *packages])])
        self._script = f"""set -e
            mkdir -m 700 {FOLDER}; cd {FOLDER}; tar -xzof - 2>tar.log || {{ tail -n 5 tar.log; exit 1; }}
            sh -ec {shlex.quote(setup)}
            {python} -c {shlex.quote(CHECK_VERSION)} {sys.version_info.major}.{sys.version_info.minor}
            {python} -m venv --without-pip env
            PYTHONPATH=tools env/bin/python -m pip install -q --disable-pip-version-check --no-cache-dir \\
                --no-compile {requirements}
            rm -rf wheels"""

    async def install(self, ssh: asyncssh.SSHClientConnection) -> None:
        status, log = await _run(ssh, self._script, self._archive)
        if status is None:
            raise SubletError("the connection to the machine was lost during the installation", "unavailable")
        if status != 0:
            raise InstallError(f"cannot install the worker: {log}")

    async def run_worker(self, ssh: asyncssh.SSHClientConnection, scheduler: str, name: str, port: int) -> str:
        """Returns the end of the worker's log once it has exited or the connection is lost."""
        # Without explicit hosts, Dask would listen on all interfaces and look for a public address.
        options = {"name": name, "host": LOOPBACK, "port": port, "dashboard_address": f"{LOOPBACK}:0"}
        command = shlex.join(["env/bin/python", "main.py", scheduler, json.dumps(options)])
        _, log = await _run(ssh, f"cd {FOLDER} && exec {command}", b"")
        return log


def _pinned(requirement: str) -> str:
    """Adds the local version to the bare name of an installed package."""
    try:
        return f"{requirement}=={importlib.metadata.version(requirement)}"
    except importlib.metadata.PackageNotFoundError:
        return requirement


def _archive(wheels: str | Path | None, security: Security) -> bytes:
    files = [] if wheels is None else sorted(Path(wheels).glob("*.whl"))
    if wheels is not None and not files:
        raise ValueError(f"there are no wheels in {wheels}: fill it with `pip download`")
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz", compresslevel=1, dereference=True) as archive:
        # Images may lack pip, which is pure Python.
        archive.add(str(importlib.metadata.distribution("pip").locate_file("pip")), "tools/pip")
        archive.add(Path(__file__).with_name("_main.py"), "main.py")
        for file in files:
            archive.add(file, f"wheels/{file.name}")
        tls = security.get_tls_config_for_role("worker")  # type: ignore[no-untyped-call]
        for name in ("cert", "key"):
            entry, content = tarfile.TarInfo(f"{name}.pem"), tls[name].encode()
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    return buffer.getvalue()


async def _run(ssh: asyncssh.SSHClientConnection, script: str, input: bytes) -> tuple[int | None, str]:
    """Returns the exit status, or None if the connection was lost, and the end of the output."""
    process: asyncssh.SSHClientProcess[bytes] = await ssh.create_process(script, encoding=None, stderr=asyncssh.STDOUT)
    try:
        for start in range(0, len(input), CHUNK_BYTES):
            process.stdin.write(input[start : start + CHUNK_BYTES])
            await process.stdin.drain()
        process.stdin.write_eof()
    except BrokenPipeError:
        pass  # The script has ended early, and its output says why.
    log = b""
    while data := await process.stdout.read(CHUNK_BYTES):
        log = (log + data)[-LOG_BYTES:]
    await process.wait_closed()
    return process.returncode, log.decode(errors="replace").strip()
