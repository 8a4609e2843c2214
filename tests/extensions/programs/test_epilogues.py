"""A gate must not pass what lies beyond the end of its executions, nor warn of what is harmless."""

import asyncio
import time
from datetime import datetime, timedelta

import pytest

from roamcheck import Network, Program, check
from roamcheck.programs.live import timers
from roamcheck.programs.live.ending import EXECUTION, QUIET
from roamcheck.programs.searches.deviations import epilogue
from support.tables import sample


@pytest.fixture(autouse=True)
def short_executions(monkeypatch):
    monkeypatch.setattr(EXECUTION, "steps", 100)
    monkeypatch.setattr(EXECUTION, "last_step", 100)
    monkeypatch.setattr(QUIET, "steps", 10)
    monkeypatch.setattr(epilogue, "MOST_STEPS", 400)


class Looping(Program):
    overlaps = 0
    is_wrong = False

    def __init__(self, work, seconds, patient=False):
        self.work = work
        self.seconds = seconds
        self.patient = patient

    async def main(self):
        self.task = asyncio.create_task(self.work(self))
        while True:
            await asyncio.sleep(5)


async def rotation(program):
    await asyncio.sleep(program.seconds)
    program.is_wrong = True


async def third_rotation(program):
    for _ in range(3):
        await asyncio.sleep(program.seconds)
    program.is_wrong = True


async def lease(program):
    end = datetime.now() + timedelta(seconds=program.seconds)
    while True:
        await asyncio.sleep(5)
        program.is_wrong = datetime.now() > end


async def clean_up(program):
    while True:
        await asyncio.sleep(program.seconds)


async def watchdog(program):
    while True:
        last = time.monotonic()
        await asyncio.sleep(5)
        program.is_wrong = time.monotonic() - last > program.seconds


async def renewed_timeout(program):
    program.other = asyncio.create_task(clean_up(program))
    while True:
        async with asyncio.timeout(60):
            await asyncio.sleep(5)


async def stamped_timeout(program):
    while True:
        program.stamp = time.time()
        async with asyncio.timeout(30):
            await asyncio.sleep(5)


def right(a):
    return not a.is_wrong


def gate(*arguments, **options):
    network = Network({"a": Looping(*arguments)}, always=[right], **options)
    return check(network, deviations=0)


@pytest.mark.parametrize(
    ("work", "seconds", "patient"),
    [(rotation, 200, False), (third_rotation, 150, False), (lease, 120, False), (lease, 120, True)],
)
def test_a_failure_beyond_the_calm_is_a_violation_without_jumps(work, seconds, patient):
    result = gate(work, seconds, patient)
    assert result["right"].failed
    assert result["right"].trace.deviations == ()


@pytest.mark.parametrize(
    ("work", "words"), [(rotation, "before the timer of a"), (lease, "right fails if the clock")]
)
@pytest.mark.parametrize("options", sample([{}, {"latency": 0.1}], rows=1))
def test_a_failure_that_is_out_of_reach_is_a_doubt(work, words, options):
    result = gate(work, 86_400, **options)
    assert result.exit_code == 3
    assert any(each.code == "distant-timer" and words in each for each in result.warnings)


def test_a_clock_limit_leaves_the_failure_out(monkeypatch):
    monkeypatch.setattr(Looping, "clock_limit", 3_600)
    assert gate(lease, 86_400).ok


@pytest.mark.parametrize(
    ("work", "seconds"),
    sample(
        [(clean_up, 86_400), (watchdog, 30), (renewed_timeout, 900), (stamped_timeout, None)],
        rows=1,
    ),
)
def test_correct_programs_pass(work, seconds):
    result = gate(work, seconds)
    assert result.ok
    assert "the clock jumps ahead" in " ".join(result.heading())


def test_a_timer_that_short_jumps_cannot_reach_gets_a_warning():
    [warning] = gate(renewed_timeout, 86_400).warnings
    assert "ends before the timer of a at test_epilogues.py" in warning


def test_a_librarys_timer_is_named(monkeypatch):
    monkeypatch.setattr(timers, "is_users", lambda functions: "rotation" not in functions[0])
    result = gate(rotation, 86_400)
    assert result.ok
    assert "before a library's timer in a, at test_epilogues.py" in " ".join(result.heading())
