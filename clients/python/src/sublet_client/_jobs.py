"""Batch jobs: starting one, waiting for it, and its results."""

import logging
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from ._connection import POLL_SECONDS, Connection
from ._exceptions import SubletError

logger = logging.getLogger("sublet_client")

Value = Path | str | int | float
Item = Value | tuple[Value, ...] | list[Value]
"""A `Path` is a task's `{in}`. Other values are `{1}`, `{2}` and so on."""


@dataclass(frozen=True)
class Task:
    """What became of one item. `state` is `done`, `failed`, or `waiting` in a job that has stopped early."""

    name: str
    state: str
    outputs: list[Path]
    exit_code: int | None
    problem: str | None


class JobError(SubletError):
    """A job has failed tasks, has paused or was cancelled. `tasks` includes those with results."""

    def __init__(self, job: dict[str, Any], tasks: list[Task]) -> None:
        failures = (f"task {task.name}: {task.problem}" for task in tasks if task.state == "failed")
        reason = job["problem"] or next(failures, f"{job['done']} of {job['tasks']} tasks are done")
        super().__init__(f"job {job['state']}: {reason}: see `sublet job show {job['name']} --tasks`")
        self.job: str = job["name"]
        self.tasks = tasks


def task_request(number: int, item: Item) -> dict[str, Any]:
    values = item if isinstance(item, tuple | list) else [item]
    files = [str(value.absolute()) for value in values if isinstance(value, Path)]
    if len(files) > 1:
        raise ValueError(f"item {number} has {len(files)} files, and a task takes one: pack them into an archive")
    parameters = [str(value) for value in values if not isinstance(value, Path)]
    return {"name": str(number), "input": files[0] if files else None, "parameters": parameters}


def run_job(connection: Connection, request: dict[str, Any]) -> list[Task]:
    """Runs a job under a name that nothing else has, and cancels it if the wait is interrupted."""
    route = f"/v1/jobs/{request['name']}"
    try:
        job, problem = connection.call("POST", "/v1/jobs", json=request), None
        while job["state"] in ("running", "closing"):
            if job["problem"] not in (None, problem):
                problem = job["problem"]
                logger.warning("job %s: %s", job["name"], problem)
            time.sleep(POLL_SECONDS)
            job = connection.call("GET", route)
    except BaseException:
        try:
            connection.call("POST", f"{route}/cancel")
        except SubletError as error:
            if error.code not in ("not_found", "forbidden"):
                logger.warning("%s. If the job has started, run `sublet job cancel %s`", error, request["name"])
        raise
    tasks = [_task(info, Path(job["out"])) for info in connection.call("GET", f"{route}/tasks")]
    if job["state"] != "done":
        raise JobError(job, tasks)
    return tasks


def _task(info: dict[str, Any], out: Path) -> Task:
    outputs = [out / name for name in info["outputs"]]
    return Task(info["name"], info["state"], outputs, info["exit_code"], info["problem"])
