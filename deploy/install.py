"""`make install`: installs this checkout into the running virtual environment, and links its commands into a folder."""

import compileall
import os
import shlex
import sys
import sysconfig
import tomllib
from pathlib import Path

from deploy.local import environment

ROOT = Path(__file__).parents[1]


def install(folder: Path) -> None:
    """Raises OSError with a remedy. A command that was installed in another way is not replaced."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    links = {folder / name: Path(sys.executable).with_name(name) for name in project["scripts"]}
    for link, script in links.items():
        if os.path.lexists(link) and link.resolve() != script.resolve():
            raise OSError(f"{link} exists already: remove it, or name another folder with PREFIX=")

    print(f"Installing c5c3-orders {project['version']} into {sys.prefix}.", flush=True)
    environment.install(ROOT / "deploy" / "image" / "requirements.lock")
    environment.install_project(ROOT)
    # Users who cannot write to the prefix would otherwise compile every module at every start.
    compileall.compile_dir(sysconfig.get_path("purelib"), quiet=2, workers=0)
    folder.mkdir(parents=True, exist_ok=True)
    for link, script in links.items():
        link.unlink(missing_ok=True)
        link.symlink_to(script)

    print(f"The commands {' and '.join(project['scripts'])} are in {folder}.")
    if folder not in map(Path, os.get_exec_path()):
        print(f'Add that folder to your PATH: export PATH={shlex.quote(str(folder))}:"$PATH"')


if __name__ == "__main__":
    try:
        install(Path(sys.argv[1]).absolute())
    except OSError as error:
        sys.exit(f"error: {error}")
    except KeyboardInterrupt:
        sys.exit(environment.INTERRUPTED)
