"""A crash within a program's step, and the warning where none is tried."""

import asyncio
import itertools
import os
import re
import socket
import sqlite3
from contextlib import closing, suppress
from pathlib import Path

import pytest

from roamcheck import Crash, ModelError, Network, Program, check, replay
from support.sampling import search
from support.tables import sample

CUT = {"crashes": {"a": 1}, "atomic_handlers": False}
EVENTS = []


@pytest.fixture(autouse=True)
def empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def text_of(result):
    return " ".join(str(result).split())


def content():
    return Path("f").read_text() if Path("f").exists() else None


def rows():
    with closing(sqlite3.connect("db")) as db:
        return db.execute("select count(*) from sqlite_master").fetchone()[0]


def overwrite():
    Path("f").write_text("1")


def rename():
    Path("new").write_text("1")
    os.replace("new", "f")


def buffer():
    with open("f", "w") as file:
        file.write("1")
        Path("other").mkdir()
        file.write("2")


def clean_up():
    try:
        rename()
    finally:
        Path("f").unlink(missing_ok=True)


def append_many():
    with open("f", "ab", buffering=0) as file:
        for _ in range(10):
            file.write(b"x")


def commit(mode="delete"):
    with closing(sqlite3.connect("db")) as db:
        db.execute(f"pragma journal_mode = {mode}")
        db.executescript("begin; create table t(x); create table u(x); commit; create table v(x)")


def commit_to_log():
    commit("wal")


class Recovering(Program):
    durable = ("lives",)
    overlaps = 0
    found = "nothing"

    def __init__(self, write, read):
        self.write, self.read, self.lives = write, read, 0

    async def main(self):
        self.lives += 1
        if self.lives == 1:
            self.write()
        else:
            self.found = self.read()


def finds(value):
    def has_found(a):
        return a.found == value

    has_found.__name__ = f"finds_{value}"
    return has_found


def whole(a):
    return a.found != ""


@pytest.mark.parametrize(
    ("write", "read", "expected"),
    sample(
        [
            (overwrite, content, (None, "", "1")),
            (rename, content, (None, "1")),
            (buffer, content, (None, "", "12")),
            (clean_up, content, (None, "1")),
            (append_many, content, (None, *("x" * n for n in range(11)))),
            (commit, rows, (0, 2, 3)),
            (commit_to_log, rows, (0, 2, 3)),
        ],
        rows=3,
        seed=1,
    ),
)
def test_a_restart_finds_exactly_the_files_of_each_moment(write, read, expected):
    network = Network(
        {"a": Recovering(write, read)},
        always=[lambda a: a.found in ("nothing", *expected)],
        sometimes=[*map(finds, expected)],
        **CUT,
    )
    result = check(network)
    assert result.ok, str(result)


def test_a_trace_shows_a_crash_in_the_first_step():
    nodes = {"a": Recovering(overwrite, content)}
    result = check(Network(nodes, always=[whole], **CUT))
    assert "a: file f is empty a: crashes" in text_of(result["whole"].trace)


class Queried(Program):
    overlaps = 0
    is_saved = False

    async def main(self):
        self.db = sqlite3.connect("db")
        self.db.execute("pragma journal_mode = wal")
        Path("f").touch()
        self.is_saved = True
        self.db.execute("create table if not exists t(x)")


def test_a_property_finds_no_commit_from_after_the_cut():
    def in_order(a):
        if a.is_saved or not hasattr(a, "db"):
            return True
        return not a.db.execute("select * from sqlite_master").fetchall()

    assert check(Network({"a": Queried()}, always=[in_order], **CUT)).ok


class Voter(Program):
    durable = ("votes", "serials")
    overlaps = 0

    def __init__(self, *actions):
        self.actions, self.votes, self.serials = actions, {"cast": []}, itertools.count()

    async def main(self):
        await asyncio.sleep(1)
        if self.votes["cast"] or content():
            return
        for action in self.actions:
            if action == "send":
                with socket.socket(type=socket.SOCK_DGRAM) as sock:
                    sock.sendto(b"vote", ("b", 1))
            elif action == "keep":
                self.votes["cast"].append(1)
                EVENTS.append("kept")
            elif action == "copy":
                self.votes = {"cast": []}
            elif action == "commit" and not rows():
                commit_to_log()
            elif action == "query":
                rows()
            elif action == "count":
                next(self.serials)
            elif action == "write":
                rename()


