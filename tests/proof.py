"""Records which tests of `make prove` have passed on the current code, so that the next run can skip them.

A pass is stored as a hash of the test's ID, its file, and all files other than tests and pages. The hash also covers
the pages if the test's file or a module that it imports names one. A pass is pending until the runner has checked the
stack that it ran on. The hash of a pending pass also covers the files' modification times, because a test may have run
during an edit that was undone later.
"""

import hashlib
import json
import os
import re
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import NamedTuple

from tests.phases import Phase
from tests.support.recorder import SESSION_FAILED

_TEST_FILE = re.compile(r"tests/(.*/)?test_\w+\.py")
_PAGE = re.compile(r"(docs/.*|\w+)\.md")
_NAMES_A_PAGE = re.compile(rb'"docs[/"]|\.md"')
_IMPORT = re.compile(rb"^\s*from (tests[\w.]*) import (\([^)]*\)|.*)", re.MULTILINE)


class Sources:
    """A snapshot of the checkout, including uncommitted files, and of the variables that change what the tests do."""

    def __init__(self, *, with_times: bool = False) -> None:
        listed = subprocess.check_output(("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"))
        names = sorted(name for name in os.fsdecode(listed).split("\0") if Path(name).is_file())
        self._files = {name: Path(name).read_bytes() for name in names}
        self._times = {name: Path(name).stat().st_mtime_ns for name in names if with_times}
        pages = [name for name in names if _PAGE.fullmatch(name)]
        code = [name for name in names if not _PAGE.fullmatch(name) and not _TEST_FILE.fullmatch(name)]
        variables = sorted(item for item in os.environ.items() if item[0].startswith("C5C3_"))
        self._code = _hash(self._hash_of(code), sys.version, variables)
        self._pages = self._hash_of(pages)
        self._by_file: dict[str, str] = {}

    def key(self, test: str) -> str:
        """Returns the hash under which a pass of this test is stored."""
        file = test.partition("::")[0]
        if file not in self._by_file:
            modules = self._with_imports(file)
            reads_pages = any(_NAMES_A_PAGE.search(self._files[module]) for module in modules)
            self._by_file[file] = _hash(self._code, self._hash_of(modules), reads_pages and self._pages)
        return _hash(self._by_file[file], test)

    def _hash_of(self, names: Iterable[str]) -> str:
        return _hash([(name, self._times.get(name), hashlib.sha256(self._files[name]).hexdigest()) for name in names])

    def _with_imports(self, file: str) -> list[str]:
        """Returns the file, the `conftest.py` files above it, and the modules in `tests` that they import."""
        found: set[str] = set()
        candidates = [file, *(f"{folder}/conftest.py" for folder in Path(file).parents)]
        while candidates:
            if (name := candidates.pop()) in found or name not in self._files:
                continue
            found.add(name)
            for module, imported in _IMPORT.findall(self._files[name]):
                path = module.decode().replace(".", "/")
                candidates += [f"{path}.py", *(f"{path}/{word}.py" for word in re.findall(r"\w+", imported.decode()))]
        return sorted(found)


def _hash(*values: object) -> str:
    return hashlib.sha256(json.dumps(values).encode()).hexdigest()


class Collected(NamedTuple):
    """A test as pytest has collected it."""

    test: str
    markers: list[str]
    shares_fixture: bool
    uses_stack: bool


class Proof:
    """The record of one phase.

    A group is a single test, or the tests of a file that share a fixture. It is proven or repeated as a whole, because
    its tests may depend on each other, and the fixture's cleanup may check something.
    """

    def __init__(self, phase: Phase, collected: Sequence[Collected]) -> None:
        self._proven, self._pending, self._wanted = map(phase.file, ("proven", "pending", "wanted"))
        self._on_stacks = {each.test for each in collected if each.uses_stack}
        self._groups: dict[str, list[str]] = defaultdict(list)
        for test, markers, shares_fixture, _ in collected:
            if phase.has(test.removeprefix("tests/"), markers):
                self._groups[test.partition("::")[0] if shares_fixture else test].append(test)
        self._tests = [test for group in self._groups.values() for test in group]

    def __len__(self) -> int:
        return len(self._tests)

    def unproven(self) -> list[str]:
        sources, proven = Sources(), _keys_in(self._proven)
        groups = self._groups.values()
        return [test for group in groups if not proven.issuperset(map(sources.key, group)) for test in group]

    def begin(self) -> list[str]:
        """Returns the options with which pytest runs only the unproven tests, and records their passes as pending."""
        sources = Sources(with_times=True)
        self._wanted.write_text(json.dumps({test: sources.key(test) for test in self.unproven()}))
        self.discard_pending()
        return ["-p", "tests.support.recorder", f"--only={self._wanted}", f"--record={self._pending}"]

    def pending(self) -> list[str]:
        """Returns the tests of the groups that passed in the latest run, unless their files have changed since."""
        sources, passed = Sources(with_times=True), _keys_in(self._pending)
        if SESSION_FAILED in passed:
            return []
        return [test for group in self._groups.values() if passed.issuperset(map(sources.key, group)) for test in group]

    def has_pending_on_stacks(self) -> bool:
        return not self._on_stacks.isdisjoint(self.pending())

    def count_outdated(self) -> int:
        """Returns the number of passes in the latest run that do not count, because files have changed."""
        sources = Sources(with_times=True)
        return len(_keys_in(self._pending) - {SESSION_FAILED, *map(sources.key, self._tests)})

    def confirm_pending(self) -> None:
        sources = Sources()
        with self._proven.open("a") as file:
            file.writelines(f"{sources.key(test)}\n" for test in self.pending())
        self.discard_pending()

    def discard_pending(self) -> None:
        self._pending.unlink(missing_ok=True)

    def forget(self) -> None:
        """Forgets the passes on the current code. Those of other checkouts stay."""
        others = _keys_in(self._proven) - set(map(Sources().key, self._tests))
        self._proven.write_text("".join(f"{key}\n" for key in others))
        self.discard_pending()


def _keys_in(file: Path) -> set[str]:
    return set(file.read_text().split()) if file.exists() else set()
