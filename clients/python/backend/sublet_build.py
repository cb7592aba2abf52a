"""A PEP 517 backend that generates the client from docs/openapi.json, adds src/, and has poetry-core pack both.

As a script, it only assembles the project: sublet_build.py FOLDER
"""

import contextlib
import importlib
import json
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

SOURCE = Path(__file__).resolve().parent.parent
DESCRIPTION = SOURCE.parent.parent / "docs/openapi.json"
BUILD_SYSTEM = """[tool.poetry]
version = "{version}"
readme = "README.md"

[build-system]
requires = ["poetry-core>=2.0.0,<3.0.0"]
build-backend = "poetry.core.masonry.api"
"""


def assemble(project: Path) -> None:
    """Creates a project that builds without the repository."""
    generator = [sys.executable, "-m", "openapi_python_client", "generate", f"--config={SOURCE / 'generator.json'}"]
    # A description that the generator understands only in part is an error.
    subprocess.run([*generator, f"--path={DESCRIPTION}", f"--output-path={project}", "--fail-on-warning"], check=True)
    shutil.copytree(SOURCE / "src", project, dirs_exist_ok=True, ignore=shutil.ignore_patterns("*.pyi", "__pycache__"))
    metadata, _ = (SOURCE / "pyproject.toml").read_text().split("# The backend replaces")
    version = json.loads(DESCRIPTION.read_bytes())["info"]["version"]
    (project / "pyproject.toml").write_text(metadata + BUILD_SYSTEM.format(version=version))


def _build(hook: str, directory: str) -> str:
    destination = str(Path(directory).resolve())
    # Not installed yet when the frontend imports this module to ask for the requirements.
    poetry = importlib.import_module("poetry.core.masonry.api")
    with tempfile.TemporaryDirectory() as folder:
        project = Path(folder, "project")
        assemble(project)
        with contextlib.chdir(project):
            return str(getattr(poetry, hook)(destination))


def get_requires_for_build_wheel(config_settings: object = None) -> list[str]:
    lines = (SOURCE / "requirements.txt").read_text().splitlines()
    return [line for line in lines if line and not line.startswith("#")]


get_requires_for_build_sdist = get_requires_for_build_wheel


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    return _build("build_wheel", wheel_directory)


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    return _build("build_sdist", sdist_directory)


if __name__ == "__main__":
    assemble(Path(sys.argv[1]))
