"""The imports of a program that calls the workflows, as each release offered them."""

from __future__ import annotations

from importlib import import_module

import pytest

from workflows import client


@pytest.mark.parametrize(
    ("module", "name", "today"),
    [
        ("workflows.scaffold.carry", "Described", client.Described),
        ("workflows.scaffold.verdict", "Verdict", client.Verdict),
        ("workflows.scaffold.order", "OrderRef", client.OrderRef),
        ("workflows.scaffold.order", "RING", "changed"),
        ("workflows.scaffold.search", "REASON", client.search.REASON),
        ("workflows.keystoneservice.workflow", "Rotated", client.Rotated),
        ("workflows.reconcile.run_state", "Described", client.Described),
        ("workflows.reconcile.run_state", "Rotated", client.Rotated),
        ("workflows.reconcile.verdict", "Verdict", client.Verdict),
        ("workflows.reconcile.order", "OrderRef", client.OrderRef),
        ("workflows.reconcile.search", "ALL", client.search.ALL),
    ],
)
def test_import_path_of_an_earlier_release_resolves_to_the_current_object(module, name, today):
    assert getattr(import_module(module), name) == today


def test_a_former_module_can_be_imported_from_its_package():
    from workflows.scaffold import carry

    from workflows.reconcile import search

    assert (search.KIND, carry.Carry.__name__) == (client.search.KIND, "RunState")


@pytest.mark.parametrize("module", ["worker.encryption", "worker.settings", "watcher.settings"])
def test_public_modules_keep_their_import_paths(module):
    assert import_module(module).__name__ == module
