"""The stack's progress without a terminal."""

import io

from rich.console import Console

from deploy.local import show


def lines(out):
    return [line.split(" s  ")[-1].split(maxsplit=1) for line in out.getvalue().splitlines()]


def test_each_part_gets_one_line_and_none_while_the_progress_is_hidden():
    out = io.StringIO()
    progress = show.Shown(Console(file=out))
    with progress.visible():
        for state in ("preparing", "waiting", "starting", "bootstrapping", "ready", "starting", "ready"):
            progress("etcd", state, "")
    progress("korc", "failed", "[no] space")
    assert lines(out) == [["etcd", "ready"]]
    with progress.visible():
        assert lines(out)[1:] == [["korc", "failed: [no] space"]]


def test_long_wait_shows_the_running_build_and_not_the_queued_ones(monkeypatch):
    out = io.StringIO()
    with show.Shown(Console(file=out)).visible() as progress:
        progress("korc", "preparing", "is built after etcd, in about 2 min")
        progress("etcd", "preparing", "building: package 5")
        monkeypatch.setattr(show, "QUIET_SECONDS", -1)
        progress("keystone", "starting", "")
    assert lines(out) == [["etcd", "building: package 5"]]
