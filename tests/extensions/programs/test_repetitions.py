"""Plans that could only repeat others are left out, and no outcome is lost with them."""

import asyncio
import pickle
import time
from contextlib import suppress

import pytest

from roamcheck import Network, Program, check
from roamcheck.programs.live.ending import EXECUTION, QUIET
from roamcheck.programs.searches.deviations.repetitions import Repetitions


@pytest.fixture(autouse=True)
def short_executions(monkeypatch):
    monkeypatch.setattr(EXECUTION, "steps", 200)
    monkeypatch.setattr(EXECUTION, "last_step", 200)
    monkeypatch.setattr(QUIET, "seconds", 8)


def executions(network, **options):
    result = check(network, deviations=1, **options)
    assert result.ok
    return sum(result.stats.levels.executions)


def is_found(network):
    return check(network, deviations=1, first=True)["is_fine"].failed


def is_fine(client):
    return not client.is_surprised


# ---- a loop that redials -------------------------------------------------------------------------


class Server(Program):
    overlaps = 0

    async def main(self):
        await asyncio.start_server(lambda _, writer: writer.close(), port=80)


class Dialler(Program):
    """It notices a long outage by nothing, by counting, or by a clock that it reads only then."""

    overlaps = 0
    is_surprised = False

    def __init__(self, watches):
        self.watches = watches

    async def main(self):
        refusals = 0
        while not await self.dial():
            refusals += self.watches == "count"
            await asyncio.sleep(0.5)
        self.is_surprised = refusals == 9
        if self.watches == "clock":
            self.is_surprised = time.time() % 60 // 1 == 6

    async def dial(self):
        with suppress(OSError):
            _, writer = await asyncio.open_connection("server", 80)
            writer.close()
            return True


def outage(watches):
    nodes = {"client": Dialler(watches), "server": Server()}
    return Network(nodes, transport="tcp", crashes={"server": 1}, always=[is_fine])


def test_an_outage_does_not_end_in_each_round_of_a_loop_whose_state_repeats():
    assert executions(outage(None)) < 20  # the loop has that many rounds within 10 s


@pytest.mark.parametrize("watches", ["count", pytest.param("clock", marks=pytest.mark.slow)])
def test_it_does_if_the_loop_can_tell_its_rounds_apart(watches):
    assert is_found(outage(watches))


# ---- a loop that polls for a late job ------------------------------------------------------------


class Queue(Program):
    overlaps = 0
    has_job = False

    def __init__(self, wait):
        self.wait = wait

    async def main(self):
        await asyncio.start_server(self.serve, port=80)
        await asyncio.sleep(self.wait)
        self.has_job = True

    async def serve(self, reader, writer):
        while await reader.readline():
            writer.write(b"job\n" if self.has_job else b"\n")
            self.has_job = False


class Poller(Program):
    """After a late reply, it is surprised by a job that comes so many `rounds` later."""

    overlaps = 0
    is_surprised = False

    def __init__(self, rounds):
        self.rounds = rounds
        self.rounds_left = None

    async def main(self):
        reader, writer = await asyncio.open_connection("queue", 80)
        while True:
            await self.poll(reader, writer)
            await asyncio.sleep(2)

    async def poll(self, reader, writer):
        writer.write(b"take\n")
        timer = asyncio.get_running_loop().call_later(2, self.note_lateness)
        if await reader.readline() == b"job\n":
            self.is_surprised = self.rounds_left == 0
        timer.cancel()
        self.rounds_left = self.rounds_left - 1 if self.rounds_left else None

    def note_lateness(self):
        self.rounds_left = self.rounds


def polling(wait, rounds=None):
    nodes = {"client": Poller(rounds), "queue": Queue(wait)}
    return Network(nodes, transport="tcp", always=[is_fine])


@pytest.mark.slow
def test_more_idle_rounds_add_no_executions_with_or_without_workers():
    assert executions(polling(wait=21)) == executions(polling(wait=29), workers=2)


@pytest.mark.parametrize("rounds", [0, pytest.param(8, marks=pytest.mark.slow)])
def test_a_delay_is_tried_in_the_one_idle_round_from_which_its_effect_reaches_the_job(rounds):
    assert is_found(polling(wait=31, rounds=rounds))


def test_plans_with_forks_and_echoes_can_go_to_another_process(monkeypatch):
    plans = []
    monkeypatch.setattr(Repetitions, "admit", lambda _, plan: plans.append(plan))
    check(polling(wait=9), deviations=1)
    assert any(plan.fork and plan.echo for plan in plans)
    assert pickle.loads(pickle.dumps(plans)) == plans
