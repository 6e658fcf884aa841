"""`python -m worker` as a later release. The variable RELEASE chooses which."""

from __future__ import annotations

import os

from tests.support.upgrades import releases
from worker import __main__ as program
from workflows.declaration.kind import Registry
from workflows.keystoneproject.teardown import KeystoneProjectTeardown
from workflows.keystoneproject.workflow import KeystoneProject
from workflows.registry import REGISTRY

CHANGED: dict[str, tuple[type, type]] = {
    "guarded": (releases.Guarded, releases.GuardedTeardown),
    "unguarded": (releases.Unguarded, releases.UnguardedTeardown),
}

if __name__ == "__main__":
    kept = tuple(each for each in REGISTRY.workflows if each not in (KeystoneProject, KeystoneProjectTeardown))
    program.main(registry=Registry(*CHANGED[os.environ["RELEASE"]], *kept))
