"""`python -m worker` as a later release."""

from activities.engine.steps import Registry
from tests.support.registry import REGISTRY
from tests.support.upgrades.releases import Later, LaterTeardown
from worker import __main__ as program
from worker import assembly
from workflows.keystoneproject.teardown import KeystoneProjectTeardown
from workflows.keystoneproject.workflow import KeystoneProject

if __name__ == "__main__":
    assembly.build_id = lambda: "later"
    kept = tuple(each for each in REGISTRY.workflows if each not in (KeystoneProject, KeystoneProjectTeardown))
    program.main(registry=Registry(Later, LaterTeardown, *kept))
