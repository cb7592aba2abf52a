import json
import os
import shutil
import socket
import subprocess
import tempfile
from pathlib import Path

import pytest
from e2b_code_interpreter import Sandbox

from market import LONG, run, serve, sublet, until

ROOT = Path(__file__).resolve().parents[2]


@pytest.fixture(scope="session", autouse=True)
def devnet():
    """A devnet whose buyer serves a pool."""
    for name in [it for it in os.environ if it.startswith("E2B_") or it.lower().endswith("_proxy")]:
        del os.environ[name]
    os.environ.pop("SUBLET_CONTEXT", None)
    with socket.create_server(("127.0.0.1", 0)) as free:
        os.environ["SANDBOX_PORT"] = str(free.getsockname()[1])
    # A short path, because it holds Unix sockets, and one that the machines' users can enter.
    with tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o755)
        for image in ("tiny", "docker"):
            shutil.copytree(Path(os.environ["SUBLET_IMAGES"], image), Path(folder, "images", image))
        options = ["--output=jsonl", f"--dir={folder}/net", f"--images={folder}/images"]
        with subprocess.Popen([os.environ["SUBLET_BIN"], "devnet", *options], stdout=subprocess.PIPE, cwd=ROOT) as net:
            try:
                os.environ["SUBLET_HOME"] = json.loads(net.stdout.readline())["buyer"]
                until(lambda: len({offer["provider"] for offer in sublet("offer", "list")}) == 5)
                serve("--reach=nothing")
                yield
            finally:
                # A test starts the buyer's node again, which the devnet then does not stop.
                run("--home", f"{folder}/net/buyer", "node", "stop")
                net.terminate()


@pytest.fixture(autouse=True)
def empty_pool():
    yield
    for it in sublet("sandbox", "ls"):
        sublet("sandbox", "rm", it["id"])


@pytest.fixture
def box():
    return Sandbox.create(timeout=LONG)


def pytest_runtest_logreport(report):
    name = report.nodeid.partition("::test_")[2]
    if report.when == "call" or not report.passed:
        row = ROOT / f"reports/sandbox/{name}.json"
        row.parent.mkdir(parents=True, exist_ok=True)
        row.write_text(json.dumps({"name": name.replace("_", " "), "verdict": report.outcome}))
