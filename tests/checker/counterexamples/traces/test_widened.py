"""Traces of widened models: real times in text, files, exports, pages and interactive use."""

import json
from dataclasses import dataclass, replace

import pytest

from roamcheck import Network, check, load, replay
from roamcheck.app.cli.commands.interactive_replay import Session
from roamcheck.app.pages import export as pages
from roamcheck.app.pages.explorer import Explorer
from roamcheck.checker.core.results.rebuilt import path_in
from roamcheck.checker.core.results.replay import Execution, build_trace, has_real_times
from roamcheck.checker.counterexamples.presenter import export
from roamcheck.checker.counterexamples.traces.widened import ImpossibleTiming
from roamcheck.checker.executions.lazy_graph import LazyGraph
from roamcheck.checker.executions.shrinking import shrink
from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.verdicts.verdict import Counterexample
from roamcheck.model.compiler.faults.ticks import Scale
from roamcheck.nodes.errors import ReplayMismatch
from roamcheck.nodes.violation import Violation

COARSE = Scale(1_000_000_000, horizon=4)  # 1000 s


@dataclass(frozen=True)
class Alarm:
    seconds: float
    has_rung: bool = False

    def timers(self):
        return {} if self.has_rung else {"ring": self.seconds}

    def timeout(self, _):
        return replace(self, has_rung=True)


def b_sleeps(b):
    return not b.has_rung


def alarms():
    return Network({"a": Alarm(3600), "b": Alarm(3600.25)}, latency=0.1, always=[b_sleeps])


def coarse():
    return load(alarms()).with_learned(COARSE.as_learned())


def indices(model, *labels):
    known = [str(step) for step in model.steps]
    return tuple(known.index("tick(1000.0)" if each == "tick" else each) for each in labels)


def trace_of(*labels, name=None):
    builder = coarse().builder()
    return builder.with_model(
        lambda model: build_trace(
            builder.system, model, Execution(indices(model, *labels)), name, engine="test"
        )
    )


WAIT = ("tick",) * 3


@pytest.fixture(scope="module")
def trace():
    return trace_of(*WAIT, "timeout(a)", "timeout(b)", name="b_sleeps")


def test_ticks_give_way_to_real_times(trace):
    assert [line for line in str(trace).splitlines() if "time" in line] == [
        "      time advances by 3600 s to t = 3600 s",
        "   1  a: timer ring fires",
        "      time advances by 250 ms to t = 3600.25 s",
        "   2  b: timer ring fires",
    ]
    assert (trace.length, trace.time) == (2, 3600.25)
    assert [record["time"] for record in export.step_records(trace)] == [3600, 3600.25]
    assert "Note over a,b: time advances by 250 ms" in export.mermaid(trace)


def test_states_show_the_time_that_really_remains(trace):
    assert "timer ring: due in 3600.25 s" in export.format_step(trace, 0)
    assert "timer ring: due in 250 ms" in Session(trace.system, trace, 1).execute("s b")
    view = pages.view_of(trace)
    assert view.step_numbers == [0, 0, 1, 1, 2]
    assert ("timer ring", ["due in 250 ms"]) in view.tables[2]["b"]
    assert '"250000"' in json.dumps(json.loads(export.itf(trace))["states"][1]["b"]["clocks"])


def test_conflict_names_the_durations():
    with pytest.raises(ImpossibleTiming) as raised:
        trace_of(*WAIT, "timeout(b)")
    assert str(raised.value.conflict) == (
        "no times satisfy timer 'ring' of a (3600 s) and timer 'ring' of b (3600.25 s)"
    )


def test_file_has_a_line_per_step_and_replays(trace, tmp_path):
    trace.save(path := tmp_path / "trace.jsonl")
    header, first, second = map(json.loads, path.read_text().splitlines())
    assert header["format"] == "roamcheck-network-trace/7"
    assert (first["ticks"], "ticks" in second) == (3, False)
    assert str(replay(path, alarms())) == str(trace)
    assert "still violated after 2 steps" in replay(path, alarms(), steps_only=True).summary


