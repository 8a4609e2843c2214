"""Why the search of a program does not end, in the program's own terms."""

import asyncio
import itertools
import time
import zlib
from math import inf

import pytest

from roamcheck import Network, Program, check, load
from roamcheck.checker.core.diagnosis import diagnostician
from roamcheck.checker.core.diagnosis.deadline import Deadline
from roamcheck.checker.core.diagnosis.explain import quick_cycle
from roamcheck.checker.engines import reference
from roamcheck.programs.diagnosis import early_note
from support.tables import sample


class Periodic(Program):
    overlaps = 0

    async def main(self):
        while True:
            await asyncio.sleep(1)
            self.beat()

    def beat(self):
        pass


class InAttribute(Periodic):
    count = 0

    def beat(self):
        self.count += 2


class InVariable(Periodic):
    async def main(self):
        attempts = 0
        while True:
            await asyncio.sleep(1)
            attempts += 1


class Session:
    def __init__(self):
        self._sequence = 0

    async def keep_alive(self):
        while True:
            await asyncio.sleep(1)
            self._sequence += 1


class InLibrary(Periodic):
    async def main(self):
        await asyncio.create_task(Session().keep_alive())


class Ignoring(InLibrary):
    ignore = ("_sequence",)


class Unreadable(Periodic):
    def __init__(self):
        self.compressor = zlib.compressobj()


class Absolute(Periodic):
    def beat(self):
        int(time.time())


BEATS = 0


class InGlobal(Periodic):
    def beat(self):
        global BEATS
        BEATS += 1


def diagnosis_of(**nodes):
    return check(Network(nodes, transport="tcp"), max_states=10).stats.diagnosis


@pytest.mark.parametrize(
    ("program", "part", "adds", "advice"),
    sample(
        [
            (InAttribute, "attribute count of a", "2", 'ignore = ("count",)'),
            (InVariable, "variable attempts of main() in a", "1", '.InVariable.main",)'),
            (InLibrary, "attribute _sequence of Session in a", "1", 'ignore = ("_sequence",)'),
            (Unreadable, "history of inputs of a", None, 'ignore = ("compressor",)'),
            (Absolute, "clock of a", None, "absolute time"),
        ],
        rows=1,
    ),
)
def test_the_growing_part_is_named(program, part, adds, advice):
    cycle = diagnosis_of(a=program()).cycle
    assert (cycle.part, cycle.adds) == (part, adds)
    assert advice in "\n".join(cycle.lines(""))


def test_a_diagnosis_changes_no_global():
    assert diagnosis_of(a=InGlobal()).cycle.part == "global BEATS of a"
    assert BEATS == 0


def test_the_advice_to_ignore_ends_the_search():
    assert diagnosis_of(a=Ignoring()) is None


class ThroughHelper(InVariable):
    async def main(self):
        for self.rounds in itertools.count():
            await self.nap()

    async def nap(self):
        await asyncio.sleep(1)


def test_each_proposed_bound_ends_the_search():
    dormant, limit, _ = diagnosis_of(a=ThroughHelper()).cycle.fixes
    assert dormant.endswith('.ThroughHelper.main",)')
    for line in (dormant, limit):
        body = {}
        exec(line, {}, body)
        assert diagnosis_of(a=type("Bounded", (ThroughHelper,), body)()) is None


class Wrapping(InAttribute):
    def beat(self):
        self.count = (self.count + 1) % 50


class Limited(InAttribute):
    clock_limit = 1_000


class Misspelt(ThroughHelper):
    dormant_timers = ("mian",)


@pytest.mark.parametrize(
    ("program", "texts"),
    [
        (Misspelt, ["attribute rounds of a", "clock_limit = 3", "'mian' in dormant_timers"]),
        (Wrapping, []),
        (Limited, []),
    ],
)
def test_only_an_endless_search_gets_an_early_note(program, texts, monkeypatch, caplog):
    monkeypatch.setattr(early_note, "SECONDS_BEFORE_NOTE", -1)
    monkeypatch.setattr(reference, "PROGRESS_INTERVAL", 0)
    monkeypatch.setattr(diagnostician.Diagnostician, "explained", lambda self, result: result)
    check(Network({"a": program()}), max_states=10)
    assert len(caplog.records) == bool(texts)
    assert all(text in caplog.text for text in texts)


@pytest.mark.parametrize(("max_calls", "rounds"), [(20, None), (40, 64)])
def test_the_look_for_growth_is_capped_by_its_calls(max_calls, rounds):
    system = load(Network({"a": InAttribute()}))
    deadline = Deadline(inf, max_calls)
    cycle = quick_cycle(system, deadline, counts_queues=True)
    assert deadline.calls <= max_calls
    assert (cycle and cycle.rounds) == rounds


class Listener(Program):
    async def main(self):
        await asyncio.start_server(self.serve, port=1)

    async def serve(self, reader, writer):
        while await reader.readline():
            pass


class Pinger(Periodic):
    def __init__(self, pings=None, patient=False):
        self.pings = pings
        self.patient = patient

    async def main(self):
        _, writer = await asyncio.open_connection("b", 1)
        while self.pings != 0:
            self.pings = self.pings and self.pings - 1
            await asyncio.sleep(1)
            writer.write(b"ping\n")
        writer.close()


def test_heartbeats_that_pile_up_get_advice_that_ends_the_search():
    assert "patient = True" in diagnosis_of(a=Pinger(), b=Listener()).cycle.advice
    network = Network({"a": Pinger(patient=True), "b": Listener()}, transport="tcp")
    assert check(network, max_states=1_000).stats.complete


def test_a_finite_model_is_told_whose_overlaps_cost_states():
    diagnosis = diagnosis_of(a=Pinger(pings=1), b=Listener())
    assert diagnosis.kind == "finite"
    assert "The overlaps of b multiply" in diagnosis.lines()[-2]
