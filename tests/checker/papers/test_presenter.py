"""Text, Mermaid, ITF and JSON output for traces of the published protocols."""

from __future__ import annotations

import json
import re
from dataclasses import fields
from pathlib import Path

import itf_py
import pytest

from roamcheck import check, load, replay
from roamcheck.app.cli.commands.interactive_replay import Session
from roamcheck.checker.counterexamples.presenter import export
from roamcheck.checker.counterexamples.traces.conclusion import violation_line
from roamcheck.checker.papers.config import KNOWN_READINGS
from roamcheck.checker.papers.presenter.changes import message_text
from roamcheck.checker.papers.presenter.trace import executed_lines
from roamcheck.checker.papers.scenario_files import bundled_scenarios
from roamcheck.model.papers.scenario import parse_scenario
from roamcheck.spec.messages import KINDS, UNKNOWN, Earlier, Got
from roamcheck.spec.protocols import PROTOCOLS
from support.commands import roamcheck

TRACES = Path(__file__).parents[3] / "traces"


def replayed(name):
    return replay(TRACES / f"{name}.jsonl")


def test_trace_text_words_messages_and_routes_and_leaves_fields_and_lines_to_verbose():
    trace = replayed("figure-3")
    plain, verbose = str(trace), trace.text(is_verbose=True)
    for text in (plain, verbose):
        assert "b2 sends news of a broker's move (BMIG) to b1" in text
        assert "b1's route to s3: b3 → b2" in text
    assert "message: BMIG(C=[(s3, 1, 1), (s6, 1, 2), (s7, 1, 2)], O=[], h=1)" in verbose
    for lines in filter(None, map(executed_lines, trace.steps)):
        assert f"runs {lines[0]}" in verbose
    assert not re.search(r"BMIG\(|l\.\d", plain)


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.__name__)
def test_every_bundled_message_has_plain_words(kind):
    values = {"event": "e1", "filter": "f1", "subscriber": "s1", "message": Got("e1"), "number": 1}
    text = message_text(kind(**{each.name: values.get(each.name, ()) for each in fields(kind)}))
    assert not re.search(r"[A-Z]\(", text)
    assert ("closed link" in text) == (kind is Earlier)


