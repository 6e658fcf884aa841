"""The cached virtual environments of the stack's Python programs."""

from deploy.local.commands import run
from deploy.local.provide import venvs


async def test_environment_is_reused_until_its_interpreter_is_removed(tmp_path, monkeypatch):
    installed = []
    monkeypatch.setattr(venvs, "install", lambda lock, python: installed.append(lock.name))
    python = await venvs.provide(tmp_path, "keystone") / "bin" / "python"
    await venvs.provide(tmp_path, "keystone")
    assert installed == ["keystone.lock"]

    python.unlink()
    python.symlink_to(tmp_path / "removed-python")
    await venvs.provide(tmp_path, "keystone")
    assert installed == ["keystone.lock"] * 2
    assert await run(python, "-c", "print('works')", remedy="") == "works\n"
