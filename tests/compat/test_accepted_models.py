"""What release 0.2.0 rightly passed still passes, or has a doubt that the user can accept."""

import os
import random
import re
import time
from collections import UserDict
from contextvars import ContextVar
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path

import pytest

from roamcheck import Change, Inject, ModelError, Network, Node, check, load, replay

SAMPLES = Path(__file__).parent / "samples"
ACCEPTED = SAMPLES / "0.2.0" / "accepted.py"
MODELS = re.findall(r"^def (\w+)\(\):\n(?!    return \{\})", ACCEPTED.read_text(), re.MULTILINE)


@pytest.fixture(autouse=True)
def own_environment(monkeypatch):
    monkeypatch.setitem(os.environ, "LAST_AMOUNT", "")


HARMLESS = [
    *("assert_in_helper", "another_helps", "pid_in_logger"),
    *("timed_handler", "timed_property", "timed_move"),
]


@pytest.mark.parametrize("name", HARMLESS)
def test_model_that_is_seen_to_be_harmless_needs_no_warning(name):
    result = check(f"{ACCEPTED}:{name}")
    assert (result.ok, result.warnings) == (True, ())


@pytest.mark.parametrize("name", [name for name in MODELS if name not in HARMLESS])
def test_model_passes_once_its_doubt_is_accepted(name):
    result = check(f"{ACCEPTED}:{name}", strict=False)
    assert result.ok
    assert not result.passes_strict
    if harmless := re.findall(r"add harmless=\['(.+?)'\]", str(result.warnings[0])):
        assert len(result.warnings) == 1
        network = load(f"{ACCEPTED}:{name}").network
        assert check(replace(network, harmless=harmless)).ok


@pytest.mark.parametrize("release", ["0.2.0", "0.3.0"])
def test_trace_with_read_only_arrays_replays(release):
    trace = replay(SAMPLES / release / "scales.light.jsonl", str(SAMPLES / "0.2.0" / "arrays.py"))
    assert trace.property == "light"
    (warning,) = trace.warnings  # the model has had the changelog's renaming
    assert warning.endswith("it still replays")


def test_trace_in_which_two_names_are_one_node_replays():
    path = SAMPLES / "0.3.0" / "another_helps.asks-leads-to-helps.jsonl"
    assert replay(path, f"{ACCEPTED}:another_helps").length == 1


# ---- code that does depend on what it reads ------------------------------------------------------


def frozen(compute):
    @dataclass(frozen=True)
    class Frozen:
        value: object = None

        def receive(self, sender, command):
            return Frozen(compute(command))

    return Frozen()


def mutable(compute):
    class Mutable(Node):
        def receive(self, sender, command):
            self.value = compute(command)

    return Mutable()


def reader_and_writer(make_node, read, write):
    nodes = {"a": make_node(lambda _: read()), "b": make_node(lambda _: write())}
    return Network(
        nodes, moves=[[Inject("a", "read"), Inject("b", "write")]], always=[lambda a: bool(a)]
    )


@pytest.mark.parametrize("make_node", [frozen, mutable])
def test_nodes_that_share_a_cached_result_are_refused_and_never_pass_later(make_node):
    table = cache(lambda: {})
    network = reader_and_writer(make_node, lambda: len(table()), lambda: table().update(key=1))
    with pytest.raises(ModelError, match="depends on earlier calls"):
        check(network)
    assert not check(network).ok  # although the table no longer changes


def test_property_that_reads_a_cached_result_of_a_handler_is_refused():
    table = cache(lambda: {})
    node = mutable(lambda command: table().update(key=1))
    with pytest.raises(ModelError, match="depends on earlier calls"):
        check(Network({"a": node}, moves=[Inject("a", 1)], always=[lambda a: not table()]))


@pytest.mark.parametrize("kind", ["UserDict", "ContextVar"])
def test_frozen_nodes_that_share_an_object_are_refused_and_never_pass_later(kind):
    table, variable = UserDict(), ContextVar("variable", default=0)
    read, write = {
        "UserDict": (lambda: len(table), lambda: table.update(key=1)),
        "ContextVar": (lambda: variable.get(), lambda: variable.set(1) and None),
    }[kind]
    network = reader_and_writer(frozen, read, write)
    with pytest.raises(ModelError, match="depends on earlier calls"):
        check(network)
    assert not check(network).ok


def test_move_that_stores_the_time_is_refused_before_the_search_grows():
    def stamp(environment):
        return Change(environment=time.perf_counter_ns())

    with pytest.raises(ModelError, match=r"stamp gives different results \(time.perf_counter_ns"):
        check(Network({"a": frozen(str)}, may=[stamp], environment=0))


def test_property_that_tosses_a_coin_is_refused():
    with pytest.raises(ModelError, match="gives different results"):
        check(Network({"a": frozen(str)}, always=[lambda a: random.random() < 0.5]))


def test_deadline_that_has_not_come_is_a_doubt():
    node = frozen(lambda _: time.time() < 1e12)
    network = Network({"a": node}, moves=[Inject("a", 1)], always=[lambda a: a.value is not False])
    assert check(network).is_refused


def test_goal_that_may_lack_a_return_is_a_doubt():
    def done(a):
        assert a.value != "broken"
        if a.value == "done":
            return True

    network = Network({"a": frozen(str)}, sometimes=[done])
    assert check(network).is_refused
