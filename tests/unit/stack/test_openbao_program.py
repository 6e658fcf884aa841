"""Which OpenBao the stack runs."""

import pytest

from deploy.local.parts import openbao


@pytest.mark.parametrize(("version", "is_used"), [("2.7.4", True), ("2.5.0", False)])
def test_bao_on_the_path_is_used_only_in_the_tested_version(tmp_path, monkeypatch, version, is_used):
    own = tmp_path / "bao"
    own.write_text(f"#!/bin/sh\necho 'OpenBao v{version} (0123abc)'\n")
    own.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert (openbao.program() == own) == is_used
