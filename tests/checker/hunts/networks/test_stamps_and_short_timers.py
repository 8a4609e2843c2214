"""Stamps from the machine's clock, and timers of less than a microsecond."""

import re
import sys
import time
from importlib import import_module

import pytest

import roamcheck
from roamcheck import Inject, Network, Node
from roamcheck.model.compiler.durations import timer_duration, timer_range
from roamcheck.nodes.errors import ModelError
from support.commands import roamcheck as command

pytestmark = pytest.mark.usefixtures("few_real_runs")

PAIR = {"a": ["b"], "b": ["a"]}
MODEL = """\
import json, time, stamp_helper
from dataclasses import dataclass, field
from datetime import datetime
from roamcheck import Inject, Network, Node
@dataclass(frozen=True, slots=True)
class Bundle:
    created: float = field(default_factory=time.monotonic)
{top}
def model(graph=dict(a=["b"], b=["a"]), early=True, harmless=(), extra={default}):
    {body}
    class Relay(Node):
        born = {attribute}
        def __init__(self, given):
            self.given, self.seen = given, {init}
        def receive(self, sender, message):
            self.seen = {use}
            {read}
    def is_fine(relay: Relay):
        return relay.seen != {bad}
    nodes = dict((name, Relay({argument})) for name in graph)
    moves = [Inject(min(graph), {message})]
    return Network(
        nodes, graph, moves, latency=20, always=[is_fine], harmless=harmless
    )
"""
PLAIN = dict.fromkeys(["top", "default", "body", "attribute", "init", "use", "message"], "0")
PLAIN |= {"read": "if time.time(): self.now = 0", "bad": "-1", "argument": "10**9"}
STAMPS = [
    (21, {"message": "time.time() + 20"}),
    (21, {"message": "json.dumps({'at': int(time.time())})"}),
    (21, {"message": "datetime.now()"}),
    (7, {"message": "Bundle()"}),
    (7, {"top": "FIRST = Bundle()", "message": "FIRST"}),
    (20, {"argument": "{'until': [time.monotonic_ns() + 5]}"}),
    (9, {"default": "time.monotonic()", "argument": "extra"}),
    (10, {"body": "began = time.monotonic()", "use": "began"}),
    (12, {"attribute": "time.time()", "use": "self.born"}),
    (8, {"top": "BEGAN = time.time()", "use": "BEGAN"}),
    (8, {"top": "BEGAN = time.time()", "bad": "BEGAN"}),
    (2, {"argument": "stamp_helper.now()"}),
]
INNOCENT = [
    {"top": "import logging", "message": "Bundle()", "read": "logging.info(time.time())"},
    {
        "top": "    until: float = field(default_factory=lambda: time.time() + 5)",
        "message": "Bundle()",
        "read": "pass",
    },
    {"message": "Bundle()", "read": "pass"},
    {"message": "Bundle()", "read": "print(time.time())"},
    {"body": "began = time.time(); print(time.time() - began)"},
    {"body": "began = time.time()", "use": "0; print(began)"},
    {"top": "UNUSED = Bundle()", "attribute": "time.time()"},
    {"init": "(time.time(), Bundle())"},
    {"message": "Bundle(0.0)", "use": "message.created"},
    {"message": "0 if early else Bundle()"},
    {"body": "harmless = ['time.monotonic']", "message": "Bundle()"},
]


@pytest.fixture
def imported(tmp_path, monkeypatch):
    def load(parts):
        (tmp_path / "stamp_helper.py").write_text(
            "from time import monotonic\nnow = lambda: monotonic()"
        )
        (tmp_path / "stamped.py").write_text(MODEL.format_map(PLAIN | parts))
        monkeypatch.syspath_prepend(tmp_path)
        return import_module("stamped")

    yield load
    for name in "stamped", "stamp_helper":
        sys.modules.pop(name, None)


def checked(model, **params):
    return roamcheck.check(model(**params))


def hunted(model, **params):
    return roamcheck.hunt(model, nodes=2, params=params, examples=1, strategy="swarm")


def stamps(result):
    return [text for text in result.warnings if "machine's time" in text]


@pytest.mark.parametrize("search", [checked, hunted])
@pytest.mark.parametrize(("line", "parts"), STAMPS)
def test_a_stamp_is_named_with_its_line_until_it_is_declared(imported, search, line, parts):
    model = imported(parts).model
    (warning,) = stamps(search(model))
    assert re.search(rf"\.py:{line}\b", warning)
    assert not stamps(search(model, harmless=re.findall(r"harmless=\['(.*)'\]", warning)))


@pytest.mark.parametrize("search", [checked, hunted])
@pytest.mark.parametrize("parts", INNOCENT)
def test_a_reading_that_meets_no_clock_of_the_model_gives_no_warning(imported, search, parts):
    assert not stamps(search(imported(parts).model))


def test_a_stamp_fails_a_hunt_even_if_the_clock_is_rarely_read(imported):
    file = imported(
        {"message": "Bundle()", "read": "if self.seen: self.now = time.time()"}
    ).__file__
    hunt = "hunt", file, "--nodes=2", "--seeds=5", "--strict"
    assert command(*hunt).returncode == 3
    assert command(*hunt, "--set", "harmless=['Bundle.created']").returncode == 0


class Sleeper(Node):
    def __init__(self, seconds):
        self.seconds, self.is_awake = seconds, False

    def receive(self, sender, message):
        self.since = time.monotonic()
        self.timeout("nap")

    def timeout(self, name):
        self.is_awake = time.monotonic() > self.since
        if not self.is_awake:
            self.set_timer("nap", self.seconds)


def sleeps(sleeper: Sleeper):
    return not sleeper.is_awake


def sleepers(graph=PAIR, seconds=None, message=0):
    nodes = {name: Sleeper(seconds) for name in graph}
    return Network(nodes, graph, [Inject(min(graph), message)], latency=1, always=[sleeps])


@pytest.fixture
def now():
    return time.time()


def test_a_wall_stamp_from_a_fixture_is_known_by_its_value(now):
    assert stamps(roamcheck.check(sleepers(seconds=1, message=now)))


@pytest.mark.parametrize("seconds", [2e-7, (1e-9, 2e-7), (-1e-17, 2e-7), -2e-7])
def test_time_passes_in_a_chain_of_tiny_timers(seconds):
    result = checked(sleepers, seconds=seconds)
    assert result[sleeps].trace
    assert result.system.scale.tick == 1_000_000
    assert roamcheck.hunt(sleepers, nodes=2, params={"seconds": seconds}, first=True)[sleeps].trace
    assert min(timer_range("nap", seconds)) >= 0


@pytest.mark.parametrize(
    ("seconds", "expected"),
    [
        (2e-7, (1, 1)),
        (5e-7, (1, 1)),
        ((0, 2e-7), (0, 1)),
        (-2e-7, (0, 0)),
        ((-1e-9, 1e-3), (0, 1000)),
        # Stored traces depend on these.
        (0, (0, 0)),
        (1.4e-6, (1, 1)),
        ((2e-7, 1e-3), (0, 1000)),
    ],
)
def test_only_a_timer_that_would_vanish_is_rounded_up(seconds, expected):
    assert timer_duration(seconds, "nap", least=1) == expected


@pytest.mark.parametrize("seconds", [-1e-3, (0, -1), (1, 2e-7), False, "0", float("nan"), (0,)])
def test_a_wrong_duration_is_refused(seconds):
    with pytest.raises(ModelError, match="must be seconds"):
        timer_duration(seconds, "nap")
