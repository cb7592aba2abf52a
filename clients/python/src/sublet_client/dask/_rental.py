"""A lease that is renewed for as long as it is used."""

import asyncio
import logging
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass

from .._connection import Connection
from .._exceptions import SubletError
from .._lease import Lease
from .._spec import Spec, bid_for
from ._threads import in_thread

logger = logging.getLogger("sublet_client")

CHECK_SECONDS = 10
# The node backs off, avoids providers and limits bids for all of a token's bids with the same value of this label.
POOL_LABEL = "sublet/pool"


@dataclass(frozen=True)
class Pool:
    """The machines of one cluster."""

    connection: Connection
    spec: Spec
    name: str
    patience: float
    """For how many seconds a bid waits while the node holds it back."""


@asynccontextmanager
async def rented(pool: Pool, public_key: str, on_notice: Callable[[], None]) -> AsyncIterator[Lease]:
    """Yields a lease whose bid is posted. This process renews it, so it runs out if the process dies."""
    deadline = time.monotonic() + pool.patience
    is_logged = False
    while True:
        bid = await in_thread(bid_for, pool.connection, pool.spec)
        bid["ssh_authorized_keys"].append(public_key)
        bid["labels"] = {POOL_LABEL: pool.name}
        async with _released(Lease(pool.connection, bid)) as lease:
            try:
                await in_thread(lease.post)
            except SubletError as error:
                if error.code != "unavailable" or time.monotonic() >= deadline:
                    raise
                if not is_logged:
                    logger.warning("waiting to rent a machine: %s", error)
                is_logged = True
            else:
                renewal = asyncio.create_task(_renew(lease, pool.spec.duration // 2, on_notice))
                try:
                    yield lease
                finally:
                    renewal.cancel()
                return
        await asyncio.sleep(CHECK_SECONDS)


@asynccontextmanager
async def _released(lease: Lease) -> AsyncIterator[Lease]:
    try:
        yield lease
    finally:
        release = asyncio.create_task(in_thread(lease.release))
        try:
            await asyncio.shield(release)
        finally:
            # Even if the worker is cancelled meanwhile: the cluster revokes its token next.
            await release


async def _renew(lease: Lease, seconds: int, on_notice: Callable[[], None]) -> None:
    last_code = None
    while True:
        await asyncio.sleep(CHECK_SECONDS)
        try:
            is_leased, must_leave = await in_thread(lease.state)
            if must_leave:
                on_notice()
            left = await in_thread(lease.seconds_left) if is_leased else None
            if left is not None and left <= seconds:
                await in_thread(lease.extend, seconds)
            last_code = None
        except SubletError as error:
            if error.code != last_code:
                logger.warning("cannot renew lease %s: %s", lease.id, error)
            last_code = error.code
