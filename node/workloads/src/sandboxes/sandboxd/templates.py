"""Turns container images into folders, which the sandboxes of a template share as their lower layer."""

import json
import shlex
import shutil
from dataclasses import dataclass
from pathlib import Path

from .exchange import Json
from .system import run

USUAL_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# Programs for E2B expect this user and this folder.
USER = "user"
HOME = "/home/user"
EXPORT = (
    'container=$(docker create "$0" none) || exit; docker export "$container" | tar -xp --numeric-owner -C "$1"; '
    'code=$?; docker rm "$container"; exit $code'
)


@dataclass(frozen=True)
class Template:
    """An unpacked image, and the defaults of its processes."""

    root: Path
    environment: dict[str, str]
    user: str
    cwd: str

    @classmethod
    def read(cls, folder: Path) -> "Template":
        config = json.loads((folder / "config.json").read_text())
        environment = dict(pair.partition("=")[::2] for pair in config.get("Env") or [])
        cwd = config.get("WorkingDir") or "/"
        user = config.get("User") or "root"
        return cls(folder / "root", {"PATH": USUAL_PATH, **environment}, user, HOME if cwd == "/" else cwd)


async def prepare(folders: Path, bundle: Path, name: str, source: Json) -> Template:
    """Builds or pulls the image, unless the bundle had it, and unpacks it."""
    docker = ("docker", "--config", str(bundle / "docker"))
    image = source["image"]
    if source["is_built"]:
        files = bundle / image
        image = f"sublet-template:{name}"
        await run(*docker, "build", "--quiet", "--tag", image, "--file", f"{files}/Dockerfile", f"{files}/context")
    elif not source["is_sent"]:
        await run(*docker, "pull", "--quiet", "--", image)
    found = json.loads(await run("docker", "image", "inspect", "--", image))[0]
    folder = folders / found["Id"].partition(":")[2]
    if not folder.exists():
        partial = folder.with_suffix(".partial")
        shutil.rmtree(partial, ignore_errors=True)
        (partial / "root").mkdir(parents=True)
        await run("bash", "-o", "pipefail", "-c", EXPORT, found["Id"], str(partial / "root"))
        (partial / "config.json").write_text(json.dumps(found.get("Config") or {}))
        complete(Template.read(partial))
        await run("sync", "--file-system", str(partial))
        partial.rename(folder)
    return Template.read(folder)


def complete(template: Template) -> None:
    """Adds what Docker would mount, and what E2B's programs expect."""
    etc = template.root / "etc"
    (etc / "profile.d").mkdir(parents=True, exist_ok=True)
    (etc / "hosts").write_text("127.0.0.1 localhost sandbox\n::1 localhost\n")
    # The SDKs run login shells, whose profile would replace the image's PATH.
    (etc / "profile.d/00-image.sh").write_text(f"export PATH={shlex.quote(template.environment['PATH'])}\n")
    passwd = etc / "passwd"
    known = passwd.read_text() if passwd.exists() else "root:x:0:0::/root:/bin/sh\n"
    home = template.root / HOME[1:]
    if f"\n{USER}:" not in f"\n{known}":
        passwd.write_text(f"{known}{USER}:x:1000:1000::{HOME}:/bin/sh\n")
    if not home.exists():
        home.mkdir(parents=True)
        shutil.chown(home, 1000, 1000)
