"""To end in a known state must save steps, and change nothing else."""

import asyncio
import os
import time
import uuid
from pathlib import Path
from xml.parsers.expat import ParserCreate

import pytest

from roamcheck import Network, Program, check, replay
from roamcheck.programs.globals import live_watch
from roamcheck.programs.live.ending import EXECUTION, QUIET, SETTLING
from roamcheck.programs.live.planned import state_matching
from roamcheck.programs.live.planned.execution import Execution
from roamcheck.programs.searches.deviations import epilogue
from support.small_services import STORE, draw_service
from support.tables import sample

from .models.exchanges import FAMILIES, draw_network

ROUNDS = [0]


@pytest.fixture(autouse=True)
def short_executions(monkeypatch):
    monkeypatch.setattr(EXECUTION, "steps", 60)
    monkeypatch.setattr(EXECUTION, "last_step", 60)
    monkeypatch.setattr(QUIET, "steps", 30)
    monkeypatch.setattr(SETTLING, "seconds", 1)
    monkeypatch.setattr(epilogue, "MOST_STEPS", 200)


def summary(result):
    verdicts = {name: (prop.ok, prop.failed) for name, prop in result.properties.items()}
    levels = result.stats.levels
    return verdicts, [*map(str, result.warnings)], levels.executions, levels.endings


def compare(make_network, monkeypatch, level=1):
    """Return the results with and without the short cuts, which must agree."""
    quick = check(make_network(), deviations=level)
    with monkeypatch.context() as patch:
        patch.setattr(state_matching, "BUDGET", 0)
        patch.setattr(live_watch, "MAX_HISTORIES", 0)
        plain = check(make_network(), deviations=level)
    assert summary(quick) == summary(plain)
    return quick, plain


# ---- states that only seem to repeat ------------------------------------------------------------


class Looping(Program):
    overlaps = 0
    is_wrong = False

    def __init__(self, work):
        self.work = work

    async def main(self):
        await self.work(self)


def is_right(node):
    return not node.is_wrong


async def idling(program):
    while True:
        async with asyncio.timeout(5):
            await asyncio.sleep(1)


async def token_as_text(program):
    token = f"exp={int(time.time()) + 80}"
    while True:
        await asyncio.sleep(1)
        program.is_wrong = time.time() > int(token[4:])


async def kept_deadline(program):
    deadline = int(asyncio.get_running_loop().time()) + 80
    while True:
        await asyncio.sleep(1)
        try:
            async with asyncio.timeout_at(deadline):
                await asyncio.sleep(0)
        except TimeoutError:
            program.is_wrong = True


async def deadline_of_a_timer(program):
    def now():
        timer = asyncio.get_running_loop().call_later(1, print)
        timer.cancel()
        return int(timer.when())

    end = now() + 80
    while True:
        await asyncio.sleep(1)
        program.is_wrong = now() > end


async def date_of_a_file(program):
    def now():
        Path("probe").write_text("")
        modified = int(os.stat("probe").st_mtime)
        os.remove("probe")
        return modified

    end = now() + 80
    while True:
        await asyncio.sleep(1)
        program.is_wrong = now() > end


async def time_in_a_uuid(program):
    end = uuid.uuid1().time + 80 * 10**7
    while True:
        await asyncio.sleep(1)
        program.is_wrong = uuid.uuid1().time > end


async def count_in_a_global(program):
    while True:
        await asyncio.sleep(1)
        ROUNDS[0] += 1
        program.is_wrong = ROUNDS[0] > 80


async def count_on_the_disk(program):
    while True:
        await asyncio.sleep(1)
        with open("rounds", "a") as file:
            file.write("x")
        program.is_wrong = os.path.getsize("rounds") > 80


def is_foreseen(work, monkeypatch):
    """Return whether the natural run ends in a cycle, once its timer is known to be endless."""
    ends = []
    complete = Execution.complete

    def record(execution):
        end = complete(execution)
        ends.append(execution.is_foreseen)
        return end

    monkeypatch.setattr(Execution, "complete", record)
    check(Network({"node": Looping(work)}, always=[is_right]), deviations=0)
    assert len(ends) > 1
    return any(ends)


def test_a_loop_that_only_waits_ends_when_its_state_repeats(monkeypatch):
    assert is_foreseen(idling, monkeypatch)


@pytest.mark.parametrize(
    "work",
    sample(
        [
            token_as_text,
            kept_deadline,
            deadline_of_a_timer,
            date_of_a_file,
            time_in_a_uuid,
            count_in_a_global,
            count_on_the_disk,
        ],
        rows=1,
    ),
)
def test_a_loop_that_learns_the_time_or_counts_has_no_cycle(work, monkeypatch):
    assert not is_foreseen(work, monkeypatch)


# ---- joining another execution ------------------------------------------------------------------


class Server(Program):
    overlaps = 0

    async def main(self):
        await asyncio.start_server(self.serve, port=80)

    async def serve(self, reader, writer):
        await reader.read(1)
        writer.write(b"k")
        writer.close()


