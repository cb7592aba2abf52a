"""One Dask worker on one rented machine."""

# mypy: allow-untyped-calls
import asyncio
import logging
from dataclasses import dataclass

import asyncssh
from distributed.comm.addressing import get_address_host_port
from distributed.core import Status
from distributed.deploy.spec import ProcessInterface

from .._connection import POLL_SECONDS
from .._exceptions import SubletError
from ._mesh import Mesh
from ._rental import Pool, rented
from ._software import InstallError, Software
from ._ssh import login
from ._threads import in_thread

logger = logging.getLogger("sublet_client")

ATTEMPTS = 3
# Lets a closed lease return its money to the budget, and its machine to the market.
PAUSE_SECONDS = 10


@dataclass(frozen=True)
class Shared:
    """What the workers of a cluster have in common."""

    pool: Pool
    software: Software
    mesh: Mesh
    start_timeout: float


class SubletWorker(ProcessInterface):
    """Starts in the background, because a SpecCluster can neither scale nor close during a worker's `start`."""

    def __init__(self, scheduler: str, name: str, shared: Shared) -> None:
        super().__init__()
        self.name = name
        self.lease: str | None = None
        self.error: SubletError | None = None
        """Why it has given up starting."""
        self.has_joined = False
        self.has_notice = False
        """Whether its provider has announced that its machine will stop."""
        self._scheduler = scheduler
        self._shared = shared
        self._deadline: asyncio.Timeout | None = None
        self._task: asyncio.Task[None] | None = None

    async def start(self) -> None:
        self._task = asyncio.create_task(self._supervise())
        await super().start()

    async def close(self) -> None:
        if self._task:
            if self.status == Status.running:
                self.status = Status.closing
                self._task.cancel()
            await asyncio.wait([self._task])
        await super().close()

    def mark_joined(self) -> None:
        """From now on, the scheduler reports the worker's loss, and the cluster replaces it."""
        self.has_joined = True
        if self._deadline and not self._deadline.expired():
            self._deadline.reschedule(None)

    def _mark_noticed(self) -> None:
        self.has_notice = True

    async def _supervise(self) -> None:
        for attempt in range(1, ATTEMPTS + 1):
            self.has_notice = False
            try:
                error = SubletError(f"the worker has exited: {await self._serve()}")
            except SubletError as failure:
                error = failure
            except TimeoutError:
                error = SubletError("the worker did not start in time: raise start_timeout", "waiting")
            except Exception as failure:
                error = SubletError(f"the connection to the machine has failed: {failure!r}", "unavailable")
            if self.has_joined or self.status != Status.running:
                logger.info("%s: %s", self.name, error)
                return
            logger.warning("%s cannot start: %s", self.name, error)
            if attempt == ATTEMPTS or isinstance(error, InstallError):
                self.error = error
                return
            await asyncio.sleep(PAUSE_SECONDS)

    async def _serve(self) -> str:
        """Rents a machine, runs the worker to its end, closes the lease, and returns the end of the worker's log."""
        shared, key = self._shared, asyncssh.generate_private_key("ssh-ed25519")
        _, scheduler_port = get_address_host_port(self._scheduler)
        async with (
            rented(shared.pool, key.export_public_key().decode().strip(), self._mark_noticed) as lease,
            asyncio.timeout(shared.start_timeout) as deadline,
        ):
            self.lease, self._deadline = lease.id, deadline
            try:
                logger.info("%s: renting %s", self.name, lease.id)
                while not (access := await in_thread(lease.access)):
                    await asyncio.sleep(POLL_SECONDS)
                async with login(shared.pool.connection, lease.id, access, key) as ssh:
                    logger.info("%s: installing", self.name)
                    await shared.software.install(ssh)
                    async with shared.mesh.join(ssh, scheduler_port) as port:
                        logger.info("%s: starting", self.name)
                        return await shared.software.run_worker(ssh, self._scheduler, self.name, port)
            finally:
                self._deadline = None
