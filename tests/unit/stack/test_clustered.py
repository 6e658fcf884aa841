"""What decides that an instance is clustered, and what an ordinary one does without."""

import pytest

from deploy.local import stack, topology
from deploy.local.clustered import temporal
from deploy.local.part import PartError
from tests import ROOT


@pytest.fixture(autouse=True)
def _own_home(tmp_path, monkeypatch):
    monkeypatch.setenv("C5C3_STACK_HOME", str(tmp_path))


@pytest.mark.parametrize("clustered", [False, True])
def test_only_a_clustered_instance_builds_and_starts_the_nodes(clustered):
    stack.open_stack("mine", clustered=clustered)
    here = stack.open_stack("mine")
    assert ("temporal-server" in stack.missing_programs(here)) == clustered
    assert ("postgresql" in {part.name for part in stack.chosen(None, here.is_clustered)}) == clustered
    assert (topology.of_plane(here) == topology.GALERA) == clustered


def test_instance_that_has_run_does_not_become_clustered():
    here = stack.open_stack("mine")
    (here.folder / "logs").mkdir()
    with pytest.raises(PartError, match="is not clustered"):
        stack.open_stack("mine", clustered=True)
    assert not here.is_clustered


def test_clustered_instance_refuses_an_external_server(monkeypatch):
    monkeypatch.setenv("C5C3_STACK_TEMPORAL", "temporal.example.org:7233")
    with pytest.raises(PartError, match="unset C5C3_STACK_TEMPORAL"):
        stack.open_stack("mine", clustered=True)


def test_temporals_namespace_is_set_up_by_the_commands_of_the_manual():
    page = (ROOT / "docs" / "how-to" / "temporal.md").read_text().replace("\\\n", "")
    commands = [" ".join(line.split()[1:]) for line in page.splitlines() if line.startswith("temporal operator")]
    ours = [temporal.CREATE_NAMESPACE, temporal.CREATE_ATTRIBUTES]
    assert [command.replace("--namespace default", "--namespace orders") for command in ours] == commands