class Client(Program):
    """Asks once, and then idles. Whether it had to ask again is kept as `remember` says."""

    overlaps = 0
    is_wrong = False

    def __init__(self, remember, reads_clock=False):
        self.remember = remember
        self.reads_clock = reads_clock

    async def ask(self):
        reader, writer = await asyncio.open_connection("server", 80)
        try:
            writer.write(b"?")
            await reader.read(1)
        finally:
            writer.close()

    async def main(self):
        alarm = asyncio.create_task(asyncio.sleep(4))
        is_late = asyncio.create_task(asyncio.sleep(1))
        await self.ask()
        recall = self.remember(is_late.done())
        is_late.cancel()
        del is_late
        await alarm
        while True:
            if self.reads_clock:
                time.monotonic()
            await asyncio.sleep(5)
            self.is_wrong = recall()


def forget(is_late):
    return bool


def in_a_global(is_late):
    ROUNDS[0] = is_late
    return lambda: ROUNDS[0]


def on_the_disk(is_late):
    Path("late").write_text("x" * is_late)
    return lambda: bool(Path("late").read_text())


def in_an_unreadable_object(is_late):
    parser = ParserCreate()
    parser.Parse("<a>" + "\n" * is_late)
    return lambda: parser.CurrentLineNumber > 1


def is_content(client):
    return not client.is_wrong


def service(remember, **options):
    nodes = {"client": Client(remember, **options), "server": Server()}
    return Network(nodes, transport="tcp", always=[is_content])


@pytest.mark.slow
@pytest.mark.parametrize("reads_clock", [False, True])
def test_a_forgotten_deviation_ends_early(reads_clock, monkeypatch):
    quick, plain = compare(lambda: service(forget, reads_clock=reads_clock), monkeypatch)
    assert quick.ok
    assert quick.stats.transitions < 0.7 * plain.stats.transitions


@pytest.mark.parametrize(
    "remember",
    [
        in_a_global,
        pytest.param(on_the_disk, marks=pytest.mark.slow),
        pytest.param(in_an_unreadable_object, marks=pytest.mark.slow),
    ],
)
def test_a_deviation_that_leaves_a_trace_is_followed(remember):
    assert check(service(remember), deviations=1, first=True).properties["is_content"].failed


def test_the_steps_do_not_depend_on_the_workers():
    alone = check(service(forget), deviations=1)
    together = check(service(forget), deviations=1, workers=2)
    assert summary(alone) == summary(together)
    assert alone.stats.transitions == together.stats.transitions


def test_steps_are_retraced_only_on_the_way_to_a_deviation(monkeypatch):
    retraced = []
    retrace = live_watch.LiveWatch.retrace

    def count(watch, *arguments):
        retraced.append(watch)
        return retrace(watch, *arguments)

    monkeypatch.setattr(live_watch.LiveWatch, "retrace", count)
    check(service(forget), deviations=0)
    assert not retraced
    check(service(forget), deviations=1)
    assert retraced


class Serving(Program):
    durable = ("log",)
    overlaps = 0

    def __init__(self, program, beats):
        self.program = program
        self.beats = beats
        self.log = []

    async def main(self):
        self.task = asyncio.create_task(self.program(self.log))
        while self.beats:
            await asyncio.sleep(17)


def has_short_logs(net):
    return all(len(node.log) < 4 for node in net.nodes.values())


@pytest.mark.parametrize(
    "seed", [pytest.param(2, marks=pytest.mark.slow), 13]
)  # a cut connection, and a crash while the client beats
def test_drawn_services_get_the_same_result(seed, monkeypatch):
    drawn = draw_service(seed)
    beater = "client" if seed % 2 else None

    def network():
        return Network(
            {name: Serving(program, name == beater) for name, program in drawn.programs.items()},
            transport="tcp",
            crashes={STORE: 1} if drawn.fault == "crash" else 0,
            disconnects=int(drawn.fault == "cut"),
            always=[has_short_logs],
        )

    compare(network, monkeypatch)


@pytest.mark.parametrize("family", sample(FAMILIES, rows=1))
def test_drawn_exchanges_get_the_same_result_at_level_two(family, monkeypatch):
    compare(lambda: draw_network(family, seed=0), monkeypatch, level=2)


# ---- lassos --------------------------------------------------------------------------------------


def is_done(node):
    return node.is_wrong


async def giving_up(program):
    for _ in range(70):
        await asyncio.sleep(1)
    await idling(program)


async def relapsing(program):
    while True:
        program.is_wrong = False
        await asyncio.sleep(1)
        program.is_wrong = True
        for _ in range(20):
            await asyncio.sleep(1)


@pytest.mark.parametrize("work", [idling, relapsing, giving_up])
def test_a_cycle_with_an_unmet_goal_is_a_violation(work):
    result = check(Network({"node": Looping(work)}, eventually_always=[is_done]), deviations=0)
    prop = result.properties["is_done"]
    assert prop.failed
    assert prop.trace.loop_start is not None


def test_a_stored_lasso_replays(tmp_path):
    network = Network({"node": Looping(idling)}, eventually_always=[is_done])
    trace = check(network, deviations=0).properties["is_done"].trace
    trace.save(tmp_path / "lasso.jsonl")
    assert replay(tmp_path / "lasso.jsonl", network).loop_start == trace.loop_start


def test_a_loop_that_reads_its_clock_is_only_suspected():
    async def watching(program):
        while time.time():
            await asyncio.sleep(1)

    result = check(Network({"node": Looping(watching)}, eventually_always=[is_done]), deviations=0)
    assert result.properties["is_done"].undecided
