"""Traces and verdicts speak of a program's bytes, timers and tasks, and not of its loop."""

import asyncio
import json
import linecache
import os
import platform
import re
import subprocess
import sys
from contextlib import closing, suppress
from pathlib import Path
from random import Random

import pytest

from roamcheck import Network, Program, check, replay
from roamcheck.app.pages import export as pages
from roamcheck.app.pages.explorer import Explorer
from roamcheck.checker.core.results.replay import Execution, build_trace
from roamcheck.checker.counterexamples.presenter import export
from roamcheck.model.interface import Disabled, fire
from roamcheck.programs.model.facts import ProgramFacts
from roamcheck.programs.model.nodes import ProgramNodes
from roamcheck.programs.runtime.describe import bytes_text
from roamcheck.server.broker import Client
from roamcheck.server.broker.service import BrokerService
from support.fault_traces import walk
from support.programs import echo

MODELS = Path(__file__).with_name("models")


def with_source(text):
    """Return the lines of a trace, with the code of this file in place of its line numbers."""

    def source(match):
        return f"`{linecache.getline(__file__, int(match[1])).strip()}`"

    return [re.sub(r"test_traces\.py:(\d+)", source, line.strip()) for line in text.splitlines()]


def finishes(a):
    return a.done


def alone(program, **properties):
    return Network({"a": program}, **(properties or {"eventually_always": [finishes]}))


class Quiet(Program):
    overlaps = 0
    done = False


class Account:
    def __init__(self):
        self.lock = asyncio.Lock()
        self.balance = 0


class Stuck(Quiet):
    async def transfer(self, source, target):
        async with source.lock:
            await asyncio.sleep(2)
            source.balance -= 1
            await target.lock.acquire()

    async def consume(self):
        jobs = asyncio.Queue()
        await asyncio.wait_for(jobs.get(), None)

    async def lines(self):
        await self.ready.wait()
        yield

    async def listen(self):
        async for _ in self.lines():
            pass

    async def main(self):
        self.accounts = {"x": Account(), "y": Account()}
        self.ready = asyncio.Event()
        x, y = self.accounts.values()
        async with asyncio.TaskGroup() as group:
            group.create_task(self.consume())
            group.create_task(self.listen())
            await asyncio.gather(self.transfer(x, y), self.transfer(y, x))


@pytest.fixture(scope="module")
def stuck():
    return check(alone(Stuck()))


def test_a_hang_says_who_waits_for_what(stuck):
    lines = with_source(str(stuck.traces["finishes"]))
    assert lines[lines.index("waiting at the end:") + 1 :] == [
        "a: main waits for tasks transfer and transfer#2 at"
        " `await asyncio.gather(self.transfer(x, y), self.transfer(y, x))`",
        "a: consume waits for an item in the queue jobs at"
        " `await asyncio.wait_for(jobs.get(), None)`",
        "a: listen waits for the event self.ready at `await self.ready.wait()`",
        "a: transfer waits for the lock self.accounts['y'].lock at `await target.lock.acquire()`",
        "a: transfer#2 waits for the lock self.accounts['x'].lock at `await target.lock.acquire()`",
    ]
    waiting = stuck.to_json()["properties"]["finishes"]["waiting"]
    assert (waiting[2]["task"], waiting[2]["waits_for"]) == ("listen", "the event self.ready")


def test_a_step_names_its_timers_and_the_public_attributes(stuck):
    lines = with_source(str(stuck.traces["finishes"]))
    assert "a: transfer waits for 2 s at `await asyncio.sleep(2)`" in lines
    for task in ("transfer", "transfer#2"):
        assert f"a: the 2 s timer from `await asyncio.sleep(2)` fires and wakes {task}" in lines
    assert any(line.startswith("a: accounts['x'].balance: 0 → -1 (at `") for line in lines)


def test_no_output_shows_the_loop(stuck, tmp_path):
    trace = stuck.traces["finishes"]
    trace.save(tmp_path / "trace.jsonl")
    texts = (
        repr(stuck),
        str(trace),
        export.format_step(trace, 1),
        json.dumps(export.step_records(trace)),
        export.itf(trace),
        pages.render(trace, "html", tmp_path / "trace.jsonl"),
    )
    assert "a.done is false" in texts[0]  # a closing block has only the part that offends
    assert all("accounts" in text for text in texts[1:])
    for text in texts:
        assert not re.search(r"_loop\b|_waiters|_scheduled|Kernel|timer clock", text)


class TwoWays(Quiet):
    """Both branches lead to one state, in which the same timer has come from different lines."""

    def ring(self):
        self.done = True

    async def main(self):
        loop = asyncio.get_running_loop()
        await asyncio.sleep(1)
        if self.choose([True, False]):
            loop.call_later(3, self.ring)
        else:
            await asyncio.sleep(1)
            loop.call_later(1 + 2, self.ring)


