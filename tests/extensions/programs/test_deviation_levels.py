"""The natural run, what each deviation costs, and when an execution may end."""

import asyncio
import math
import random
import time
from contextlib import suppress

import pytest

from roamcheck import Network, Node, Program, check
from roamcheck.programs.live.ending import EXECUTION, QUIET
from roamcheck.programs.searches.deviations import epilogue
from roamcheck.programs.searches.deviations.levels import DeviationSearch


@pytest.fixture(autouse=True)
def short_executions(monkeypatch):
    monkeypatch.setattr(EXECUTION, "steps", 120)
    monkeypatch.setattr(EXECUTION, "last_step", 120)
    monkeypatch.setattr(QUIET, "seconds", 8)
    monkeypatch.setattr(epilogue, "MOST_STEPS", 400)


class Script(Program):
    overlaps = 0
    is_wrong = False

    def __init__(self, work, *arguments):
        self.work = work
        self.arguments = arguments

    async def main(self):
        await self.work(self, *self.arguments)


def right(a):
    return not a.is_wrong


def explore(nodes, level, **options):
    network = Network(nodes, transport="tcp", always=[right], **options)
    return check(network, deviations=level, first=True)


def assert_needs(level, nodes, **options):
    assert level == 0 or explore(nodes, level - 1, **options).ok
    assert explore(nodes, level, **options)["right"].failed


async def echo(reader, writer):
    with suppress(ConnectionError):
        while data := await reader.read(10):
            writer.write(data)


async def serve(_, start_up=0):
    await asyncio.sleep(start_up)
    await asyncio.start_server(echo, port=80)


async def beat(_, period=1):
    while True:
        await asyncio.sleep(period)


async def ask(self, timeout):
    try:
        async with asyncio.timeout(timeout):
            await asyncio.open_connection("b", 80)
    except OSError as error:
        self.is_wrong = type(error).__name__


# ---- the natural run -----------------------------------------------------------------------------


def test_messages_arrive_in_the_order_in_which_they_were_sent():
    class Receiver(Node):
        is_wrong = False
        last = 0

        def receive(self, sender, number):
            self.is_wrong |= number < self.last
            self.last = number

    class Sender(Node):
        def start(self):
            self.send("b", 3)
            self.send("a", 1)
            self.send("a", 2)

    class Relay(Node):
        def receive(self, sender, number):
            self.send("a", number)

    assert_needs(1, {"a": Receiver(), "b": Relay(), "c": Sender(), "d": Script(serve)})


def test_a_dial_and_its_timeout_wait_for_a_slow_start():
    assert explore({"a": Script(ask, 1), "b": Script(serve, 2)}, 0).ok


def test_a_dial_before_listen_is_two_deviations():
    assert_needs(2, {"a": Script(ask, None), "b": Script(serve, 2)})


def test_a_port_that_never_opens_refuses_at_once():
    found = explore({"a": Script(ask, 5), "b": Script(beat)}, 0)["right"]
    assert (found.failed, found.trace.length) == (True, 2)


async def fail_after(self, seconds, period):
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        await asyncio.sleep(period)
    self.is_wrong = True


@pytest.mark.slow
@pytest.mark.parametrize("period", [1, 40])
def test_a_distant_deadline_is_reached_after_a_deviation(period):
    async def work(self):
        await fail_after(self, random.choice([math.inf, 40]), period)

    assert_needs(1, {"a": Script(work), "b": Script(beat)})


# ---- deviations ----------------------------------------------------------------------------------


@pytest.mark.parametrize(("timeout", "level"), [(10, 1), (11, 2), (300, 3)])
def test_a_long_delay_counts_as_several(timeout, level):
    assert_needs(level, {"a": Script(ask, timeout), "b": Script(serve)})


def test_a_late_round_that_first_sends_costs_no_more():
    async def flush(self):
        while True:
            for _ in range(5):
                await asyncio.sleep(1)
            await ask(self, 2)

    assert explore({"a": Script(flush), "b": Script(serve)}, 1)["right"].failed


@pytest.mark.parametrize(("rounds", "level"), [(1, 1), pytest.param(9, 2, marks=pytest.mark.slow)])
def test_a_higher_level_reaches_later_rounds_of_an_endless_loop(rounds, level):
    class Counting(Program):
        overlaps = 0
        durable = ("rounds",)

        def __init__(self):
            self.rounds = 0
            self.is_wrong = False

        async def main(self):
            self.is_wrong = self.rounds == rounds
            while True:
                await asyncio.sleep(1)
                self.rounds += 1

    assert_needs(level, {"a": Counting()}, crashes=1)


def test_a_plain_node_iterates_a_set_in_every_order():
    class Picking(Node):
        is_wrong = False

        def start(self):
            self.options = {1, 2, 3}
            self.set_timer("pick", 1)

        def timeout(self, name):
            self.is_wrong = next(iter(self.options)) == 3

    nodes = {"a": Picking(), "b": Script(serve)}
    assert explore(nodes, 0).ok
    assert explore(nodes, 1)["right"].failed


def test_a_level_is_counted_exactly_and_never_stored(monkeypatch):
    async def toss(_):
        for _ in range(10):
            random.choice("ab")
            await asyncio.sleep(1)

    sizes = []
    branch = DeviationSearch.branch

    def measured(search, plans):
        branch(search, plans)
        sizes.append(len(search.stack))

    monkeypatch.setattr(DeviationSearch, "branch", measured)
    assert explore({"a": Script(toss)}, 2).stats.levels.executions == (1, 10, 45)
    assert max(sizes) < 20


# ---- what must not pass --------------------------------------------------------------------------


def test_a_timer_beyond_the_bound_on_steps_is_no_pass():
    result = explore({"a": Script(fail_after, 25, 25), "b": Script(beat, 0.01)}, 0)
    assert result.exit_code == 3
    assert "before the timer of a" in result["right"].reason


def test_a_plan_that_does_not_repeat_is_no_pass(monkeypatch):
    branch = DeviationSearch.branch

    def misplaced(plan):
        (move,) = plan.moves
        return plan._replace(moves=(move._replace(point=move.point._replace(history=0)),))

    monkeypatch.setattr(
        DeviationSearch, "branch", lambda search, plans: branch(search, [*map(misplaced, plans)])
    )
    result = explore({"a": Script(ask, 1), "b": Script(serve)}, 1)
    assert result.exit_code == 3
    assert "did not repeat" in result["right"].reason
