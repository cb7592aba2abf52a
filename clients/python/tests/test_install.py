"""The other tests use the wheel."""

import os
import shutil
import subprocess
import sys

from devnet import ROOT, new_token


def test_the_package_installs_from_a_git_url(node, tmp_path):
    # A repository of the working files, which need not be committed yet.
    repository = tmp_path / "repository"
    shutil.copytree(ROOT / "clients/python", repository / "clients/python")
    (repository / "docs").mkdir()
    shutil.copy(ROOT / "docs/openapi.json", repository / "docs")
    git = ["git", "-C", repository, "-c", "user.name=test", "-c", "user.email=test@example.org"]
    for command in (["init", "-q"], ["add", "."], ["commit", "-qm", "test"]):
        subprocess.run([*git, *command], check=True)
    subprocess.run([sys.executable, "-m", "venv", tmp_path / "env"], check=True)

    def python(*arguments):
        env = os.environ | {"PYTHONPATH": ""}
        return subprocess.run([tmp_path / "env/bin/python", *arguments], env=env, capture_output=True, text=True)

    def succeeds(*arguments):
        done = python(*arguments)
        assert done.returncode == 0, done.stderr
        return done.stdout

    install = ["-m", "pip", "install", "--no-compile", "-c", ROOT / "clients/python/tests/requirements.txt"]
    succeeds(*install, f"git+{repository.as_uri()}#subdirectory=clients/python")
    assert succeeds("-c", "from sublet_client import *; print(Node().run('printf hi', Spec('tiny')).text)") == "hi\n"
    assert "sublet-client[dask]" in python("-c", "import sublet_client.dask").stderr
    succeeds(*install, "--no-index", "--find-links", os.environ["WORKER_WHEELS"], "sublet-client[dask]")
    succeeds("-c", "import sublet_client.dask")


def test_the_example_of_the_generated_client_runs_with_the_wheel(node, home):
    env = {"SUBLET_ADDRESS": (home / "api.address").read_text().strip(), "SUBLET_TOKEN": new_token("example")}
    output = subprocess.check_output([sys.executable, ROOT / "clients/python/rent.py"], env=os.environ | env)
    assert output.endswith(b"closed\n")
