"""A lease that is renewed for as long as it is used."""

import asyncio
import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from .._connection import Connection
from .._exceptions import SubletError
from .._lease import Lease
from .._spec import Spec, bid_for
from ._threads import in_thread

logger = logging.getLogger("sublet_client")

CHECK_SECONDS = 10


@asynccontextmanager
async def rented(connection: Connection, spec: Spec, public_key: str) -> AsyncIterator[Lease]:
    """Yields a lease whose bid is posted. This process renews it, so it runs out if the process dies."""
    bid = await in_thread(bid_for, connection, spec)
    bid["ssh_authorized_keys"].append(public_key)
    lease = Lease(connection, bid)
    try:
        await in_thread(lease.post)
        renewal = asyncio.create_task(_renew(lease, spec.duration // 2))
        try:
            yield lease
        finally:
            renewal.cancel()
    finally:
        release = asyncio.create_task(in_thread(lease.release))
        try:
            await asyncio.shield(release)
        finally:
            # Even if the worker is cancelled meanwhile: the cluster revokes its token next.
            await release


async def _renew(lease: Lease, seconds: int) -> None:
    last_code = None
    while True:
        await asyncio.sleep(CHECK_SECONDS)
        try:
            left = await in_thread(lease.seconds_left)
            if left is not None and left <= seconds:
                await in_thread(lease.extend, seconds)
            last_code = None
        except SubletError as error:
            if error.code != last_code:
                logger.warning("cannot renew lease %s: %s", lease.id, error)
            last_code = error.code
