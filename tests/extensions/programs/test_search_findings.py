"""What `search` makes of a run of programs: shrinking, confirmation and the fault-free phase."""

import asyncio

import pytest

from roamcheck import Network, Program, replay
from roamcheck.checker.executions.lazy_graph import LazyGraph
from roamcheck.checker.hunts.sampling.sampler import Sampler
from roamcheck.model.classes.calls import ChoiceCall
from roamcheck.nodes.errors import ModelError
from roamcheck.programs import restoring
from roamcheck.programs.live import ending, replays
from roamcheck.programs.live.confirmation import confirmer, following
from roamcheck.programs.searches import random_failures
from roamcheck.programs.searches import random_runs as runs
from support.commands import press_ctrl_c
from support.sampling import search

pytestmark = pytest.mark.usefixtures("only_random_runs")
STARTS = []


@pytest.fixture(autouse=True)
def short_phases(monkeypatch):
    monkeypatch.setattr(ending.SETTLING, "steps", 400)
    monkeypatch.setattr(ending.SETTLING, "least_steps", 400)
    monkeypatch.setattr(replays, "PATIENCE", 600)
    monkeypatch.setattr(confirmer, "CYCLE_STEPS", 25)


def sampled(network, **options):
    return search(network, **{"strategy": "random", "examples": 3, "steps": 12, **options})


class Peer(Program, asyncio.DatagramProtocol):
    overlaps = 0
    heard = 0

    async def main(self):
        loop = asyncio.get_running_loop()
        self.udp, _ = await loop.create_datagram_endpoint(lambda: self, local_addr=("0.0.0.0", 9))
        await self.work()

    async def work(self):
        pass

    def datagram_received(self, data, address):
        self.heard += 1


class Beating(Peer):
    async def work(self):
        while True:
            await asyncio.sleep(1)
            self.udp.sendto(b"beat", ("b", 9))


class Counting(Program):
    rounds = 0

    async def main(self):
        while True:
            await asyncio.sleep(0.1)
            self.rounds += 1


def few(b):
    return b.heard < 3


def beats(**options):
    return Network({"a": Beating(), "b": Peer(), "c": Counting()}, **options)


# ---- shrinking and confirming --------------------------------------------------------------------


def test_a_finding_is_shrunk_and_replays(tmp_path):
    network = beats(always=[few], crashes=1, losses=1)
    found = sampled(network, steps=200)["few"]
    assert found.discovery.length > found.trace.length == 6
    found.trace.save(tmp_path / "few.jsonl")
    assert replay(tmp_path / "few.jsonl", network).property == "few"


def test_the_guarded_model_takes_only_the_steps_of_the_finding():
    assert sampled(beats(always=[few]), steps=200).stats.states == 7


class Racy(Program):
    inside = most = 0

    async def main(self):
        await asyncio.start_server(self.serve, port=80)

    async def serve(self, reader, writer):
        await reader.readline()
        self.inside += 1
        self.most = max(self.most, self.inside)
        await asyncio.sleep(0)
        self.inside -= 1
        writer.close()


class Client(Program):
    overlaps = 0

    async def main(self):
        _, self.writer = await asyncio.open_connection("server", 80)
        self.writer.write(b"go\n")


@pytest.mark.slow
def test_a_finding_keeps_the_overlap_that_it_needs():
    def alone(server):
        return server.most < 2

    nodes = {"server": Racy(), "a": Client(), "b": Client()}
    result = sampled(Network(nodes, transport="tcp", always=[alone]), examples=2_000, steps=40)
    assert result["alone"].failed


def test_a_step_property_is_judged_on_live_objects():
    def stays_small(old: Counting, new: Counting):
        return new.rounds < 3

    result = sampled(beats(every_step=[stays_small]), steps=60)
    assert (result["stays_small"].trace.length, result.stats.live_examples) == (3, 1)


def test_an_exception_is_shrunk():
    class Fragile(Peer):
        def datagram_received(self, data, address):
            self.heard += 1
            assert self.heard < 2

    result = sampled(Network({"a": Beating(), "b": Fragile(), "c": Counting()}), steps=60)
    assert result.failure.trace.length == 4


