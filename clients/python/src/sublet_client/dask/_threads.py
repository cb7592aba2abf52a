"""Keeps blocking requests off the scheduler's event loop."""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")

# A request may wait for a block. This is half of the connections that the node takes from one address.
_POOL = ThreadPoolExecutor(32, "sublet")


async def in_thread(function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
    try:
        future = _POOL.submit(function, *args, **kwargs)
    except RuntimeError:
        # Dask closes clusters when the interpreter exits, after thread pools have shut down.
        return function(*args, **kwargs)
    return await asyncio.wrap_future(future)
