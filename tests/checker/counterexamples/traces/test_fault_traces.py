"""Partitions, connections and time in text traces, exports and interactive replay."""

import json
from collections import Counter
from dataclasses import dataclass, replace
from random import Random

import pytest

from roamcheck import Network, check, replay
from roamcheck.app.cli.commands.interactive_replay import Session
from roamcheck.app.pages import export as pages
from roamcheck.app.pages.explorer import Explorer
from roamcheck.checker.core.results.replay import Execution
from roamcheck.checker.counterexamples.presenter import export
from roamcheck.checker.counterexamples.traces import fates
from support.fault_traces import eventful_trace, pair, scripted, walk
from support.oracle.generator import random_network, with_class_nodes
from support.tables import sample


@pytest.fixture(scope="module")
def trace():
    return eventful_trace()


@pytest.mark.parametrize(
    "line",
    [
        "1  the connection between a and b breaks",
        "a→b: x is cut off with its connection",
        "2  a detects that its connection 0 to b has ended",
        "links of a: + Open(b)",
        "3  a connects to b",
        "b: connection 1 to a opens",
        "6  time advances by 3 s to t = 3 s (steps 4–6)",
        "7  b receives x from a on ended connection 0",
        "a sends late to b on connection 1",
        "10  a one-way partition blocks messages from a to b",
        "a→b: late is held by the partition",
    ],
)
def test_text_names_faults_connections_and_time(trace, line):
    assert [*map(str.strip, str(trace).splitlines())].count(line) == 1


def test_json_has_each_tick_and_the_fate_of_each_message(trace):
    records = export.step_records(trace)
    assert [record["time"] for record in records] == [0, 0, 0, 1, 2, 3, 3, 3, 3, 3]
    assert [(send["fate"], send["connection"]) for send in records[8]["sends"]] == [("held", 1)]
    assert [m.fate for m in trace.system.presenter.messages(trace)] == ["taken", "cut off", "held"]
    assert trace.states[1].in_flight == (("a", "b", "x"),)


def test_exports_show_faults_and_time(trace, tmp_path):
    diagram = export.mermaid(trace)
    assert diagram.count("time advances") == 1
    assert "a-xb: x is cut off" in diagram
    assert "a--)b: late is held" in diagram
    assert json.loads(export.itf(trace))["states"][5]["#meta"]["time"] == 2
    assert 'from a to b (t = 3 s)\nb {"b": 5, "a": 1}' in pages.render(trace, "shiviz", tmp_path)


def test_ticks_are_not_merged_across_the_start_of_a_cycle(trace):
    lasso = replace(trace, loop_start=4)
    assert "t = 1 s\n     ---- cycle: steps 5–10 repeat forever" in str(lasso)
    assert " ----\n   6  time" in str(lasso)
    assert "loop forever\n    Note over a,b: 6." in export.mermaid(lasso)
    assert pages.view_of(lasso).step_numbers[4:6] == [4, 6]


def test_partition_drops_a_message_on_the_default_transport():
    trace = scripted(pair(partitions=1), "partition", "deliver", "heal", "deliver")
    assert [*map(str, trace.steps)] == [
        "a partition separates a from b",
        "x from a to b is dropped by the partition",
        "the partition heals",
        "b receives x from a",
    ]


@pytest.mark.parametrize(("transport", "text"), [("tcp", "cut off"), ("link", "dropped")])
def test_send_that_vanishes_on_a_dead_link_is_shown(transport, text):
    network = pair(transport=transport, disconnects=1, latency=(1, 5))
    trace = scripted(network, "disconnect", *["tick"] * 3, "timeout")
    assert f"a→b: late is sent but {text}" in str(trace)
    assert export.step_records(trace)[-1]["sends"][0]["ended"] == 5


def test_interactive_replay_steps_over_consecutive_ticks(trace):
    session = Session(trace.system, trace, 3)
    assert "connection 0: x (due in 1–5 ticks)" in session.execute("s")
    assert "(steps 4–6)" in session.execute("n")
    assert session.prompt == "[6/10, t = 3 s] "
    assert "timeout(a) is not overdue" in session.execute("w tick(1.0)")
    assert "a connects to b" in session.execute("p")


@dataclass(frozen=True)
class Accelerating:
    phase: int = 0

    def timers(self):
        return {"next": 2 if self.phase < 3 else 0.5}

    def timeout(self, _):
        return Accelerating(min(self.phase + 1, 3))


def test_trace_keeps_its_times_when_exploring_refines_the_tick():
    def idle(a):
        return a.phase == 0

    result = check(Network({"a": Accelerating()}, latency=2, always=[idle]), max_states=3)
    explorer, trace = Explorer(result, "token"), result.traces["idle"]
    assert trace.length == 2
    address = Execution(explorer.counterexamples["idle"].steps * 3)
    assert explorer.respond(explorer.trace, address, "idle").time == 6
    session = Session(explorer.builder.system, trace, 2)
    assert session.execute("e") == "tick(0.5)"
    assert session.prompt == "[5/5, t = 2 s] "


def test_explorer_offers_to_wait_until_the_next_event():
    explorer = Explorer(check(pair(latency=(4, 5))), "token")
    short, long = explorer.successor_steps(explorer.trace(Execution()))
    assert (short.time, long.time) == (1, 3)
    waited = Execution((long.index,) * 3)
    assert f"run={explorer.query(waited, '')['run']}&" in explorer.page(Execution(), "")
    assert "time passes: only if timeout(a) is not overdue" in explorer.page(waited, "")


@pytest.mark.parametrize("seed", sample([0, 1, 2, 4, 7], rows=1, seed=4))
def test_random_execution_replays_renders_and_accounts_for_its_messages(seed, tmp_path):
    network = with_class_nodes(random_network(seed)) if seed % 4 == 0 else random_network(seed)
    trace = walk(network, 20, lambda n, steps: Random(100 * seed + n).choice(steps))
    trace.save(path := tmp_path / "trace.jsonl")
    assert str(replay(path, network)) == str(trace)
    messages = trace.system.presenter.messages(trace)
    for number, state in enumerate(trace.states):
        pending = (m for m in messages if m.sent_at <= number < (m.ended_at or trace.length + 1))
        tracked = Counter((m.sender, m.receiver, m.payload) for m in pending)
        assert tracked >= Counter(state.in_flight)
        assert network.duplicates or tracked == Counter(state.in_flight)
    received = [s.number for s in trace.steps if s.action in fates.DELIVERIES and s.events]
    assert sorted(m.ended_at for m in messages if m.fate == fates.DELIVERED) == received
    texts = [
        str(trace),
        export.mermaid(trace),
        export.itf(trace),
        pages.render(trace, "html", path),
    ]
    texts += (export.format_step(trace, number) for number in range(trace.length + 1))
    assert not [text for text in texts if "Timed(" in text or "Ended(" in text]
