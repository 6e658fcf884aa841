"""Simulates the image of an OpenStack service, with only the files that the manual lists.

An image is the service's virtual environment, uWSGI, and this machine's /usr. It has no entry for the pod's user, no
home directory and nothing in /var, so it offers less than the images of LOCI, CobaltCore and Kolla.
"""

import base64
import re
import shutil
import sys
from dataclasses import dataclass
from pathlib import Path

from deploy.local.commands import run
from deploy.local.provide import venvs
from tests import ROOT
from tests.support import pages

MANUAL = ROOT / "docs/how-to/openstack-services.md"
_KEK = base64.b64encode(bytes(32)).decode()
_SYSTEM_FOLDERS = ("/usr", "/bin", "/sbin", "/lib", "/lib64", "/etc/alternatives", sys.base_prefix)
_SYSTEM_FILES = ("/etc/hosts", "/etc/resolv.conf", "/etc/protocols", "/etc/services", "/etc/ld.so.cache")


@dataclass(frozen=True)
class Recipe:
    """What the manual's tables list for one service. Files and volumes are paths in the container."""

    options: str
    module: str
    packaged_files: list[str]
    own_files: list[str]
    volumes: list[str]

    def command(self, address):
        """Returns the manual's command for Placement, with this service's module and the address."""
        (shown,) = re.findall("--command '([^']+)'", MANUAL.read_text())
        return " ".join(shown.split()).replace("placement.wsgi.api", self.module).replace(":8778", address)


def recipe(name):
    rows = [row for row in pages.rows(MANUAL.read_text()) if row[0].lower().split()[:1] == [name] and len(row) == 4]
    started, added = ([re.findall("`([^`]+)`", cell) for cell in row[1:]] for row in rows)
    (options, *_), (module,), _ = started
    return Recipe(options, module, *added)


def shown_content(path):
    """Returns the manual's example of a configuration file. A file without an example is empty."""
    shown = [block.text for block in pages.blocks(MANUAL, "ini") if block.text.startswith(f"# {path}\n")]
    return "".join(shown).replace("KEK", _KEK)


class Image:
    """The file system of one service in `folder`, which also keeps the data of its volumes."""

    def __init__(self, home, name, folder):
        self.recipe = recipe(name)
        self._home = home
        self._name = name
        self._venv = venvs.path(home, name)
        self._uwsgi = venvs.path(home, "uwsgi")
        self._root = folder / "image"
        self._volumes = {target: folder / f"volume-{number}" for number, target in enumerate(self.recipe.volumes)}

    async def build(self):
        for name in (self._name, "uwsgi"):
            await venvs.provide(self._home, name)
        # A container cannot write bytecode, so each start would compile the packages again.
        await run(sys.executable, "-m", "compileall", "-qq", "-x", "/tests/", self._venv, remedy="see its output")
        for path in filter(Path.exists, map(Path, _SYSTEM_FILES)):
            shutil.copyfile(path, self.file(path))
        for path in self.recipe.packaged_files:
            shutil.copyfile(f"{self._venv}{path}", self.file(path))
        for path in self.recipe.own_files:
            self.file(path).write_text(shown_content(path))
        for volume in self._volumes.values():
            volume.mkdir()
        self._install_uwsgi()

    def container(self, user, secrets, command):
        """Returns the arguments that run `command` as `user`, with the folder `secrets` mounted at its own path."""
        shared = [folder for folder in (*_SYSTEM_FOLDERS, self._venv, self._uwsgi, secrets) if Path(folder).exists()]
        mounts = [("ro", folder, folder) for folder in dict.fromkeys(shared)]
        mounts += [("rw", source, target) for target, source in self._volumes.items()]
        words = [
            *("env", f"PATH={self._venv}/bin:/image/bin:/usr/bin:/bin", "unshare", "--map-root-user", "--mount"),
            *("sh", Path(__file__).with_name("container.sh"), self._root, user),
            *(word for mount in mounts for word in mount),
            *("--", *command),
        ]
        return list(map(str, words))

    def file(self, path):
        """Returns where a file of the image is on this machine, and creates its directory."""
        file = self._root / Path(path).relative_to("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        return file

    def _install_uwsgi(self):
        """uWSGI has a virtual environment of its own, so that the six services share one lock file for it."""
        (packages,) = self._uwsgi.glob("lib/*/site-packages")
        script = self.file("/image/bin/uwsgi")
        script.write_text(
            f"#!{self._venv}/bin/python\nimport sys\nsys.path.append('{packages}')\n"
            "import pyuwsgi\nsys.exit(pyuwsgi.run())\n"
        )
        script.chmod(0o755)
