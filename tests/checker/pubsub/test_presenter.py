"""What a person is told of a run, and what other tools are given."""

from __future__ import annotations

import json
import re
from pathlib import Path

import itf_py
import pytest

from roamcheck import check, load, replay
from roamcheck.app.commands.interactive_replay import Session
from roamcheck.checker.files import bundled_scenarios
from roamcheck.checker.pubsub.config import KNOWN_READINGS
from roamcheck.checker.pubsub.presenter.trace import executed_lines
from roamcheck.checker.traces import export
from roamcheck.model.scenario import parse_scenario
from roamcheck.spec.messages import UNKNOWN
from roamcheck.spec.protocols import PROTOCOLS

TRACES = Path(__file__).parents[3] / "traces"


def replayed(name):
    return replay(TRACES / f"{name}.jsonl")


def test_figure_3_is_told_with_its_payloads_and_printed_lines():
    told = str(replayed("figure-3"))
    assert (
        "b3 sends BMIG(C=[(s3, 1, 1), (s6, 1, 2), (s7, 1, 2)], O=[(s1, 1, 2), (s2, 1, 3), (s4, 1,"
        " 4), (s5, 1, 4)], h=0) to b2" in told
    )
    assert "b2 sends BMIG(C=[(s3, 1, 1), (s6, 1, 2), (s7, 1, 2)], O=[], h=1) to b1" in told
    assert "b1: R (f3, b3 → b2, s3)" in told


def test_steps_name_their_printed_lines_in_short_and_the_end_explains_each_name_once():
    found = replayed("figure-4")
    told, _, legend = str(found).partition("\n   printed lines:\n")
    names = dict(line.split(maxsplit=1) for line in legend.splitlines())
    assert len(names) == len(legend.splitlines()) == len(set(names.values()))
    tags = re.findall(r"^ +\d+  .*   \[([^]]*)\]$", told, re.MULTILINE)
    assert [[names[name] for name in tag.split()] for tag in tags] == [
        [str(lines) for lines in executed_lines(step)]
        for step in found.steps
        if executed_lines(step)
    ]
    assert tags[:3] == ["5a 2a", "6a 2a", "6b 2a"], "two ways through Algorithm 6"
    assert "TR19" not in told


def test_a_step_alone_names_its_printed_lines_in_full():
    assert "[TR19 Alg. 5 l.1–12; Alg. 2 l.35–36]" in export.one_step(replayed("figure-4"), 3)


def test_the_journal_version_is_told_by_its_own_line_numbers():
    told = str(replayed("mft-pubsub-2023.one-next-hop"))
    assert "WN23 Alg." in told
    assert "TR19" not in told


def test_a_run_for_ever_says_where_its_turn_begins():
    found = replayed("mft-pubsub.eventual-quiescence")
    told = str(found)
    assert f"from here on, steps {found.loop_start + 1}–{found.length} repeat for ever" in told
    assert "eventual-quiescence is violated" in told


def test_a_step_alone_shows_the_touched_states_in_full_before_and_after():
    told = export.one_step(replayed("figure-3"), 3)
    assert "b2 before" in told
    assert "b2 after" in told
    assert "b7 before" not in told
    assert "the start" in export.one_step(replayed("figure-3"), 0)


def test_mermaid_has_an_arrow_for_each_message_and_nothing_that_ends_a_statement_early():
    found = replayed("mft-pubsub.eventual-quiescence")
    lines = export.mermaid(found).splitlines()
    assert lines[0] == "sequenceDiagram"
    assert sum("->>" in line for line in lines) == sum(
        step.step.action == "deliver" for step in found.steps
    )
    assert not any(";" in line for line in lines)
    assert lines.count("    loop for ever") == lines.count("    end") == 1


