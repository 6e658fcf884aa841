"""Reads the logs of worker and watcher."""

import json
from collections import Counter
from dataclasses import dataclass
from typing import Any

from tests.support.stack.stage import Stage, until


@dataclass
class Log:
    """A program's log since this object was created."""

    stage: Stage
    program: str

    def __post_init__(self) -> None:
        self._from = len(self.stage.log(self.program))

    def lines(self, order: str = "") -> list[dict[str, Any]]:
        """Each line is a JSON object, except the launcher's."""
        text = self.stage.log(self.program)[self._from :]
        found = [json.loads(line) for line in text.splitlines() if not line.startswith("---")]
        return [line for line in found if not order or line.get("order") == order]

    async def effects(self, order: str) -> Counter[str]:
        """The logged effects of a deleted order, with the child's kind.

        The number of status writes varies. The last effect is logged shortly after it becomes visible.
        """

        async def last() -> list[str]:
            return [line["message"] for line in self.lines(order)]

        await until(last, lambda told: "finalizer released" in told)
        done = Counter(
            f"{line['message']} {line.get('child', '').partition(' ')[0]}".strip() for line in self.lines(order)
        )
        assert done.pop("status written", 0) >= 1
        return done


def complete(lines: list[dict[str, Any]]) -> None:
    """Every line of an order names its run and its trace."""
    for line in lines:
        assert line["order"] == line["workflow_id"], line
        if line["logger"] != "temporalio.activity":  # logs a failure after the step's span has ended
            assert len(line["trace_id"]) == 32, line
        assert line["run_id"], line
        assert "exc_info" not in line, line