def test_a_timer_has_the_line_that_set_it_in_this_trace():
    found = check(alone(TwoWays(), sometimes=[finishes])).traces["finishes"]
    model = found.model
    paths = [((), found.vectors[0])]
    for path, state in paths:
        for index, step in enumerate(model.steps):
            if not isinstance(after := fire(model, step, state), Disabled):
                paths.append(((*path, index), after))
    longest = build_trace(found.system, model, Execution(paths[-1][0]), engine="test")
    assert longest.vectors[-2] == found.vectors[-2]
    for trace, call in ((found, "3"), (longest, "1 + 2")):
        expected = f"a: the 3 s timer from `loop.call_later({call}, self.ring)` fires"
        assert with_source(str(trace.steps[-1])) == [expected]


class Racer(Program):
    done = False

    async def main(self):
        await asyncio.sleep(1)
        self.half = True
        await asyncio.sleep(0)
        self.half = False
        self.done = True


def test_a_trace_shows_where_a_step_pauses():
    def whole(a):
        return not getattr(a, "half", False)

    lines = with_source(str(check(alone(Racer(), always=[whole])).traces["whole"]))
    assert "a: main is ready to run at `await asyncio.sleep(0)`" in lines
    assert "a: pauses while its loop is still busy (an overlap)" in lines
    assert "waiting at the end:" not in lines


class Spinner(Quiet):
    async def main(self):
        while True:
            await asyncio.sleep(0)


def test_the_pause_of_a_spinning_loop_is_no_overlap():
    text = str(check(alone(Spinner(), eventually_always=[finishes])).traces["finishes"])
    assert "a: pauses while its loop is still busy" in text
    assert "overlap" not in text


class Impatient(Quiet):
    async def main(self):
        with suppress(TimeoutError):
            await asyncio.wait_for(asyncio.Event().wait(), 1)
        with suppress(TimeoutError):
            async with asyncio.timeout(2):
                await asyncio.Event().wait()
        loop = asyncio.get_running_loop()
        future = loop.create_future()
        loop.call_later(3, id, future)
        loop.call_later(4, future.set_result, None)
        await future


def test_a_timer_names_only_a_task_that_it_wakes():
    steps = check(alone(Impatient())).traces["finishes"].steps
    endings = [str(step).partition(" fires")[2] for step in steps]
    assert endings == [" and wakes main", " and wakes main", "", " and wakes main"]


class Failing(Quiet):
    async def look_up(self):
        await asyncio.sleep(1)
        return {}["key"]

    async def main(self):
        await asyncio.wait_for(self.look_up(), 5)


def test_an_exception_has_only_the_frames_of_the_program():
    text = str(check(alone(Failing())).traces["no_exception"])
    assert "1  a: the 1 s timer from `await asyncio.sleep(1)` fires and raises KeyError" in (
        with_source(text)
    )
    assert re.findall(r"\.py:\d+ in (\w+):", text) == ["main", "look_up"]


class Misconfigured(Quiet):
    async def main(self):
        await asyncio.sleep(1)
        if self.choose([True, False]):
            await BrokerService("b", None, None, print).serve(None)
        await Client.subscribe(None, {})


def test_the_frames_of_the_own_broker_are_shown_if_it_is_the_program():
    result = check(alone(Misconfigured()))
    text = "\n".join(map(str, result.traces.values()))
    assert {*re.findall(r"broker.(\w+)\.py:\d+ in", text)} >= {"service", "client"}


PAYLOAD = b"<script>\x1b[2J\xff\n"


class Sender(Quiet):
    async def main(self):
        _, self.writer = await asyncio.open_connection("a", 80)
        self.writer.write(PAYLOAD)


class Sink(asyncio.Protocol):
    def data_received(self, data):
        self.data = data

    def eof_received(self):
        self.data = None


class Receiver(Quiet):
    def __init__(self):
        self.horizon = 30
        self.hosts = {"example.com": "b"}

    async def main(self):
        await asyncio.get_running_loop().create_server(Sink, port=80)


@pytest.fixture(scope="module")
def exchange():
    return check(
        Network({"a": Receiver(), "b": Sender()}, transport="tcp", eventually_always=[finishes])
    )


def test_a_build_during_the_search_does_not_hide_what_the_search_finds():
    network = echo(gives_up=False)
    searching = ProgramNodes(network, merges_dicts=False)
    assert searching.initial_states
    assert ProgramNodes(network, merges_dicts=False).initial_states
    searching.precision.assume("server", "{} is lucky")
    searching.table.by_history["client"] = "Parser"
    facts = ProgramFacts(network)
    assert facts.assumed == ["server is lucky"]
    assert facts.by_history == {"client": "Parser"}


def test_bytes_stay_text(exchange, tmp_path):
    trace = exchange.traces["finishes"]
    trace.save(tmp_path / "trace.jsonl")
    assert f"a receives {PAYLOAD!r} from b" in str(trace)
    assert "b: + writer = <StreamWriter to a>" in str(trace)
    page = pages.render(trace, "html", tmp_path / "trace.jsonl")
    assert "<script>\\x1b" not in page
    assert "&lt;script&gt;\\x1b" in page


