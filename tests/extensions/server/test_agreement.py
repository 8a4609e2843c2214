"""`run` executes what `check` explores, and `validate` accepts and judges its logs."""

import json
import re
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from enum import Flag, IntEnum
from fractions import Fraction
from ipaddress import ip_address
from math import inf, nan
from pathlib import PurePosixPath
from typing import NamedTuple
from uuid import UUID

import pytest

from roamcheck import ALL, Crash, Inject, LinkUp, Network, Restart, check, load, validate
from roamcheck.app.cli.commands.run import execute_runs
from roamcheck.checker.logs import validation
from roamcheck.checker.logs.validation import Conformance
from roamcheck.nodes.values.identity import is_same
from roamcheck.server.driver import RunTiming
from support.commands import roamcheck
from support.networks import Reader, Sender
from support.random_networks import random_network
from support.tables import sample


def run(network, folder, times=1, **pace):
    system = load(network).on_sockets()
    return [
        *execute_runs(
            system, system.deployment.node_configs(), {}, RunTiming(**pace), times, 0, folder
        )
    ]


def write_logs(folder, **logs):
    for node, lines in logs.items():
        text = "".join(json.dumps(line) + "\n" for line in [*lines, {"do": "end"}])
        (folder / f"{node}.ndjson").write_text(text)


def take(sender, message):
    return {"do": "take", "from": sender, "message": message}


@dataclass(frozen=True)
class Host:
    guests: int = 0

    def link_up(self, guest):
        return Host(self.guests + 1)

    def receive(self, sender, message):
        return None


@dataclass(frozen=True)
class Countdown:
    last: int = -1

    def receive(self, sender, left):
        return Countdown(left), [("a", left - 1)] if left else []


@dataclass(frozen=True)
class Coin:
    side: int = 0

    def receive(self, sender, message):
        yield Coin(1), [("reader", "heads")]
        yield Coin(2), [("reader", "tails")]


PAIR = {"a": Sender(("x", "y")), "reader": Reader()}
NETWORKS = {
    "link_up once": Network(
        {"h": Host(), "g": Host()},
        [],
        [LinkUp("g", "h"), Inject("h", "x")],
        always=[lambda h: h.guests <= 1],
    ),
    "unordered self-send": Network({"a": Countdown()}, moves=[Inject("a", 2)], order="any"),
    "lossy": Network(PAIR, losses=1, when_quiescent=[lambda reader: len(reader.got) <= 2]),
    "unlimited duplicates": Network(PAIR, order="any", duplicates=ALL),
    "names with a prefix": Network({**PAIR, "ab": Reader()}),
    "crashed receiver": Network(
        {"a": Coin(), "reader": Reader()},
        moves=[[Crash("reader"), Inject("a", 1), Restart("reader"), Inject("a", 2)]],
    ),
}


@pytest.mark.parametrize("name", NETWORKS)
def test_logs_of_tcp_runs_pass_validation_against_the_model(name, tmp_path):
    for _, result in run(NETWORKS[name], tmp_path, 12 if name == "link_up once" else 3):
        assert result.ok, result


@pytest.mark.parametrize("seed", sample(range(40), rows=6))
def test_logs_of_lossy_tcp_runs_of_random_networks_conform_to_the_model(seed, tmp_path):
    network = random_network(seed, early_timeouts=ALL)
    for ran, result in run(network, tmp_path, time_limit=0.1, loss=0.2 * bool(network.losses)):
        assert result.verdict in (Conformance.RUN, ran.is_quiescent or Conformance.UNFINISHED), (
            result
        )


def test_tcp_runs_take_both_branches_of_a_nondeterministic_choice(tmp_path):
    runs = run(Network({"a": Coin(), "reader": Reader()}, moves=[Inject("a", 1)]), tmp_path, 8)
    assert {"heads" in ran.logs["reader"] for ran, _ in runs} == {True, False}


def test_log_validation_backtracks_over_an_unlogged_nondeterministic_choice(tmp_path):
    write_logs(tmp_path, a=[take(None, 1)], reader=[take("a", "tails")])
    assert validate(tmp_path, Network({"a": Coin(), "reader": Reader()}, moves=[Inject("a", 1)])).ok


