"""A run on live objects is as isolated as a step of `check`, although most are not watched."""

import gc
import os
import sys
import textwrap

import pytest

from roamcheck import ModelError, check
from roamcheck.programs.globals import live_watch
from roamcheck.programs.globals.live_watch import LiveWatch
from roamcheck.programs.globals.variables import Container
from roamcheck.programs.runtime.discarded import COPIES
from support.sampling import search

pytestmark = pytest.mark.usefixtures("only_random_runs")

# The guarded model takes the first steps of some runs, so the body begins after those.
TEMPLATE = """\
import asyncio, os, socket, threading, time, weakref
import shelf
from roamcheck import Network, Program
{module}
class Worker(Program):
    overlaps = 0
    result = None

    async def main(self):
        for _ in range(22):
            await asyncio.sleep(1)
{body}

def prop(node: Worker): return node.result in (None, True)
def network(): return Network({{"a": Worker(), "b": Worker()}}, always=[prop])
"""


@pytest.fixture
def shelf(tmp_path, monkeypatch):
    (tmp_path / "shelf.py").write_text("ITEMS = []\ncount = 0")
    (tmp_path / "late_item.py").write_text("import shelf\nshelf.ITEMS.append('late')")
    os.utime(tmp_path / "shelf.py", (0, 0))  # a new file would be imported anew
    monkeypatch.syspath_prepend(tmp_path)
    yield __import__("shelf")
    for name in ("shelf", "late_item"):
        sys.modules.pop(name, None)


@pytest.fixture
def model(shelf, tmp_path):
    def write(body, module=""):
        body = textwrap.indent(textwrap.dedent(body), 8 * " ")
        (path := tmp_path / "workers.py").write_text(TEMPLATE.format(body=body, module=module))
        return path

    return write


@pytest.fixture
def unwatched(monkeypatch):
    """Watch a run only if there is a reason to, as late in a search."""
    run = LiveWatch.run

    def late_run(watch, execute):
        watch.has_news, watch.watched_steps = False, 10**9
        return run(watch, execute)

    monkeypatch.setattr(LiveWatch, "run", late_run)


def sample(path, examples=3):
    return search(path, strategy="swarm", examples=examples, steps=60, compare=0)


@pytest.mark.usefixtures("unwatched")
@pytest.mark.parametrize(
    "body",
    [
        "shelf.count += 1\nself.result = shelf.count == 1",
        pytest.param(
            "shelf.ITEMS.append(1)\nawait asyncio.sleep(1)\n"
            "self.result = shelf.ITEMS == [1]\nshelf.ITEMS.pop()",
            id="undone before the end",
        ),
        pytest.param(
            "__import__('_'.join(['late', 'item']))\nself.result = shelf.ITEMS == ['late']",
            id="import",
        ),
    ],
)
def test_a_late_change_leaks_to_no_other_program_or_run(body, model, shelf):
    result = sample(model(body))
    assert (result.stats.live_examples, result.traces, result.disagreements) == (3, {}, ())
    assert (shelf.count, shelf.ITEMS) == (0, ["late"] if "late" in body else [])


@pytest.mark.usefixtures("unwatched")
@pytest.mark.parametrize(
    ("module", "call", "text"),
    [
        ("", "time.process_time()", "process_time"),
        ("from os import times as now", "now()", "os.times"),
        ("", "threading.Thread().start()", "threads are not"),
        ("from socket import socket as real", "real()", "real socket"),
        ("IDS = (n for n in range(999))", "next(IDS)", "workers.IDS"),
    ],
)
def test_what_check_refuses_is_refused_late_in_a_run(module, call, text, model):
    with pytest.raises(ModelError, match=text):
        sample(model(f"try: {call}\nexcept BaseException: pass", module))


def test_a_long_first_run_is_watched_only_at_first(model, monkeypatch):
    monkeypatch.setattr(live_watch, "MIN_WATCHED_STEPS", 5)
    watched = []
    inspect = LiveWatch.inspect
    monkeypatch.setattr(LiveWatch, "inspect", lambda *given: watched.append(inspect(*given)))
    assert sample(model("pass"), examples=1).stats.transitions == 44
    assert 5 <= len(watched) < 25


def test_the_unwatched_end_of_a_first_run_is_isolated(model, shelf, monkeypatch):
    monkeypatch.setattr(live_watch, "MIN_WATCHED_STEPS", 5)
    result = sample(
        model("__import__('late' + '_item')\nshelf.count += 1\nassert shelf.count == 1")
    )
    assert (result.traces, result.disagreements, shelf.count) == ({}, (), 0)
    with pytest.raises(ModelError, match="process_time"):
        sample(model("time.process_time()"), examples=1)


def test_a_search_states_the_assumptions_of_a_check(model):
    body = """
        async def orphan(): await asyncio.Event().wait()
        asyncio.create_task(orphan())
        self.peers = {Peer(), Peer()}
        self.key = os.urandom(4)
    """
    path = model(body, "class Peer: pass")
    checked, sampled = (str(each).split("property ")[0] for each in (check(path), sample(path)))
    assert "unreferenced task orphan" in sampled
    assert sampled.partition("assumes:")[2] == checked.partition("assumes:")[2]


def test_an_interrupted_swap_leaves_the_modules_as_they_were(model, shelf, monkeypatch):
    swap_out = Container.swap_out

    def interrupt(container, changed, kept):
        if len(container.target) == 2:
            raise KeyboardInterrupt
        swap_out(container, changed, kept)

    monkeypatch.setattr(Container, "swap_out", interrupt)
    body = "for _ in 'ab':\n shelf.ITEMS.append(1); shelf.count += 1; await asyncio.sleep(1)"
    assert sample(model(body)).stats.interrupted
    assert (shelf.count, shelf.ITEMS) == (0, [])


def test_finished_runs_are_freed_unnoticed(model, shelf, tmp_path, capsys):
    body = f"""
        try:
            await asyncio.Event().wait()
        finally:
            shelf.ITEMS.append(1)
            print("goodbye")
            open({str(tmp_path / "left")!r}, "w")
    """
    earlier = {*COPIES.held}  # other tests may still refer to theirs
    sample(model(body), examples=20)
    COPIES.collect()
    gc.collect()
    assert len(COPIES.held.keys() - earlier) < 20
    assert (shelf.ITEMS, (tmp_path / "left").exists()) == ([], False)
    assert "goodbye" not in capsys.readouterr().out