def test_the_guards_name_why_a_finding_does_not_replay():
    class Remembering(Counting):
        async def main(self):
            await asyncio.sleep(1)
            STARTS.append(1)
            self.rounds = len(STARTS)

    def is_later(a):
        return a.rounds != 1

    STARTS.clear()
    network = Network({"a": Remembering()}, always=[is_later], harmless=[f"{__name__}.STARTS"])
    with pytest.raises(ModelError, match="STARTS"):
        sampled(network)


def test_a_finding_that_the_guarded_model_lacks_is_an_error(monkeypatch):
    monkeypatch.setattr(LazyGraph, "violations", lambda *_: {})
    result = sampled(beats(always=[few]), steps=200)
    assert result.exit_code == 4
    assert "do not fail in the guarded model" in result.disagreements[0]


def test_ctrl_c_while_shrinking_keeps_the_finding(monkeypatch):
    monkeypatch.setattr(
        replays.LiveShrinker,
        "shrink",
        lambda self: (press_ctrl_c(), self.adopts([])),
    )
    result = sampled(beats(always=[few], crashes=1), steps=200)
    assert result.stats.interrupted
    assert result["few"].failed


def test_ctrl_c_counts_the_run_that_it_cuts_short(monkeypatch):
    steps = []

    def interrupt():
        steps.append(1)
        if len(steps) == 4:
            raise KeyboardInterrupt

    monkeypatch.setattr(runs, "check_interrupt", interrupt)
    stats = sampled(beats()).stats
    assert (stats.interrupted, stats.examples, stats.depth) == (True, 1, 4)


class Choosing(Counting):
    overlaps = 0

    async def main(self):
        while True:
            await asyncio.sleep(1)
            self.rounds += 1
            self.side = self.choose("abc")


def test_confirming_and_showing_a_long_finding_is_linear(monkeypatch):
    def is_young(c):
        return c.rounds < 60

    calls = []
    run = ChoiceCall.run
    monkeypatch.setattr(ChoiceCall, "run", lambda *a, **k: calls.append(1) or run(*a, **k))
    monkeypatch.setattr(following, "NUMBERED_STEPS", 3)
    monkeypatch.setattr(restoring, "MANY_INPUTS", 3)
    network = Network({"c": Choosing()}, always=[is_young])
    trace = sampled(network, steps=60, compare=0)["is_young"].trace
    assert repr(trace).count("chooses") == trace.length == 60
    assert len(calls) < 25 * 60  # all outcomes would take 9,000


def test_a_trace_without_the_numbers_of_its_outcomes_replays(monkeypatch, tmp_path):
    def is_plain(c):
        return c.rounds < 8 or c.side != "b"

    monkeypatch.setattr(following, "NUMBERED_STEPS", 1)
    network = Network({"c": Choosing()}, always=[is_plain])
    sampled(network, steps=30, compare=0)["is_plain"].trace.save(tmp_path / "run.jsonl")
    assert replay(tmp_path / "run.jsonl", network).property == "is_plain"


def test_a_finding_survives_an_exception_in_another_outcome():
    class Risky(Counting):
        async def main(self):
            for _ in range(3):
                await asyncio.sleep(1)
                self.rounds += 1 // self.choose([1, 1, 1, 0])

    def is_young(c):
        return c.rounds < 2

    result = sampled(Network({"c": Risky()}, always=[is_young]), examples=10)
    assert result["is_young"].failed
    assert result.failure is not None


def test_the_time_limit_ends_the_shrinking_and_keeps_the_finding(monkeypatch):
    def shrink(self):
        monkeypatch.setattr(Sampler, "elapsed", 1e6)
        self.adopts([])
        raise AssertionError

    monkeypatch.setattr(replays.LiveShrinker, "shrink", shrink)
    monkeypatch.setattr(Sampler, "elapsed", 0)
    assert sampled(beats(always=[few]), steps=200, seconds=10)["few"].failed


def test_a_stored_finding_is_tried_first(tmp_path):
    options = {"strategy": "hypothesis", "examples": 50, "steps": 60, "database": tmp_path}
    first = sampled(beats(always=[few]), **options)
    again = sampled(beats(always=[few]), **options)
    assert again.stats.live_examples == 0
    assert again["few"].trace.length == first["few"].trace.length == 6


# ---- the fault-free phase ------------------------------------------------------------------------


def has_heard(b):
    return b.heard > 0


def test_a_quiescent_end_is_a_violation():
    class Once(Peer):
        async def work(self):
            for _ in range(4):
                await asyncio.sleep(1)

    network = Network({"a": Once(), "b": Peer()}, eventually_always=[has_heard])
    found = sampled(network, steps=2)["has_heard"]
    assert found.failed
    assert found.trace.loop_start is None


