"""The order of a set that a handler builds is a choice, and never a reason to refuse a model."""

import itertools
import json
import os
import subprocess
import sys
from textwrap import indent

import pytest

from roamcheck import check, replay
from roamcheck.nodes.guards.purity import Guards
from roamcheck.nodes.values import set_slots
from support.sampling import search
from support.tables import sample

PRELUDE = """
import ast, functools, statistics
from dataclasses import dataclass, replace
from roamcheck import LATER, Inject, Network, Node
NAMES = ["a", "bb", "ccc"]
GLOBAL = set(NAMES)
BLOB = "{{'a', 'b', 'c'}}"
def compute(stored):
{body}
def ok(n): return {claim}
def network(): return Network({{"n": N()}}, moves=[Inject("n", "go")], always=[ok])
"""
KINDS = {
    "class": """
class N(Node):
    def __init__(self): self.out, self.stored = None, {"x", "y"}
    def receive(self, sender, message):
        if (out := compute(self.stored)) is LATER: return LATER
        self.out = out
""",
    "frozen": """
@dataclass(frozen=True)
class N:
    out: object = None
    def receive(self, sender, message):
        return LATER if (out := compute(())) is LATER else replace(self, out=out)
""",
    "frozen with a set": """
@dataclass(frozen=True)
class N:
    out: object = None
    stored: frozenset = frozenset("xy")
    def receive(self, sender, message):
        return LATER if (out := compute(self.stored)) is LATER else replace(self, out=out)
""",
}
ORDER = "return tuple(p for p in {})"
every_kind = pytest.mark.parametrize("kind", KINDS)
serials = itertools.count()


@pytest.fixture
def write(tmp_path):
    def write_model(kind, body, claim="n.out != 'never'"):
        path = tmp_path / f"built{next(serials)}.py"
        path.write_text(PRELUDE.format(body=indent(body, "    "), claim=claim) + KINDS[kind])
        return path

    return write_model


@every_kind
@pytest.mark.parametrize(
    ("body", "results"),
    [
        (ORDER.format("set(NAMES)"), 6),
        (ORDER.format("GLOBAL"), 6),
        (ORDER.format("ast.literal_eval(BLOB)"), 6),
        (ORDER.format("set('abcd')"), 24),
        ("return next(iter(functools.reduce(set.intersection, [GLOBAL, set(NAMES[:2])])))", 2),
        ("return next(iter(set(NAMES))), next(iter(set('pq')))", 6),
        ("return max(set(NAMES), key=lambda p: len(p) > 1)", 2),
        ("return max(set(NAMES), key=len)", 1),
        ("return statistics.median_low([len(p) for p in set(NAMES)])", 1),
        ("return max(set('abcdef'), key=ord)", 1),
        ("return max({1, 2, 3}, key=abs)", 1),
        (ORDER.format("{1, 2, 3}"), 1),
        (ORDER.format("set('abcde')"), 120),
        ("return [p for p in set('abcde')] == [*'bdeca']", 2),
        ("return functools.reduce(set.union, [GLOBAL, GLOBAL]).pop()", 3),
        ("return set('abcdefghij').pop()", 10),
        ("s = set(NAMES)\nreturn [p for p in s] == [p for p in s]", 1),
    ],
)
def test_each_result_is_explored_once_without_a_warning(kind, body, results, write):
    result = check(write(kind, body))
    assert (result.stats.states, [*result.warnings]) == (1 + results, [])


@pytest.mark.parametrize("kind", ["class", "frozen with a set"])
def test_orders_of_built_and_stored_sets_combine(kind, write):
    assert check(write(kind, "return next(iter(stored)), next(iter(GLOBAL))")).stats.states == 1 + 6


@every_kind
@pytest.mark.parametrize("name", ["a", "bb"])
def test_an_exception_in_one_order_is_found(kind, name, write):
    result = check(write(kind, f"assert next(iter(set(NAMES))) != {name!r}"))
    assert isinstance(result.failure.error, AssertionError)


@every_kind
def test_a_set_that_changes_in_its_loop_still_raises(kind, write):
    result = check(write(kind, "s = set(NAMES)\nfor p in s: s.discard(p)"))
    assert isinstance(result.failure.error, RuntimeError)


