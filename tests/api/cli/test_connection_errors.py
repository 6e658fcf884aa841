"""What the CLI prints if a real API server rejects its token, or fails the TLS check."""

import pytest
import yaml

from deploy.local import kube
from tests.support.cli_runner import cli


@pytest.mark.parametrize("command", ["list", "credentials ksuser/a/b", "plane assign a/cp b", "version"])
async def test_rejected_token_and_untrusted_certificate_have_a_cause_and_a_next_step(world, tmp_path, command):
    config = yaml.safe_load(kube.kubeconfig(world.stack, "management").read_text())
    file = tmp_path / "config"
    config["users"][0]["user"] = {"token": "expired"}
    file.write_text(yaml.safe_dump(config))
    assert "expired or invalid. Log in again" in (await cli(world, command, file)).err

    config["clusters"][0]["cluster"] = {"server": config["clusters"][0]["cluster"]["server"]}
    file.write_text(yaml.safe_dump(config))
    error = (await cli(world, command, file)).err
    assert "certificate verification failed" in error
    assert "the certificates in your kubeconfig" in error