def test_a_fair_cycle_is_a_violation():
    class Deaf(Peer):
        def datagram_received(self, data, address):
            pass

    network = Network({"a": Beating(), "b": Deaf()}, eventually_always=[has_heard], crashes=1)
    found = sampled(network)["has_heard"]
    assert found.failed
    assert found.trace.loop_start is not None


def never(c):
    return c.rounds < 0


def has_begun(c):
    return c.rounds > 0


@pytest.mark.parametrize(
    "options",
    [
        pytest.param({"eventually_always": [never]}, marks=pytest.mark.slow),
        {"leads_to": [(has_begun, never)]},
    ],
)
def test_a_run_that_never_settles_is_a_suspicion(options, tmp_path):
    network = Network({"c": Counting()}, **options)
    result = sampled(network, examples=1)
    (found,) = result.properties.values()
    assert (result.exit_code, found.cells()[0]) == (3, "suspected")
    assert found.to_json()["suspicion"]["calm_steps"] == 400
    assert "a fault-free phase of 400 steps" in found.reason
    found.trace.save(tmp_path / "run.jsonl")
    assert replay(tmp_path / "run.jsonl", network).length == found.trace.length


class Polling(Counting):
    beats = 0

    async def main(self):
        self.polling = asyncio.create_task(super().main())
        while True:
            await asyncio.sleep(3)
            self.beats += 1


def test_the_phase_outlasts_the_rounds_of_a_slow_timer(monkeypatch):
    def gives_up(c):
        return c.beats > 15

    network = Network({"c": Polling()}, eventually_always=[gives_up])
    assert not sampled(network, examples=1, steps=2).traces
    monkeypatch.setattr(ending.SETTLING, "last_step", 400)
    assert "too short to outlast" in sampled(network, examples=1, steps=2)["gives_up"].reason


def test_a_property_that_returns_a_number_is_refused_early(monkeypatch):
    monkeypatch.setattr(random_failures, "lengthen", None)
    with pytest.raises(ModelError, match="returned 1"):
        sampled(Network({"c": Counting()}, eventually_always=[lambda c: 1]))


@pytest.mark.filterwarnings("ignore::roamcheck.RoamcheckWarning")
def test_a_suspicion_fails_a_test(roamcheck):
    network = Network({"c": Counting()}, eventually_always=[never])
    with pytest.raises(pytest.fail.Exception, match="never is suspected"):
        roamcheck(network, engine="hunt", examples=2, steps=5).holds()


def test_a_slow_property_that_flickers_is_not_suspected():
    def settles(c):
        return c.rounds > 250 or c.rounds % 20 > 9

    result = sampled(Network({"c": Counting()}, eventually_always=[settles]), examples=1)
    assert not result.traces


class Watching(Peer):
    """Misses a heartbeat only if its timer fires out of turn."""

    is_worried = False
    timer = None

    def datagram_received(self, data, address):
        self.is_worried = False
        if self.timer is not None:
            self.timer.cancel()
        self.timer = asyncio.get_running_loop().call_later(1.5, setattr, self, "is_worried", True)


class Ticking(Watching):
    tick = 0.5


@pytest.mark.parametrize(
    ("kind", "options"),
    [(Watching, {"partitions": 1}), (Ticking, {"crashes": 1}), (Watching, {"latency": 0.25})],
)
def test_timers_fire_in_the_order_of_one_clock(kind, options):
    def is_calm(b):
        return not b.is_worried

    network = Network({"a": Beating(), "b": kind()}, eventually_always=[is_calm], **options)
    result = sampled(network, examples=2)
    assert (result.exit_code, result.traces) == (3, {})


@pytest.mark.slow
def test_endless_traffic_does_not_hold_a_timer_back():
    class Echoing(Peer):
        is_done = False

        async def work(self):
            self.datagram_received(b"", ("a", 9))
            for _ in range(8):
                await asyncio.sleep(0.01)
            self.is_done = True

        def datagram_received(self, data, address):
            self.udp.sendto(b"echo", address)

    def is_done(b):
        return b.is_done

    network = Network({"a": Echoing(), "b": Echoing()}, eventually_always=[is_done])
    assert not sampled(network, examples=1, steps=2).traces