@pytest.mark.parametrize("data", [b"a" * 1_000, bytes(range(256)), b"'\"" * 30])
def test_long_data_keeps_both_ends_and_its_length(data):
    head, tail, length = re.fullmatch(r"(.*)…(.*) \((.*) bytes\)", bytes_text(data)).groups()
    assert data.startswith(eval(head))
    assert data.endswith(eval(f"b{tail}"))
    assert length == f"{len(data):,}"
    assert len(head + tail) <= 48


def test_the_verdict_states_settings_and_versions(exchange):
    heading = exchange.heading()
    assert "programs a, b: overlaps=0" in heading
    assert "program a: horizon=30 s (longer timers never fire); hosts example.com = b" in heading
    assert f"on Python {platform.python_version()}" in heading
    assert not any("stubs" in line for line in heading)
    assert exchange.to_json()["programs"]["a"]["horizon"] == 30


@pytest.mark.skipif(sys.gettrace() is not None, reason="another tracer is installed")
def test_unreached_covers_the_callbacks_of_protocols(exchange):
    assert [entry.text for entry in exchange.unreached] == ["Sink.eof_received never ran"]


class Careless(Quiet):
    async def main(self):
        reader, self.writer = await asyncio.open_connection("a", 80)
        await reader.readexactly(1)


class Stillborn(Quiet):
    async def main(self):
        raise KeyError


@pytest.mark.parametrize(
    ("program", "line"),
    [
        (Stillborn, "b starts and raises KeyError"),
        (Careless, "b detects that its connection 0 to a has ended and raises"),
    ],
)
def test_a_step_that_raises_is_not_shown_as_a_handler(program, line):
    result = check(Network({"a": Receiver(), "b": program()}, transport="tcp", disconnects=1))
    text = f"{result!r}\n{result.traces['no_exception']}"
    assert line in text
    assert not re.search(r"b\.(receive|start)|Segment", text)


class Talker(Program):
    """Uses streams and datagrams in both directions."""

    def __init__(self, peer):
        self.peer = peer

    async def serve(self, reader, writer):
        with suppress(OSError):
            writer.write(await reader.read(10))
        writer.close()

    async def ask(self, port):
        with suppress(OSError):
            async with asyncio.timeout(2):
                reader, writer = await asyncio.open_connection(self.peer, port)
                with closing(writer):
                    writer.write(b"ping")
                    await reader.read()

    async def main(self):
        await asyncio.start_server(self.serve, port=1)
        self.udp, _ = await asyncio.get_running_loop().create_datagram_endpoint(
            asyncio.DatagramProtocol, local_addr=("0.0.0.0", 5)
        )
        self.udp.sendto(b"hi", (self.peer, 5))
        await asyncio.gather(self.ask(1), self.ask(2))
        await self.ask(1)


@pytest.mark.parametrize(
    "faults",
    [
        pytest.param({"disconnects": 1, "crashes": 1}, marks=pytest.mark.slow),
        pytest.param({"partitions": 1}, marks=pytest.mark.slow),
        {"latency": 1},
    ],
    ids=str,
)
def test_every_kind_of_step_has_its_words_and_every_connection_its_name(faults, tmp_path):
    rng = Random(1)
    network = Network({"a": Talker("b"), "b": Talker("a")}, transport="tcp", **faults)
    trace = walk(network, 16, lambda _, steps: rng.choice(steps))
    trace.save(path := tmp_path / "trace.jsonl")
    steps = [export.format_step(trace, number) for number in range(0, trace.length, 5)]
    for text in (str(trace), *steps, export.mermaid(trace), pages.render(trace, "html", path)):
        assert not re.search(r"Segment\(|Post\(|Open\(|Close\(|timer (<|&lt;)", text)
    changes = str([step.displayed_changes for step in trace.steps])  # also of folded steps
    opened = [*dict.fromkeys(re.findall(r"connection (\d+) to b opens", changes))]
    assert opened
    assert opened == [str(number) for number in range(len(opened))]
    assert str(replay(path, network)) == str(trace)


def test_the_explorer_words_the_next_steps(stuck):
    page = Explorer(stuck, "token").page(Execution(), "")
    assert "a: 2 timers fire" in page
    assert "waits for the event self.ready" in page


@pytest.mark.slow
def test_a_trace_replays_in_another_process(tmp_path):
    model = MODELS / "lock_service.py"
    command = [sys.executable, "-m", "roamcheck"]
    for seed, arguments in enumerate(
        (
            ["check", str(model), "--set", "bug=leak", "--first"],
            ["replay", "roamcheck-traces/lock_service.unlocked.jsonl", "--model", str(model)],
        )
    ):
        environment = os.environ | {"PYTHONHASHSEED": str(seed)}
        done = subprocess.run(
            [*command, *arguments], cwd=tmp_path, env=environment, capture_output=True, text=True
        )
        assert "server = Server(bug='leak', lock=<Lock locked>)" in done.stdout
    assert re.search(r", \d+ steps?\b", " ".join(done.stdout.split()))
