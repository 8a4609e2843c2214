"""The gate tries the late rounds of an endless loop in which something changes, and no others."""

import asyncio
import time
from datetime import datetime, timedelta
from itertools import count

import pytest

from roamcheck import Network, Program, check
from roamcheck.programs.live.ending import EXECUTION, QUIET
from roamcheck.programs.live.planned import execution
from roamcheck.programs.searches.deviations import epilogue
from support.tables import sample


@pytest.fixture(autouse=True)
def short_executions(monkeypatch):
    monkeypatch.setattr(EXECUTION, "least_steps", 10)
    monkeypatch.setattr(EXECUTION, "seconds", 60)
    monkeypatch.setattr(EXECUTION, "steps", 60)
    monkeypatch.setattr(EXECUTION, "last_step", 60)
    monkeypatch.setattr(QUIET, "steps", 5)
    monkeypatch.setattr(epilogue, "STOPS", ())
    monkeypatch.setattr(epilogue, "SLOW_ROUNDS", 1)
    monkeypatch.setattr(execution, "MOST_STEPS", 200)


def counted(rounds):
    return (number == rounds for number in count())


def remainder(rounds):
    return (not number % rounds for number in count(1))


def truth(rounds):
    while rounds:
        rounds -= 1
        yield False
    yield True


def ranged(rounds):
    for _ in range(rounds):
        yield False
    yield True


def deadline(rounds):
    end = time.monotonic() + 10 * rounds - 5
    return (time.monotonic() > end for _ in count())


def whole_seconds(rounds):
    end = int(time.monotonic()) + 10 * rounds
    return (int(time.monotonic()) >= end for _ in count())


def date(rounds):
    end = datetime.now() + timedelta(seconds=10 * rounds - 5)
    return (datetime.now() > end for _ in count())


def age(rounds):
    began = datetime.now()
    return (datetime.now() - began > timedelta(seconds=10 * rounds - 5) for _ in count())


def timer(rounds):
    fired = asyncio.Event()
    asyncio.get_running_loop().call_later(10 * rounds - 5, fired.set)
    return (fired.is_set() for _ in count())


def stored(rounds):
    log = []
    return (log.append((number, time.time())) for number in count())


class Poller(Program):
    """Goes wrong by one deviation, in the first round that reaches its limit."""

    overlaps = 0
    is_wrong = False

    def __init__(self, limit, rounds, has_bug=True):
        self.limit = limit
        self.rounds = rounds
        self.has_bug = has_bug

    async def main(self):
        limits = self.limit(self.rounds)
        while True:
            if next(limits, False):
                limits = iter(())
                self.is_wrong = self.choose([False, self.has_bug])
            await self.pause()

    async def pause(self):
        await asyncio.sleep(10)


def is_right(a):
    return not a.is_wrong


def gate(program, prop=is_right, **options):
    return check(Network({"a": program}, always=[prop]), deviations=1, first=True, **options)


@pytest.mark.parametrize(
    "limit",
    sample([counted, remainder, truth, ranged, deadline, whole_seconds, date, age, timer], rows=1),
)
def test_a_deviation_at_a_limit_is_found(limit):
    trace = gate(Poller(limit, 20))["is_right"].trace
    assert 190 <= trace.steps[-1].time <= 200


def test_a_failure_after_a_jump_gets_a_trace_with_every_round():
    trace = gate(Poller(timer, 80))["is_right"].trace
    assert len(trace.steps) >= 2 * 80


@pytest.mark.parametrize("limit", [timer, deadline, whole_seconds])
def test_a_failure_that_only_a_jump_reaches_is_a_doubt(limit):
    result = gate(Poller(limit, 8640), accept="distant-timer")
    assert result.ok
    (warning,) = result.warnings
    assert "is_right fails if the clock jumps ahead" in warning


@pytest.mark.parametrize("workers", [1, 2])
def test_the_verdict_names_the_times_that_were_tried(workers):
    result = gate(Poller(timer, 8640, has_bug=False), workers=workers)
    assert not result.warnings
    start, far = result.stats.levels.times
    assert start == (0, 20)
    assert far[0] < 86_395 < far[1]
    assert "deviations were tried only at 0-20 s, 863" in str(result)
    assert "limits within libraries" in str(result)
    assert not str(result.stats.levels).startswith("all")


@pytest.mark.parametrize(("limit", "rounds"), [(counted, 5_000), (deadline, 10**8)])
def test_a_limit_that_is_too_far_is_an_assumption(limit, rounds):
    result = gate(Poller(limit, rounds))
    assert result.ok
    assert not result.warnings
    assert "the limit or timer at test_scheduled_points.py:" in " ".join(result.heading())


def test_a_value_that_is_only_stored_gets_no_scheduled_fault_point():
    result = gate(Poller(stored, 0))
    assert result.stats.levels.times == ((0, 20),)
    assert "too far" not in str(result)


class Leaking(Program):
    overlaps = 0
    leaked = 0

    async def main(self):
        leak = self.choose([0, 1])
        while True:
            await asyncio.sleep(10)
            self.leaked += leak


def test_an_execution_awaits_a_count_that_its_deviation_has_started():
    def is_small(a):
        return a.leaked < 30

    assert gate(Leaking(), is_small)["is_small"].failed


class Watchful(Poller):
    async def pause(self):
        began = time.monotonic()
        await asyncio.sleep(10)
        self.is_wrong |= time.monotonic() - began > 200


def test_jumps_are_shortened_until_a_watchdog_accepts_them():
    result = gate(Watchful(deadline, 100, has_bug=False))
    assert result.ok
    assert not result.warnings
    assert result.stats.levels.times[-1][1] >= 1_000
