"""Builds the Dockerfile with buildah. No registry is used, so its base images and the pause image are made here."""

from __future__ import annotations

import os
import shutil
import ssl
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory

from deploy.local import kube
from deploy.local.part import PartError, home
from tests import ROOT

FOLDER = home() / "pods"
REPOSITORY, TAG = "localhost/c5c3-orders", "test"
PAUSE = "localhost/pause:test"
ARCHIVES = {f"{REPOSITORY}:{TAG}": FOLDER / "product.tar", PAUSE: FOLDER / "pause.tar"}
LOG = FOLDER / "build.log"


def build() -> None:
    """Writes `ARCHIVES`."""
    for file in (LOG, *ARCHIVES.values()):
        file.unlink(missing_ok=True)
    with TemporaryDirectory(dir=FOLDER) as name:
        scratch = Path(name)
        buildah = _buildah(scratch)

        def from_file(image: str, file: Path | str, target: str, *configuration: str) -> None:
            _run(*buildah, "from", "--name=new", "scratch")
            _run(*buildah, "add", "new", Path(file).resolve(), target)
            _run(*buildah, "config", *configuration, "new")
            _run(*buildah, "commit", "--rm", "new", image)

        from_file("localhost/base", _debian(), "/", "--env=PATH=/usr/sbin:/usr/bin:/sbin:/bin")
        from_file("localhost/temporal", kube.tool("temporal"), "/usr/local/bin/temporal")
        from_file(PAUSE, str(shutil.which("catatonit")), "/pause", '--entrypoint=["/pause", "-P"]')

        checkout = _private_checkout(scratch / "checkout")
        dockerfile = checkout / "deploy" / "image" / "Dockerfile"
        _run(
            *(*buildah, "bud", "--pull-never", "--isolation=chroot", *_pip_mounts(scratch)),
            *("--build-arg=BASE=localhost/base", "--build-arg=TEMPORAL=localhost/temporal"),
            *(f"--file={dockerfile}", f"--ignorefile={dockerfile}.dockerignore", f"--tag={REPOSITORY}:{TAG}", checkout),
        )
        for image, archive in ARCHIVES.items():
            _run(*buildah, "push", image, f"docker-archive:{archive}:{image}")


def _buildah(scratch: Path) -> tuple[str, ...]:
    """Returns the command for a buildah that leaves no cache in /var/lib, and no lock in /etc."""
    (scratch / "containers.conf").write_text(f'[network]\nnetwork_config_dir = "{scratch}/networks"\n')
    return (
        *("sh", "-c", 'mount -n -t tmpfs tmpfs /var/lib && exec env "$@"', "sh"),
        f"CONTAINERS_CONF={scratch}/containers.conf",
        *("buildah", f"--root={scratch}/images", f"--runroot={scratch}/run", "--storage-driver=overlay"),
    )


def _debian() -> Path:
    """Returns an archive of a minimal Debian, which is kept for later runs."""
    archive, unfinished = FOLDER / "bookworm.tar", FOLDER / "unfinished.tar"
    if not archive.exists():
        _run("mmdebstrap", "--variant=minbase", "bookworm", unfinished)
        unfinished.rename(archive)
    return archive


def _private_checkout(folder: Path) -> Path:
    """Copies the checkout with the modes of umask 027. The pod's user has to read the image's files nevertheless."""
    shutil.copytree(ROOT, folder, symlinks=True, ignore=shutil.ignore_patterns(".git", ".venv", ".*_cache"))
    _run("chmod", "-R", "o-rwx", folder)
    return folder


def _pip_mounts(scratch: Path) -> list[str]:
    """Lends this machine's package index and authorities to the build. They do not get into the image."""
    authorities = os.environ.get("PIP_CERT") or ssl.get_default_verify_paths().cafile
    lines = ["[global]", "cert = /etc/pip.crt", "timeout = 180"]
    if index := os.environ.get("PIP_INDEX_URL"):
        lines.append(f"index-url = {index}")
    (scratch / "pip.conf").write_text("\n".join(lines))
    return [f"--volume={authorities}:/etc/pip.crt:ro", f"--volume={scratch}/pip.conf:/etc/pip.conf:ro"]


def _run(*argv: str | Path) -> None:
    """Runs a command in a mount namespace, because buildah leaves a mount behind."""
    with LOG.open("a") as log:
        code = subprocess.call(["unshare", "--mount", *argv], stdout=log, stderr=log)
    if code:
        last_lines = "\n".join(LOG.read_text().splitlines()[-15:])
        raise PartError(f"the build has failed. The end of {LOG}:\n{last_lines}")
