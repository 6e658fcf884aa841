"""A file that exceeds the size limit is rejected with its name and the limit, whichever option names it."""

import io
import os
import subprocess
import sys

import pytest

from activities.clients import text_files
from tests import ROOT

LIMIT = text_files.MAX_MIB * 2**20
OPENBAO = "openbao setup-secret-engines --url https://127.0.0.1:1 --cert SMALL --key SMALL"
OPENRC = {"OS_AUTH_URL": "https://127.0.0.1:1", "OS_USERNAME": "admin", "OS_PASSWORD": "s3cret"}


def test_content_up_to_the_limit_is_read():
    assert len(text_files.read_stream(io.BytesIO(bytes(LIMIT)), "input")) == LIMIT


@pytest.mark.parametrize(
    ("command", "variables"),
    [
        ("wait -f LARGE", {}),
        ("wait -f -", {}),
        ("list --kubeconfig LARGE", {}),
        ("plane init cloud -n openstack", {"OS_CLIENT_CONFIG_FILE": "LARGE"}),
        ("plane init cloud -n openstack", {**OPENRC, "OS_CACERT": "LARGE"}),
        (f"{OPENBAO} --ca SMALL --token-file LARGE", {}),
        (f"{OPENBAO} --ca LARGE --token-file SMALL", {}),
    ],
)
def test_larger_file_is_rejected(tmp_path, command, variables):
    (tmp_path / "SMALL").write_text("token")
    with (tmp_path / "LARGE").open("wb+") as large:
        large.truncate(LIMIT + 1)
        done = subprocess.run(
            [sys.executable, "-m", "worker.cli", *command.split()],
            cwd=tmp_path,
            env={"PATH": os.environ["PATH"], "HOME": str(tmp_path), "PYTHONPATH": str(ROOT), **variables},
            stdin=large,
            capture_output=True,
            text=True,
            check=False,
        )
    assert done.returncode in (1, 2)
    assert "File is larger than 32 MiB" in done.stderr
    assert ("standard input" if command.endswith(" -") else "LARGE") in done.stderr
    assert "Traceback" not in done.stderr