@pytest.mark.parametrize(
    "name",
    [
        "figure-3",
        "mft-pubsub.delivered",
        "mft-pubsub.eventual-quiescence",
        "mft-pubsub-r.delivered",
    ],
)
def test_another_library_reads_itf_and_finds_every_state(name):
    """A run without end does not tell the state again to which it comes round."""
    found = replayed(name)
    read = itf_py.trace_from_json(json.loads(export.itf(found)))
    endless = found.loop_start is not None
    assert (len(read.states), read.loop) == (found.length + (not endless), found.loop_start)
    assert all(list(state.values) == read.vars for state in read.states)
    for state, step in zip(read.states[1:], found.steps, strict=not endless):
        assert state.meta["action"] == str(step.step)
        assert state.values["b1"].neighbours == frozenset(
            step.after[found.model.layout.index("b1")].neighbours
        )
    assert ("back" in read.states[-1].meta) == endless


def test_in_itf_the_hop_count_infinity_is_larger_than_any_other():
    _, hops = itf_py.value_from_json(export.itf_value(UNKNOWN))
    assert hops > 1_000_000


@pytest.mark.parametrize(
    ("name", "number", "kind", "ends"),
    [
        ("figure-3", 1, "link-down", ("b3", "b1")),
        ("figure-3", 2, "migrate", ("b3", "b2")),
        ("figure-3", 3, "deliver", ("b3", "b2")),
    ],
)
def test_the_json_of_a_step_says_who_and_what(name, number, kind, ends):
    trace = replayed(name)
    arguments = trace.steps[number - 1].arguments
    record = export.step_records(trace)[number - 1]
    assert (record["step"], record["kind"], record["from"], record["to"]) == (number, kind, *ends)
    assert set(record) == {
        "step",
        "kind",
        "from",
        "to",
        "message",
        "changes",
        "do",
        "sends",
        *arguments,
    }
    assert (record["message"] is None) == (kind != "deliver")


def test_a_session_walks_back_and_forth_and_explains():
    trace = replayed("mft-pubsub.no-routing-loop")
    session = Session(trace.system, trace)
    assert "   1  " in session.execute("n")
    assert session.execute("p") == "the start"
    assert session.execute("p") == "this is the start"
    assert f"{trace.length:>4}  " in session.execute(f"g {trace.length}")
    assert "no-routing-loop is violated" in session.execute("n")
    assert "there are" in session.execute("g 99")
    assert session.execute("s b1").startswith("b1\n        N = ")
    assert "names are" in session.execute("s nobody")
    assert "this does not hold" in session.execute("w " + str(trace.steps[0].step))
    assert "no command" in session.execute("jump")
    assert "previous" in session.execute("h")
    session.execute("g 1")
    assert "attach(s1, b3)" in session.execute("e").splitlines()
    assert "   2  s1 attaches to b3" in session.execute("t attach(s1, b3)")
    assert "this is the end" in session.execute("n")
    assert "no step is called" in session.execute("t jump(b1)")
    session.execute("q")
    assert session.done


def test_mermaid_gives_odd_names_an_alias():
    renamed = replayed("figure-3")
    trace = recorded_with({"b1": "end", "b2": "b-2"}, "child-above-parent")
    lines = export.mermaid(trace).splitlines()
    assert "    participant b2" in export.mermaid(renamed).splitlines()
    assert {"    participant _0 as end", "    participant _1 as b-2", "    participant b3"} <= set(
        lines
    )
    assert any(line.startswith("    b4->>_0: ") for line in lines)
    assert lines[5].startswith("    participant s1")


def recorded_with(names, scenario):
    """The shortest routing loop of a scenario whose brokers bear other names."""
    text = bundled_scenarios()[scenario]
    for old, new in names.items():
        text = text.replace(f'"{old}"', f'"{new}"')
    renamed = parse_scenario(
        text, where="t", known_protocols=PROTOCOLS, known_readings=KNOWN_READINGS
    )
    return check(load(renamed, world="ideal")).traces["no-routing-loop"]


def test_itf_tells_sets_maps_and_sequences_apart():
    start = json.loads(export.itf(replayed("figure-3")))["states"][0]
    assert start["b3"]["neighbours"] == {"#set": ["b1", "b6", "b7"]}
    assert {"#tup": ["b1", "b2"]} in start["(overlay)"]["links"]["#set"]
    assert ["b2", "b1"] in start["(overlay)"]["parents"]["#map"]
    assert start["b3→b1"] == start["s3"]["received"] == []