class Teller(Program):
    overlaps = 0
    count = 0

    async def main(self):
        sock = socket.socket(type=socket.SOCK_DGRAM)
        sock.setblocking(False)
        sock.bind(("", 1))
        while await asyncio.get_running_loop().sock_recv(sock, 9):
            self.count += 1


def once(b):
    return b.count <= 1


def election(*actions, **options):
    return Network({"a": Voter(*actions), "b": Teller()}, **{"always": [once], **options})


@pytest.mark.parametrize(("save", "options"), [("keep", {}), ("write", {"transport": "tcp"})])
def test_only_a_send_before_the_save_can_be_repeated(save, options):
    result = check(election(save, "send", **CUT, **options))
    assert result.ok, str(result)
    trace = check(election("send", save, **CUT, **options), first=True)["once"].trace
    assert re.search(r"; a crashes \w+ its [\w ]+ at test_crashes.py:\d+", text_of(trace))


def test_a_crashed_program_has_the_globals_of_its_cut():
    def agree(a):
        return len(EVENTS) <= len(a.votes["cast"])

    assert check(election("send", "keep", always=[agree], **CUT)).ok


def test_a_durable_object_that_cannot_be_put_back_is_refused():
    with pytest.raises(ModelError, match=r"durable self\.serials holds an iterator"):
        check(election("send", "count", **CUT))


MOVE = {"may": [Crash("a")]}


@pytest.mark.parametrize(
    ("actions", "options", "expected"),
    sample(
        [
            (
                "send write",
                MOVE,
                r"its disk at test_crashes.py:\d+ .* atomic_handlers=False",
            ),
            ("send keep", MOVE, r"a sends at test_crashes.py:\d+ .* durable self.votes"),
            ("send count", MOVE, r"self.serials .* crashes=\{'a': 1\} with"),
            ("write keep send", MOVE, None),
            ("send commit", MOVE, "writes to its disk"),
            ("commit send query", MOVE, None),
            ("send copy", MOVE, None),
            ("send write", {"crashes": {"b": 1}}, None),
            ("send write", {"crashes": 1}, None),  # a second search tries that crash
            ("send write", CUT, None),
        ],
        rows=3,
    ),
)
def test_a_warning_names_a_late_save_that_no_crash_precedes(actions, options, expected):
    result = check(election(*actions.split(), always=[lambda b: b.count <= 2], **options))
    assert result.ok == (expected is None), str(result)
    late = [each for each in result.warnings if "save first" in each]
    assert len(late) == (expected is not None)
    assert all(re.search(expected, each) for each in late)


class Dispenser(Program):
    overlaps = 0

    async def main(self):
        self.server = await asyncio.start_server(self.serve, port=1)

    async def serve(self, reader, writer):
        writer.write(b"2" if content() else b"1")
        await writer.drain()
        rename()
        writer.close()


class Customer(Program):
    overlaps = 0
    tickets = b""

    async def main(self):
        for _ in range(2):
            with suppress(OSError):
                reader, writer = await asyncio.open_connection("a", 1)
                self.tickets += await reader.read(1)
                writer.close()


def distinct(b):
    return b.tickets != b"11"


@pytest.mark.parametrize(
    ("run", "options"),
    [pytest.param(check, {"first": True}, marks=pytest.mark.slow), (search, {"seed": 1})],
)
def test_a_reply_before_the_save_is_found_and_replays(run, options, tmp_path):
    nodes = {"a": Dispenser(), "b": Customer()}
    network = Network(nodes, transport="tcp", always=[distinct], **CUT)
    trace = run(network, **options)["distinct"].trace
    assert "; a crashes" in text_of(trace)
    trace.save(tmp_path / "trace.jsonl")
    assert str(replay(tmp_path / "trace.jsonl", network)) == str(trace)
