"""A trace names the user's lines: of changes, sends and writes, of an exit, and of a hang."""

import asyncio
import itertools
import json
import re
import sys
from pathlib import Path

import pytest

from roamcheck import Network, Node, Program, check
from roamcheck.checker.core.audit.rerun import output_of
from roamcheck.checker.counterexamples.traces.conclusion import violation_line
from roamcheck.checker.counterexamples.wording import line_watch
from roamcheck.programs.live.ending import EXECUTION, SETTLING
from support.commands import roamcheck

SEEN = []


def place(remark):
    """Return the line of this file that ends in a comment."""
    lines = Path(__file__).read_text().splitlines()
    (number,) = (n for n, line in enumerate(lines, 1) if line.endswith(f"# {remark}"))
    return f"test_source_lines.py:{number}"


def lines_of(trace, text):
    changes = (change for step in trace.steps for change in step.displayed_changes)
    (change,) = (change for change in changes if text in str(change))
    return [*map(str, change.lines)]


def forget(table, key):
    del table[key]  # through an alias </script><b>


class Store(Program):
    overlaps = 0
    is_done = False

    def __init__(self):
        self.table = {"old": 1}
        self.log = []
        self.count = 0

    async def main(self):
        await asyncio.start_server(self.serve, port=80)

    async def serve(self, reader, writer):
        await reader.readexactly(6)
        forget(self.table, "old")
        self.count = 5
        self.count = 1  # the last assignment
        self.log.append(1)  # one item
        self.log.append(2)  # another item
        SEEN.append(1)  # a global
        Path("one.txt").write_text("1")  # one file
        Path("two.txt").write_text("2")  # another file
        await asyncio.to_thread(Path("job.txt").write_text, "3")  # a job
        self.is_done = True


class Sender(Program):
    overlaps = 0

    async def main(self):
        _, self.writer = await asyncio.open_connection("store", 80)
        self.writer.write(b"now")  # directly
        await asyncio.sleep(1)
        asyncio.get_running_loop().call_soon(self.writer.write, b"cbk")  # by a callback


def unfinished(store):
    return not store.is_done


def storing():
    return Network({"store": Store(), "sender": Sender()}, transport="tcp", always=[unfinished])


@pytest.fixture(scope="module")
def stored():
    return check(storing(), deviations=0)["unfinished"].trace


@pytest.mark.parametrize(
    ("text", "remarks"),
    [
        ("− table['old']", ["through an alias </script><b>"]),
        ("count: 0 → 1", ["the last assignment"]),
        ("log: ", ["one item", "another item"]),
        ("global SEEN", ["a global"]),
        ("one.txt now", ["one file"]),
        ("two.txt now", ["another file"]),
        ("job.txt now", ["a job"]),
        ("sends b'now'", ["directly"]),
        ("sends b'cbk'", ["by a callback"]),
    ],
)
def test_an_effect_of_a_program_names_its_lines(stored, text, remarks):
    assert lines_of(stored, text) == [*map(place, remarks)]


def test_lines_are_shown_but_not_stored(stored):
    assert f"(at {place('a global')})" in str(stored)
    assert not any(change.lines for step in stored.steps for change in step.changes if change.path)
    assert "test_source_lines.py:" not in stored.dumps().split("\n", 1)[1]


def test_the_page_has_the_source_as_text(tmp_path, monkeypatch):
    monkeypatch.setattr("roamcheck.Trace.critical_step", lambda *_: None)  # a long search
    model = f"{__file__}:storing"
    done = roamcheck("check", model, "--deviations=0", "--traces", tmp_path, "--json=-")
    trace = json.loads(done.stdout)["properties"]["unfinished"]["trace"]
    page = roamcheck("replay", trace, "--model", model, "--to", "html").stdout
    data = json.loads(re.search(r'id="data">(.*?)</script>', page, re.DOTALL)[1])
    sources = {source[0]: source for step in data["steps"] for source in step["sources"]}
    _, effects, number, first, lines = sources[place("through an alias </script><b>")]
    assert effects == ["store: − table['old'] = 1"]
    assert lines[number - first].strip().startswith("del table[key]")


class Tally(Node):
    def __init__(self):
        self.votes = {}

    def start(self):
        self.set_timer("vote")

    def timeout(self, name):
        if self.choose([False, True]):
            self.votes["a"] = 2  # the chosen branch
        else:
            self.votes["a"] = 1


def below_two(tally):
    return tally.votes.get("a") != 2


def tally_trace():
    return check(Network({"tally": Tally()}, always=[below_two]))["below_two"].trace


def test_a_change_of_a_class_node_names_its_line():
    assert lines_of(tally_trace(), "votes['a']") == [place("the chosen branch")]


def test_a_call_that_is_too_costly_to_watch_names_no_line(monkeypatch):
    monkeypatch.setattr(line_watch, "MAX_PARTS", 5)
    assert lines_of(tally_trace(), "votes['a']") == []


class Quitter(Program):
    def __init__(self, exits_in_handler):
        self.exits_in_handler = exits_in_handler

    async def main(self):
        try:
            await asyncio.open_connection("db", 5432)  # the cause
        except OSError:
            print("cannot start", file=sys.stderr)
            if self.exits_in_handler:
                sys.exit(3)
        sys.exit(3)


@pytest.mark.parametrize("exits_in_handler", [False, True])
def test_an_exit_at_the_start_shows_its_cause_and_the_log(exits_in_handler):
    network = Network({"api": Quitter(exits_in_handler)}, transport="tcp")
    trace = check(network, deviations=0)["no_exception"].trace
    assert violation_line(trace).startswith("SystemExit: 3, after gaierror: ")
    assert f"{place('the cause')} in main" in str(trace)
    assert output_of(trace).splitlines()[1:] == ["   1  cannot start"]


class Feed(Program):
    overlaps = 0

    async def main(self):
        await asyncio.start_server(self.serve, port=80)

    async def serve(self, reader, writer):
        for number in itertools.count():
            writer.write(b"%d\n" % number)
            await asyncio.sleep(1)


class Subscriber(Program):
    overlaps = 0
    is_done = False

    async def pump(self, reader, inbox):
        for number in itertools.count():
            if await reader.readline() and number < 12:
                inbox.put_nowait(number)

    async def main(self):
        reader, self.writer = await asyncio.open_connection("feed", 80)
        inbox = asyncio.Queue()
        self.task = asyncio.create_task(self.pump(reader, inbox))
        for _ in range(13):
            self.last = await inbox.get()  # for good
        self.is_done = True


def finishes(subscriber):
    return subscriber.is_done


@pytest.mark.slow
def test_a_suspicion_reaches_the_hang_and_ends_a_search_for_the_first(monkeypatch):
    monkeypatch.setattr(SETTLING, "steps", 200)
    monkeypatch.setattr(SETTLING, "least_steps", 150)
    monkeypatch.setattr(SETTLING, "last_step", 200)
    monkeypatch.setattr(EXECUTION, "seconds", 30)
    nodes = {"subscriber": Subscriber(), "feed": Feed()}
    network = Network(nodes, transport="tcp", eventually_always=[finishes])
    result = check(network, deviations=1, first=True)
    assert result["finishes"].suspected
    assert result.stats.levels.executions == (1,)
    trace = result["finishes"].trace
    assert "last: 10 → 11" in str(trace.steps[-1].displayed_changes[0])
    assert f"inbox at {place('for good')}" in str(trace).partition("waiting at the end:")[2]