def test_values_sent_over_tcp_arrive_with_their_exact_types(tmp_path):
    @dataclass(frozen=True)
    class Doubled:
        n: int
        note: str = field(default="", compare=False)

        def __post_init__(self):
            object.__setattr__(self, "n", 2 * self.n)

    class Tagged(NamedTuple):
        kind: str

    class Name(str):
        __slots__ = ()

    def namesake():
        class Empty(NamedTuple):
            pass

        return Empty()

    mode, level = Flag("Mode", "READ WRITE"), IntEnum("Level", "LOW")
    values = (
        *(
            1,
            True,
            1.0,
            level.LOW,
            mode.READ | mode.WRITE,
            inf,
            nan,
            1j,
            2**5000,
            b"\xff",
            "\ud800",
        ),
        *(Doubled(1, "note"), Tagged("put"), Name("n"), namesake(), namesake(), (), range(3)),
        *(Decimal("1.10"), Fraction(1, 3), UUID(int=1), ip_address(1), PurePosixPath("a/b")),
        *(datetime(2020, 1, 2, tzinfo=UTC), timedelta(1), re.compile("a"), object(), Tagged, take),
        *(max, frozenset({b"a", None})),
    )

    @dataclass(frozen=True)
    class Comparer:
        count: int = 0

        def receive(self, sender, message):
            assert is_same(message, values[self.count])
            return Comparer(self.count + 1)

    network = Network({"a": Sender(values), "reader": Comparer()})
    assert check(network, accept="set-order").ok  # `is_same` iterates over the frozenset
    ((ran, result),) = run(network, tmp_path)
    assert result.ok, result
    assert ran.steps == len(values)


RAISING = """
from dataclasses import dataclass
from roamcheck import LinkDown, LinkUp, Network, Inject

@dataclass(frozen=True)
class Node:
    fails_in: str = ""
    told: bool = False

    def visit(self, handler):
        if handler == self.fails_in:
            raise KeyError(handler)

    def start(self): self.visit("start")
    def link_up(self, other): self.visit("link_up")
    def link_down(self, other): self.visit("link_down")
    def timeout(self, name): self.visit("timeout")
    def timers(self): return self.visit("timers") or {"tick": 0.001} if self.told else {}
    def receive(self, sender, message):
        self.visit(message)
        return Node(self.fails_in, True), [] if sender else [("b", "receive")]

@dataclass(frozen=True)
class Watcher:
    fails_in: str
    def sent(self, sender, to, message): Node(self.fails_in).visit("sent")

def network(handler=""):
    moves = [[LinkUp("a", "b"), Inject("b", "tell"), LinkDown("a", "b")]]
    return Network({"b": Node(handler), "a": Node(), "w": Watcher(handler)}, [], moves)
"""


@pytest.mark.parametrize(
    "handler", ["start", "tell", "receive", "link_up", "link_down", "timeout", "timers", "sent"]
)
def test_handler_exception_in_a_tcp_run_is_reported_as_a_violation(handler, tmp_path):
    (tmp_path / "raising.py").write_text(RAISING)
    options = "--set", f"handler={handler}", "--tasks", "--seeds", 2, "--logs", "logs"
    results = [roamcheck("run", "raising.py", *options, cwd=tmp_path)]
    if handler != "start":
        options = "--of", "raising.py", "--trace", "t.jsonl"
        results.append(roamcheck("validate", "logs/0001", *options, cwd=tmp_path))
        assert results[-1].stdout.startswith("a run of the model"), results
    for result in results:
        assert result.returncode == 1, result
        assert "no_exception is violated" in result.stdout
        assert "in visit: raise KeyError(handler)" in result.stdout


def test_log_validation_rejects_a_step_that_raises_in_the_model(tmp_path):
    write_logs(tmp_path, a=[take(None, "x")])
    result = validate(tmp_path, Network({"a": Countdown()}, moves=[Inject("a", "x")]))
    assert result.verdict is Conformance.NONE
    assert "the model raises TypeError" in str(result)


@pytest.mark.parametrize("length", [60, pytest.param(21_000, marks=pytest.mark.slow)])
def test_validate_checks_every_state_of_a_long_log(length, tmp_path, monkeypatch):
    def never_30(a):
        return a.last != 30

    def at_40(a):
        return a.last == 40

    def at_5(a):
        return a.last == 5

    def at_50(a):
        return a.last == 50

    monkeypatch.setattr(validation, "MAX_CACHED_STATES", length // 10)
    write_logs(tmp_path, a=[take("a" if k else None, length - k) for k in range(length + 1)])
    network = Network({"a": Countdown()}, moves=[Inject("a", length)], always=[never_30])
    result = validate(tmp_path, replace(network, leads_to=[(at_40, at_5), (at_40, at_50)]))
    steps = {name: step for name, (step, _) in result.violations.items()}
    assert steps == {"never_30": length - 29, "at_40 leads to at_50": length + 1}
