"""Minimal workflows for testing the worker without a kind."""

from datetime import timedelta

from temporalio import workflow


@workflow.defn(name="Toy")
class Toy:
    """Runs `touch` once per signal, up to a given count. Continues as new after every second signal."""

    @workflow.init
    def __init__(self, passes: int, signals: int = 0) -> None:
        self.signals = signals

    @workflow.run
    async def run(self, passes: int, signals: int = 0) -> None:
        for done in range(1, passes + 1):
            await workflow.wait_condition(lambda: self.signals > 0)
            self.signals -= 1
            await workflow.execute_activity("touch", start_to_close_timeout=timedelta(seconds=25))
            if done == 2 and passes > 2:
                workflow.continue_as_new(args=[passes - done, self.signals])

    @workflow.signal
    async def changed(self) -> None:
        self.signals += 1


@workflow.defn(name="Sleepy")
class Sleepy:
    """Runs one step for the starting signal, and two more in sequence ten minutes later."""

    @workflow.run
    async def run(self) -> None:
        for pause in (0, 600, 0):
            await workflow.sleep(pause)
            await workflow.execute_activity("touch", start_to_close_timeout=timedelta(seconds=25))

    @workflow.signal
    async def changed(self) -> None:
        """Accepts and ignores the signal."""