@pytest.mark.parametrize("name", ["mft-pubsub.delivered", "broken-ring", "two-late-heartbeats"])
def test_replay_soon_reaches_step_1_and_ends_with_what_went_wrong(name, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    trace = replayed(name)
    plain = roamcheck("replay", TRACES / f"{name}.jsonl").stdout
    assert plain[: re.search(r"(?m)^\W+1  \w", plain).start()].count("\n") <= 12
    assert violation_line(trace) in " ".join(plain.split()[-50:])
    verbose = roamcheck("replay", TRACES / f"{name}.jsonl", "-v").stdout
    assert " ".join(verbose.split()).count(violation_line(trace)) == 1


def test_trace_step_detail_lists_its_pseudocode_lines_in_full():
    assert "runs TR19 Alg. 5 l.1–12; Alg. 2 l.35–36" in export.format_step(replayed("figure-4"), 3)


def test_trace_of_the_journal_papers_protocol_cites_that_papers_line_numbers():
    text = replayed("mft-pubsub-2023.one-next-hop").text(is_verbose=True)
    assert "WN23 Alg." in text
    assert "TR19" not in text


def test_lasso_text_marks_the_start_of_the_cycle():
    trace = replayed("mft-pubsub.eventual-quiescence")
    text = str(trace)
    assert f"cycle: steps {trace.loop_start + 1}–{trace.length} repeat forever" in text
    assert "eventual-quiescence is violated" in text


def test_trace_step_detail_shows_changed_variables_before_and_after():
    text = export.format_step(replayed("figure-3"), 3)
    assert "b2 before" in text
    assert "b2 after" in text
    assert "b7 before" not in text
    assert "initial state" in export.format_step(replayed("figure-3"), 0)


def test_mermaid_has_an_arrow_per_delivery_and_no_semicolons():
    trace = replayed("mft-pubsub.eventual-quiescence")
    lines = export.mermaid(trace).splitlines()
    assert lines[0] == "sequenceDiagram"
    assert sum("->>" in line for line in lines) == sum(
        step.step.action == "deliver" for step in trace.steps
    )
    assert not any(";" in line for line in lines)
    assert lines.count("    loop forever") == lines.count("    end") == 1


@pytest.mark.parametrize(
    "name",
    [
        "figure-3",
        "mft-pubsub.delivered",
        "mft-pubsub.eventual-quiescence",
        "mft-pubsub-r.delivered",
    ],
)
def test_itf_trace_export_is_readable_by_the_itf_py_library(name):
    """A lasso omits its last state, which repeats the first state of the cycle."""
    trace = replayed(name)
    parsed = itf_py.trace_from_json(json.loads(export.itf(trace)))
    is_lasso = trace.loop_start is not None
    assert (len(parsed.states), parsed.loop) == (trace.length + (not is_lasso), trace.loop_start)
    assert all(list(state.values) == parsed.vars for state in parsed.states)
    for state, step in zip(parsed.states[1:], trace.steps, strict=not is_lasso):
        assert state.meta["action"] == str(step.step)
        assert state.values["b1"].neighbours == frozenset(
            step.after[trace.model.layout.index("b1")].neighbours
        )
    assert ("back" in parsed.states[-1].meta) == is_lasso


def test_itf_trace_export_encodes_an_infinite_hop_count_as_a_large_integer():
    _, hops = itf_py.value_from_json(
        export.itf_value(UNKNOWN, replayed("figure-3").system.presenter)
    )
    assert hops > 1_000_000


@pytest.mark.parametrize(
    ("name", "number", "kind", "ends"),
    [
        ("figure-3", 1, "link-down", ("b3", "b1")),
        ("figure-3", 2, "migrate", ("b3", "b2")),
        ("figure-3", 3, "deliver", ("b3", "b2")),
    ],
)
def test_trace_step_record_has_kind_endpoints_and_message(name, number, kind, ends):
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


def test_interactive_replay_navigates_a_trace_and_takes_alternative_steps():
    trace = replayed("mft-pubsub-r.no-routing-loop")
    session = Session(trace.system, trace)
    assert "   1  " in session.execute("n")
    assert session.execute("p") == "initial state"
    assert session.execute("p") == "already at the initial state"
    assert f"{trace.length:>4}  " in session.execute(f"g {trace.length}")
    assert "no-routing-loop is violated" in session.execute("n")
    assert "has only" in session.execute("g 99")
    assert session.execute("s b1").startswith("b1\n        neighbours: ")
    assert "choose from" in session.execute("s nobody")
    assert "unmet guard" in session.execute("w " + str(trace.steps[0].step))
    assert "unknown command" in session.execute("jump")
    assert "previous" in session.execute("h")
    session.execute("g 1")
    assert "attach(s1, b3)" in session.execute("e").splitlines()
    assert "   2  s1 attaches to b3" in session.execute("t attach(s1, b3)")
    assert "end of the trace" in session.execute("n")
    assert "unknown step" in session.execute("t jump(b1)")
    session.execute("q")
    assert session.done


def test_mermaid_export_aliases_node_names_that_are_keywords_or_not_identifiers():
    renamed = replayed("figure-3")
    trace = trace_with_renamed_brokers({"b1": "end", "b2": "b-2"}, "child-above-parent")
    lines = export.mermaid(trace).splitlines()
    assert "    participant b2" in export.mermaid(renamed).splitlines()
    assert {"    participant _0 as end", "    participant _1 as b-2", "    participant b3"} <= set(
        lines
    )
    assert any(line.startswith("    b4->>_0: ") for line in lines)
    assert lines[5].startswith("    participant s1")


def trace_with_renamed_brokers(names, scenario):
    """Return the `no-routing-loop` counterexample of a scenario after renaming its brokers."""
    text = bundled_scenarios()[scenario]
    for old, new in names.items():
        text = text.replace(f'"{old}"', f'"{new}"')
    renamed = parse_scenario(
        text, where="t", known_protocols=PROTOCOLS, known_readings=KNOWN_READINGS
    )
    return check(load(renamed, world="ideal")).traces["no-routing-loop"]


def test_itf_trace_export_distinguishes_sets_maps_and_sequences():
    start = json.loads(export.itf(replayed("figure-3")))["states"][0]
    assert start["b3"]["neighbours"] == {"#set": ["b1", "b6", "b7"]}
    assert {"#tup": ["b1", "b2"]} in start["(overlay)"]["links"]["#set"]
    assert ["b2", "b1"] in start["(overlay)"]["parents"]["#map"]
    assert start["b3→b1"] == start["s3"]["received"] == []
