"""The pytest plugin that records the tests, and then tries each mutant in a forked process."""

import builtins
import gc
import json
import os
import signal
import time
import traceback
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import zip_longest
from pathlib import Path
from types import CodeType, FunctionType
from typing import Any

import pytest

from tests.mutation.mutants import RECORDER, Mutant, mutated, recording

PROCESSES = 2


class Results:
    """A log of JSON lines, to which the forked processes append. A later run continues it."""

    def __init__(self, file: Path) -> None:
        self._file, self._offset = file, 0
        self.seconds: dict[str, float] = {}
        self.failing: set[str] = set()
        self.deciding: dict[str, set[str]] = defaultdict(set)
        self.tried: dict[str, set[str]] = defaultdict(set)
        self.killers: dict[str, str] = {}
        self.unfinished: Counter[str] = Counter()
        file.touch()
        self.read()

    def add(self, **entry: object) -> None:
        with self._file.open("ab", buffering=0) as log:
            log.write(json.dumps(entry).encode() + b"\n")

    def read(self) -> None:
        with self._file.open("rb") as log:
            log.seek(self._offset)
            while (line := log.readline()).endswith(b"\n"):
                self._offset += len(line)
                self._take(json.loads(line))

    def _take(self, entry: dict[str, Any]) -> None:
        match entry:
            case {"test": test, "decides": names, "seconds": seconds}:
                self.seconds[test] = seconds
                self.failing.discard(test)
                for name in names:
                    self.deciding[name].add(test)
            case {"test": test, "mutant": name, "error": error}:
                self.unfinished[name] -= 1
                if error:
                    self.killers[name] = test
            case {"test": test, "mutant": name}:
                self.unfinished[name] += 1
                self.tried[name].add(test)
            case {"test": test}:
                self.failing.add(test)

    def outcome(self, name: str) -> str:
        if name in self.killers:
            return "killed"
        if self.unfinished[name]:
            return "timed out"
        if not self.deciding[name]:
            return "never decides"
        return "survived" if self.deciding[name] <= self.tried[name] else "out of budget"


class Runner:
    """`budget` is the time of the tests for one mutant, in seconds."""

    def __init__(self, mutants: list[Mutant], results: Results, budget: float) -> None:
        self.mutants, self.results, self.budget = mutants, results, budget
        self._functions: dict[str, list[FunctionType]] = defaultdict(list)
        self._items: dict[str, pytest.Item] = {}
        self._decided: set[str] = set()
        self._looks_ahead = False
        self._error = ""

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_makereport(self, call: pytest.CallInfo[None]) -> None:
        if call.excinfo is not None:
            self._error = self._error or call.excinfo.typename

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        if session.testsfailed:
            raise session.Interrupted("errors during collection")
        self._items = {item.nodeid: item for item in session.items}
        gc.unfreeze()
        for each in gc.get_objects():
            if type(each) is FunctionType:
                self._functions[each.__code__.co_filename].append(each)
        gc.freeze()
        self._record_new_tests()
        self._fork(partial(self._try, mutant, tests) for mutant in self.mutants if (tests := self._select(mutant)))
        return True

    def _record_new_tests(self) -> None:
        setattr(builtins, RECORDER, self._record_condition)
        originals = {}
        for path in {mutant.path for mutant in self.mutants}:
            originals |= self._install(recording(path, [each for each in self.mutants if each.path == path]))
        self._fork(partial(self._record, test) for test in self._items if test not in self.results.seconds)
        for function, code in originals.items():
            function.__code__ = code

    def _record(self, test: str) -> None:
        self.results.add(test=test)
        began = time.monotonic()
        if not self._run(test, None, limit=60):
            self.results.add(test=test, decides=list(self._decided), seconds=time.monotonic() - began)

    def _record_condition(self, name: str, forced: bool | None, value: Any, later: Callable[[], Any] | None) -> Any:
        """Notes the mutant if it would change the result of the condition."""
        if name in self._decided or self._looks_ahead or bool(value) is forced:
            return value
        self._looks_ahead = True
        try:
            without = forced if later is None else later()
            if later is None or (bool(without) if forced else without != value):
                self._decided.add(name)
        except Exception:
            self._decided.add(name)
        self._looks_ahead = False
        return value

    def _select(self, mutant: Mutant) -> list[str]:
        """Prefers tests that are quick, have killed mutants nearby, and differ from those before them."""
        results = self.results
        if mutant.name in results.killers:
            return []
        kills: Counter[str | None] = Counter()
        for other in self.mutants:
            if other.path == mutant.path:
                kills[results.killers.get(other.name)] += 4 if other.function == mutant.function else 1
        similar: Counter[str] = Counter()
        costs = {}
        for test in sorted(results.deciding[mutant.name] & self._items.keys(), key=results.seconds.get):
            file, function = test.partition("::")[0], test.partition("[")[0]
            similar.update((file, function))
            weight = 1 / kills[test] if kills[test] else similar[function] * similar[file] ** 0.5
            costs[test] = results.seconds[test] * weight
        selected, left = [], self.budget
        for test in sorted(costs.keys() - results.tried[mutant.name], key=costs.get):
            if left > 0:
                selected.append(test)
                left -= results.seconds[test]
        return selected

    def _try(self, mutant: Mutant, tests: list[str]) -> None:
        self._install(mutated(mutant))
        for test, following in zip_longest(tests, tests[1:]):
            self.results.add(test=test, mutant=mutant.name)
            error = self._run(test, following, limit=5 + 3 * self.results.seconds[test])
            self.results.add(test=test, mutant=mutant.name, error=error)
            if error:
                return

    def _run(self, test: str, following: str | None, limit: float) -> str:
        """Returns the type of the test's error, if any. A timeout ends the process, so it never counts as a kill."""
        signal.setitimer(signal.ITIMER_PROF, limit)
        signal.setitimer(signal.ITIMER_REAL, 4 * limit)
        item = self._items[test]
        item.ihook.pytest_runtest_protocol(item=item, nextitem=self._items.get(following))
        return self._error

    def _install(self, module: CodeType) -> dict[FunctionType, CodeType]:
        """Replaces the code of the module's functions, and returns their previous code."""
        codes = {_identity(code): code for code in _nested(module)}
        previous = {function: function.__code__ for function in self._functions[module.co_filename]}
        for function, code in previous.items():
            function.__code__ = codes.get(_identity(code), code)
        return previous

    def _fork(self, jobs: Iterable[Callable[[], None]]) -> None:
        running = 0
        for job in jobs:
            if running == PROCESSES:
                os.wait()
                running -= 1
            if os.fork() == 0:
                try:
                    job()
                except Exception:
                    traceback.print_exc()
                finally:
                    os._exit(0)
            running += 1
            self.results.read()
        for _ in range(running):
            os.wait()
        self.results.read()


def _nested(code: CodeType) -> Iterator[CodeType]:
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield constant
            yield from _nested(constant)


def _identity(code: CodeType) -> tuple[object, ...]:
    return code.co_qualname, code.co_firstlineno, code.co_freevars, code.co_varnames[: code.co_argcount]