@pytest.mark.parametrize(
    ("old", "new", "error", "text"),
    [
        ('"ticks": 3', '"ticks": -1', FileError, "must be a whole number"),
        ('"ticks": 3', '"ticks": 9', ReplayMismatch, "step 1: time cannot pass"),
        ('"horizon_ticks": 4', '"horizon_ticks": 0', FileError, "horizon_ticks = 0 is not valid"),
    ],
)
def test_damaged_file_is_refused(trace, tmp_path, old, new, error, text):
    (path := tmp_path / "trace.jsonl").write_text(trace.dumps().replace(old, new))
    with pytest.raises(error, match=text):
        replay(path, alarms())


def test_replay_checks_the_timing_again(tmp_path, monkeypatch):
    trace_of(*WAIT, "timeout(a)").save(path := tmp_path / "trace.jsonl")
    # The states and their ticks stay the same, but b is now due first.
    monkeypatch.setattr(Alarm, "timers", lambda a: {} if a.has_rung else {"ring": 7000 - a.seconds})
    with pytest.raises(ReplayMismatch, match="not possible in real time"):
        replay(path, alarms())
    assert replay(path, alarms(), steps_only=True).status == "impossible"


@pytest.mark.parametrize("scale", [Scale(50_000_000, horizon=4), Scale(1_000_000, horizon=8)])
def test_trace_carries_over_to_a_refined_scale(trace, scale):
    builder = trace.system.with_learned(scale.as_learned()).builder()
    moved = builder.with_model(
        lambda model: build_trace(builder.system, model, path_in(model, trace), engine="test")
    )
    assert [(str(s), s.time) for s in moved.steps] == [(str(s), s.time) for s in trace.steps]
    assert moved.unfolded.length != trace.unfolded.length


def test_shrinking_keeps_real_times(trace):
    steps = tuple(step.index for step in trace.unfolded.steps)
    found = Counterexample(0, steps, None, Violation(""))
    graph = LazyGraph(trace.model)
    assert shrink(graph, 0, found).length == 4

    def is_real(path):
        return has_real_times(trace.system, trace.model, "b_sleeps", path)

    assert shrink(graph, 0, found, is_real=is_real).length == 5


def test_interactive_replay_waits_by_itself_and_refuses_impossible_steps(trace):
    session = Session(trace.system, trace)
    assert "timeout(a)  at t = 3600 s\ntimeout(b)  is impossible" in session.execute("e")
    assert "timeout(b) cannot fire: no times satisfy" in session.execute("t timeout(b)")
    assert "a: timer ring fires" in session.execute("t timeout(a)")
    assert session.prompt == "[1/1, t = 3600 s] "


def test_explorer_offers_only_steps_with_real_times():
    result = replace(check(alarms(), max_states=2), system=coarse(), properties={})
    explorer = Explorer(result, "token")
    explorer.builder.with_model(explorer.load)
    waited = Execution(indices(explorer.model, *WAIT))
    offered = explorer.successor_steps(explorer.trace(waited))
    assert [(str(step.step), step.time) for step in offered] == [
        ("timeout(a)", 3600),
        ("tick(1000.0)", 3600),
    ]
    assert "timeout(b): no times satisfy" in explorer.page(waited, "")
    assert "is impossible: no times satisfy" in explorer.find(waited, "b.has_rung")[1]


@dataclass(frozen=True)
class Blinker:
    is_on: bool = False

    def timers(self):
        return {"flip": 3600.5}

    def timeout(self, _):
        return Blinker(not self.is_on)


def test_lasso_states_its_period(tmp_path):
    def is_on(a):
        return a.is_on

    network = Network({"a": Blinker()}, latency=0.001, eventually_always=[is_on])
    trace = check(network).traces["is_on"]
    assert "repeat forever, every 7201 s" in str(trace)
    assert str(trace).count("---- cycle") == export.mermaid(trace).count("loop forever") == 1
    trace.save(path := tmp_path / "trace.jsonl")
    assert str(replay(path, network)) == str(trace)
    session = Session(trace.system, trace, trace.length)
    assert session.execute("n").endswith("every 7201 s")
