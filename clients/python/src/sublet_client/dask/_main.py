"""The worker's program, which runs in the machine: main.py SCHEDULER OPTIONS_AS_JSON"""

# mypy: allow-untyped-calls
import asyncio
import json
import os
import sys

from distributed.security import Security
from distributed.worker import Worker


async def main(scheduler: str, options: str) -> None:
    cert, key = os.path.abspath("cert.pem"), os.path.abspath("key.pem")
    # A task that opens a client acts in that role.
    client = {"tls_client_cert": cert, "tls_client_key": key}
    security = Security(require_encryption=True, tls_ca_file=cert, tls_worker_cert=cert, tls_worker_key=key, **client)
    # Data spills to the disk here, whereas /tmp may be in memory.
    worker = await Worker(scheduler, security=security, local_directory=os.getcwd(), **json.loads(options))
    await worker.finished()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
