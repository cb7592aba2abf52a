"""The cluster manager."""

# mypy: allow-untyped-calls
import asyncio
import dataclasses
import itertools
import logging
import secrets
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from dask.utils import parse_timedelta
from distributed.core import Status
from distributed.deploy.adaptive import Adaptive
from distributed.deploy.spec import SpecCluster
from distributed.scheduler import Scheduler
from distributed.security import Security

from .._amounts import Amount, base_units
from .._connection import POLL_SECONDS
from .._exceptions import SubletError
from .._node import Node
from .._spec import Spec, bid_for
from ._budget import capped
from ._mesh import LOOPBACK, Mesh
from ._rental import Pool
from ._software import Software
from ._threads import in_thread
from ._worker import Shared, SubletWorker

logger = logging.getLogger("sublet_client")

# Dask's default retires a worker after three idle seconds, but a close costs a minute's rent and a start takes longer.
IDLE_CHECKS = 60
# Dask's default has no limit, and would spend the budget on starting one machine for each task.
MAX_ADAPTIVE_WORKERS = 10


class SubletCluster(SpecCluster):
    """A scheduler in this process, and one worker on each rented machine.

    Args:
        n_workers: How many to start. The constructor does not wait for them.
        spec: Each worker's machine. Its provider can run code on this host, so set `providers`.
        budget: The most that all leases may cost, in tokens.
        node: By default `Node()`.
        packages: Requirements beside Dask. A bare name gets the version that is installed here.
        wheels: A local folder from which workers install everything. They then need no internet.
        setup: A shell script that runs in each machine before the installation.
        python: The machine's interpreter, which must have the minor version of this one.
        start_timeout: Seconds from a bid until its worker must have joined.
        options: For `SpecCluster`, such as `asynchronous` or `name`.
    """

    scheduler: Scheduler

    def __init__(
        self,
        n_workers: int = 0,
        spec: Spec | None = None,
        *,
        budget: Amount,
        node: Node | None = None,
        packages: Sequence[str] = (),
        wheels: str | Path | None = None,
        setup: str = "",
        python: str = "python3",
        start_timeout: float = 1200,
        **options: Any,
    ) -> None:
        limit, spec = base_units(budget, "budget"), spec or Spec(memory_mib=1024)
        if wheels is None:
            spec = dataclasses.replace(spec, traits=[*spec.traits, "net=internet"])
        # Other users of this host can reach loopback ports, so members authenticate each other.
        security = Security.temporary()
        software = Software(packages, wheels, setup, python, security)
        self.error: SubletError | None = None
        """Why the cluster has closed itself."""
        self._spec = spec
        self._numbers = itertools.count()
        self._leaving: dict[str, SubletWorker] = {}
        """Workers under notice, by their successors' names. Scaling does not count them."""
        self._noticed: set[str] = set()
        self._monitor: asyncio.Task[None] | None = None
        self._resources = ExitStack()
        try:
            node = node or self._resources.enter_context(Node())
            # Fails at once if nobody sells such machines.
            bid_for(node._connection, spec)
            connection = self._resources.enter_context(capped(node._connection, limit))
            pool = Pool(connection, spec, f"dask-{secrets.token_hex(4)}", start_timeout)
            shared = Shared(pool, software, Mesh(), start_timeout)
            worker = {"cls": SubletWorker, "options": {"shared": shared}}
            listen = {"protocol": "tls", "host": LOOPBACK, "port": 0, "dashboard_address": f"{LOOPBACK}:0"}
            scheduler = {"cls": Scheduler, "options": {**listen, "security": security, "dashboard": True}}
            options.setdefault("silence_logs", logging.WARNING)
            super().__init__(scheduler=scheduler, worker=worker, security=security, **options)
        except BaseException:
            self._resources.close()
            raise
        # Only now, so that a failed constructor leaves no lease. The monitor starts them.
        self.worker_spec = {self._new_worker_name(0): worker for _ in range(n_workers)}

    def adapt(self, *args: Any, **options: Any) -> Adaptive:
        """Scales with the load: by default up to ten workers, of which each is retired after an idle minute."""
        if not args and not any(name.startswith("maximum") for name in options):
            options["maximum"] = max(MAX_ADAPTIVE_WORKERS, options.get("minimum", 0))
        options.setdefault("wait_count", IDLE_CHECKS)
        return super().adapt(*args, **options)

    async def _start(self) -> None:
        await super()._start()
        self._monitor = self._monitor or asyncio.create_task(self._watch())

    async def _close(self) -> None:
        if self._monitor and not self.error:
            self._monitor.cancel()
        self.workers.update({worker.name: worker for worker in self._leaving.values()})
        self._leaving.clear()
        try:
            await super()._close()
        finally:
            await in_thread(self._resources.close)

    async def _watch(self) -> None:
        """Replaces lost workers. Closes the cluster if none can start, or else computations would wait for ever."""
        while self.status == Status.running:
            self._start_successors()
            self._retire_leaving()
            errors = self._start_errors()
            if errors and len(errors) == len(self.worker_spec):
                self.error = errors[-1]
                logger.error("closing the cluster, because no worker can start: %s", self.error)
                await self._close()
                return
            # As after Client.shutdown.
            if self.scheduler.status == Status.closed:
                self.worker_spec.clear()
            if set(self.worker_spec) != set(self.workers):
                self._correct_state()
            await asyncio.sleep(POLL_SECONDS)

    def _start_successors(self) -> None:
        """Gives the place of each worker under notice to a new one, once."""
        for name, worker in list(self.workers.items()):
            if worker.has_notice and worker.has_joined and name in self.worker_spec and name not in self._noticed:
                successor = self._new_worker_name(0)
                logger.info("%s: its provider has given notice; starting %s in its place", name, successor)
                self._noticed.add(name)
                self.worker_spec[successor] = self.worker_spec.pop(name)
                self._leaving[successor] = self.workers.pop(name)

    def _retire_leaving(self) -> None:
        """Retires a worker under notice once its successor can take its results. If that cannot start, it stays."""
        for name, worker in list(self._leaving.items()):
            successor = self.workers.get(name)
            is_wanted = name in self.worker_spec
            if is_wanted and not (successor and (successor.has_joined or successor.error)):
                continue
            # A worker without an entry in worker_spec is retired next.
            self.workers[worker.name] = self._leaving.pop(name)
            is_alive = any(state.name == worker.name for state in self.scheduler.workers.values())
            if is_wanted and is_alive and successor and successor.error:
                self.worker_spec[worker.name] = self.worker_spec.pop(name)

    def _start_errors(self) -> list[SubletError]:
        return [worker.error for name, worker in self.workers.items() if worker.error and name in self.worker_spec]

    async def _wait_for_workers(self, n_workers: int = 0, timeout: float | str | None = None) -> None:
        async with asyncio.timeout(parse_timedelta(timeout) if timeout else None):
            while len(self.scheduler.running) < n_workers:
                if self.status != Status.running:
                    raise self.error or SubletError("the cluster is closed: create another")
                errors = self._start_errors()
                if errors and len(self.worker_spec) - len(errors) < n_workers:
                    raise errors[-1]
                await asyncio.sleep(POLL_SECONDS)

    async def _correct_state_internal(self) -> None:
        # Moves results off the workers that go. SpecCluster passes their names as addresses, which match nothing.
        names = list(set(self.workers) - set(self.worker_spec))
        try:
            if names and self.status == self.scheduler.status == Status.running:
                await self.scheduler.retire_workers(names=names, close_workers=True)
        finally:
            await super()._correct_state_internal()

    def _update_worker_status(self, op: str, msg: Any) -> None:
        if op == "add":
            for info in msg["workers"].values():
                if worker := self.workers.get(info["name"]):
                    worker.mark_joined()
        super()._update_worker_status(op, msg)

    def _new_worker_name(self, worker_number: int) -> str:
        # Never an earlier name: SpecCluster closes the worker of that name some seconds after one has left.
        return f"sublet-{next(self._numbers)}"

    def _threads_per_worker(self) -> int:
        return self._spec.cpus

    def _memory_per_worker(self) -> int:
        return self._spec.memory_mib << 20
