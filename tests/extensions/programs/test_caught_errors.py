"""A trace names the errors that a program survives, each with its line."""

import asyncio
from contextlib import suppress
from pathlib import Path

import pytest

from roamcheck import Network, Program, check


class Busy(Exception):
    def __str__(self):
        raise AssertionError("wording a trace must not run this")


def attempt():
    raise Busy("in use")


async def attempt_after(seconds):
    await asyncio.sleep(seconds)
    attempt()


PLACE = f"{Path(__file__).name}:{attempt.__code__.co_firstlineno + 1}"


class Worker(Program):
    overlaps = 0
    exits_with_main = False

    def __init__(self, script):
        self.script = script
        self.count = 0

    async def main(self):
        await getattr(self, self.script)()

    async def retries(self):
        while True:
            with suppress(Busy):
                await attempt_after(1)

    async def at_the_start(self):
        with suppress(Busy):
            attempt()

    async def routinely(self):
        for _ in range(4):
            try:
                await attempt_after(1)
            except Busy:
                self.count += 1

    async def among_idle_rounds(self):
        for number in range(9):
            await asyncio.sleep(1)
            if number == 5:
                await self.at_the_start()

    async def many_times(self):
        await asyncio.sleep(1)
        for _ in range(9):
            await self.at_the_start()

    async def before_a_failure(self):
        await self.many_times()
        raise ValueError

    async def before_a_failed_start(self):
        await self.at_the_start()
        raise ValueError

    async def in_a_job(self):
        with suppress(Busy):
            await asyncio.to_thread(attempt)

    async def ends_a_task(self):
        await asyncio.gather(attempt_after(1), return_exceptions=True)


def succeeds(worker):
    return worker.count < 0


def trace_of(script, **options):
    model = Network({"worker": Worker(script)}, eventually_always=[succeeds])
    name = "no_exception" if script.startswith("before") else "succeeds"
    return check(model, workers=1, **options)[name].trace


@pytest.mark.parametrize("options", [{}, {"deviations": 0}], ids=["exhaustive", "deviations"])
@pytest.mark.parametrize(
    ("script", "times"),
    [
        ("at_the_start", 1),
        ("routinely", 2),  # at first, and in the last step
        ("among_idle_rounds", 1),
        ("many_times", 1),
        ("before_a_failure", 1),
        ("before_a_failed_start", 1),
        ("in_a_job", 1),
        ("ends_a_task", 1),
    ],
)
def test_an_error_is_named_without_needless_repeats(script, times, options):
    text = str(trace_of(script, **options))
    assert sum("Busy" in line and PLACE in line for line in text.splitlines()) == times, text


def test_the_error_of_an_endless_retry_is_shown_but_not_stored():
    step = trace_of("retries").steps[-1]
    assert f"worker: error in attempt: Busy: in use (at {PLACE})" in map(
        str, step.displayed_changes
    )
    assert "Busy" not in str(step.changes)
