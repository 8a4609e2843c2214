"""A long trace prints its rare steps and one of each routine, and keeps all of them."""

import random
from dataclasses import replace

import pytest

from roamcheck import Inject, Network, Node, start
from roamcheck.checker.counterexamples.presenter.folding import clipped_line
from roamcheck.checker.counterexamples.traces.printing import rows


class Meter(Node):
    def __init__(self):
        self.number = 0
        self.log = []

    def receive(self, sender, message):
        if message == "read":
            self.number = (self.number + 1) % 16
            self.send("b", self.number)
        elif message != "poke":
            self.log.append(message)


def run_of(readings, **options):
    """Return a trace whose rounds overlap, with one other move in its middle."""
    moves = [Inject("a", "read"), Inject("b", "poke")]
    nodes = {"a": Meter(), "b": Meter()}
    state = start(Network(nodes, {"a": ["b"], "b": ["a"]}, may=moves, at_most=99, **options))
    draws = random.Random(0)
    for count in range(readings):
        state = state.step("tell(a, read)")
        if count == readings // 3:
            state = state.step("tell(b, poke)")
        if draws.random() < 0.5:
            state = state.settle()
    return state.trace


@pytest.mark.parametrize("options", [{}, {"latency": (1, 1)}], ids=["untimed", "timed"])
def test_a_wrap_and_a_rare_move_stay_amid_irregular_rounds(options) -> None:
    trace = run_of(26, **options)
    text = str(trace)
    assert rows(text.splitlines()) < 70
    assert all(part in text for part in ("15 → 0", "poke", "--to steps"))
    assert str(replace(trace, shows_every_step=True)).count("input read") == 26
    hidden = [n for fold in trace.system.presenter.natural_folds(trace) for n in fold.steps]
    assert hidden == sorted({*hidden})
    for step in trace.steps:
        if step.action == "tell":
            assert (step.number in hidden) != (f"{step.number:>4}  {step}" in text)


def test_a_short_trace_is_whole() -> None:
    trace = run_of(8)
    assert str(trace) == str(replace(trace, shows_every_step=True))


def test_an_attribute_between_two_long_ones_stays() -> None:
    line = clipped_line(f"a = A(log={[*range(300)]}, head=7, acks={dict.fromkeys(range(300))})")
    assert "299], head=7, acks={0:" in line
    assert rows([line]) <= 2
