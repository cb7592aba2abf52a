"""A lease that the node renews for as long as it is used."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from .._connection import Connection
from .._lease import Lease
from .._spec import Spec, bid_for
from ._threads import in_thread


@asynccontextmanager
async def rented(connection: Connection, spec: Spec, public_key: str) -> AsyncIterator[Lease]:
    """Yields a lease whose bid is posted. The node renews it only while this process has a tunnel to its machine."""
    bid = await in_thread(bid_for, connection, spec)
    bid["ssh_authorized_keys"].append(public_key)
    bid["labels"] = {"sublet/renew": "connected"}
    lease = Lease(connection, bid)
    try:
        await in_thread(lease.post)
        yield lease
    finally:
        release = asyncio.create_task(in_thread(lease.release))
        try:
            await asyncio.shield(release)
        finally:
            # Even if the worker is cancelled meanwhile: the cluster revokes its token next.
            await release
