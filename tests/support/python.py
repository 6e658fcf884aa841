"""The pinned Python for the systems that tests create, because Debian has an older one."""

import subprocess
from pathlib import Path

from deploy.local.interpreter import VERSION

PREFIX = Path("/opt/python")


def install(folder: Path) -> None:
    """Installs conda-forge's build into `folder`, which the system must have at `PREFIX`."""
    create = ["micromamba", "create", "--quiet", "--yes", "--always-copy", "--override-channels"]
    places = [f"--prefix={folder}", f"--relocate-prefix={PREFIX}"]
    subprocess.run([*create, *places, "--channel=conda-forge", f"python={VERSION}"], check=True)
    # Trust the system's CAs, as Debian's Python does.
    (folder / "ssl" / "cacert.pem").unlink()
    (folder / "ssl" / "cacert.pem").symlink_to("/etc/ssl/certs/ca-certificates.crt")