@every_kind
@pytest.mark.parametrize(
    "body",
    sample(
        [
            ORDER.format("{1, 9, 17}"),
            ORDER.format("set('abcdef')"),
            "return [p for p in set(NAMES)] == [p for p in set(NAMES[::-1])]",
            "return LATER if next(iter(set(NAMES))) == 'a' else 1",
            "return [p for p in set('abcdefg')] == [*'bdfgeca']",
            "return tuple(next(iter(set(s))) for s in ('abcd', 'efgh', 'ijkl'))",
        ],
        rows=15,
    ),
)
def test_orders_that_are_left_out_get_a_warning(kind, body, write):
    path = write(kind, body)
    result = check(path)
    assert not result.failure
    assert any(f"{path.name}:9" in text and "its orders" in text for text in result.warnings)


@every_kind
def test_a_set_of_numbers_keeps_the_order_that_a_model_relies_on(kind, write):
    model = write(kind, ORDER.format("set([8, 0])"), "n.out in (None, (8, 0))")
    assert check(model, accept="set-order").ok


@pytest.mark.parametrize("jobs", ["'hl'", "'lh'"])
@pytest.mark.parametrize(
    ("take", "run"), [("jobs.get()", check), ("jobs.get()", search), ("jobs._get()", check)]
)
def test_a_loop_that_sends_may_consume_something(jobs, take, run, tmp_path):
    path = tmp_path / "boss.py"
    path.write_text(f"""
from queue import Queue
from roamcheck import Inject, Network, Node
class Boss(Node):
    def receive(self, sender, message):
        jobs = Queue()
        for job in {jobs}: jobs.put(job)
        for worker in {{"big", "small"}}: self.send(worker, {take})
class Worker(Node):
    job = None
    def receive(self, sender, job): self.job = job
def fits(small): return small.job != "h"
def network():
    nodes = dict(boss=Boss(), big=Worker(), small=Worker())
    return Network(nodes, moves=[Inject("boss", "go")], always=[fits])
""")
    assert run(path)["fits"].failed


@every_kind
def test_sets_are_ordinary_after_a_check(kind, write):
    check(write(kind, "assert next(iter(GLOBAL)) == 'a'"))
    assert set_slots.listener() is None
    assert type(iter({1, 2})).__name__ == "set_iterator"


def command(*arguments, seed, folder):
    program = "import sys, roamcheck.app.cli.launcher as m; sys.exit(m.main())"
    environment = {**os.environ, "PYTHONHASHSEED": str(seed)}
    line = [sys.executable, "-c", program, *map(str, arguments)]
    return subprocess.run(line, cwd=folder, env=environment, capture_output=True, text=True)


@pytest.mark.parametrize("kind", ["class", "frozen"])
def test_a_trace_replays_under_any_hash_seed(kind, write, tmp_path):
    path = write(kind, ORDER.format("set('abcdef')"), "n.out != tuple('cdefab')")
    assert command("check", path, seed=1, folder=tmp_path).returncode == 1
    (trace,) = tmp_path.glob("roamcheck-traces/*.jsonl")
    header, *steps = trace.read_text().splitlines()
    trace.write_text("\n".join([json.dumps(json.loads(header) | {"hash_seed": "2"}), *steps]))
    replayed = command("replay", trace, "--model", path, seed=2, folder=tmp_path)
    assert "ok is violated" in replayed.stdout, replayed.stderr


@pytest.mark.parametrize("kind", ["class", "frozen"])
def test_a_trace_of_a_release_has_the_interpreters_order(kind, write, tmp_path, monkeypatch):
    path = write(kind, ORDER.format("set('abcdefgh')"), "n.out is None")
    with monkeypatch.context() as patch:
        patch.setattr(Guards, "explores_built_sets", False)  # as up to 0.5
        text = check(path)["ok"].trace.dumps()
    (tmp_path / "old.jsonl").write_text(text.replace('"built_sets": "explored", ', ""))
    assert "built_sets" not in (tmp_path / "old.jsonl").read_text()
    assert replay(tmp_path / "old.jsonl", path).length == 1
