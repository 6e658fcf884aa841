"""Runs the health check of docs/how-to/install-from-git.md with Argo CD's Lua interpreter and its libraries."""

import json
import subprocess
from dataclasses import dataclass
from pathlib import Path

import yaml

from deploy.local import stack
from deploy.local.provide.golang import run_go
from deploy.local.provide.programs import FLAGS, UNOPTIMIZED
from tests import ROOT
from tests.support.deploy.helm import Object
from tests.support.deploy.recipes import FOLDER
from tests.support.pages import blocks

PAGE = ROOT / "docs" / "how-to" / "install-from-git.md"


def examples() -> list[Object]:
    """The YAML documents of the page."""
    return [one for block in blocks(PAGE, "yaml") for one in yaml.safe_load_all(block.text)]


def script() -> str:
    settings = yaml.safe_load((FOLDER / "argocd-health.yaml").read_text())["data"]
    return str(yaml.safe_load(settings["resource.customizations"])["c5c3.io/*"]["health.lua"])


@dataclass(frozen=True)
class HealthCheck:
    program: Path

    def __call__(self, found: Object | None) -> tuple[str, str]:
        """The status and the message that Argo CD would show."""
        given = json.dumps({"script": script(), "objects": [found]})
        done = subprocess.run([self.program], input=given, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        (result,) = json.loads(done.stdout)
        return result["status"], result["message"]


async def built(folder: Path) -> HealthCheck:
    """Builds with the flags of the stack's operators, whose standard library Go has compiled already."""
    program = folder / "lua"
    arguments = ("build", *FLAGS, *UNOPTIMIZED, "-o", str(program), ".")
    await run_go(stack.home(), Path(__file__).parent / "lua", *arguments, what="building the Lua interpreter")
    return HealthCheck(program)
