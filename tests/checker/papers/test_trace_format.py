"""Scenario trace files round-trip, are deterministic, and are rejected in one line if malformed."""

import json
import os
import subprocess
import sys
from collections.abc import Callable
from dataclasses import replace
from functools import cache
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from roamcheck import check
from roamcheck.checker.core.results.replay import Execution, build_trace
from roamcheck.checker.papers.scenario_files import bundled_scenarios, load_scenario
from roamcheck.checker.papers.system import ScenarioSystem
from roamcheck.checker.papers.trace_format import (
    ARGUMENTS,
    FORMAT,
    NON_MOVE_ACTIONS,
    ScenarioRecording,
    TraceError,
    dumps,
    loads,
    record,
)
from roamcheck.model.interface import StepKind
from roamcheck.nodes.errors import ReplayMismatch
from roamcheck.spec.protocols import PROTOCOLS
from support.ideal_world import ideal_config
from support.profiles import examples

CASES: dict[str, tuple[str, dict[str, Any]]] = {
    "child": ("child-above-parent", {}),
    "journal": ("child-above-parent", {"protocol": "mft-pubsub-2023"}),
    "modular": ("child-above-parent", {"protocol": "modular"}),
    "client": ("client-there-and-back", {}),
    "amended": (
        "client-there-and-back",
        {"readings": "amended", "assumptions": {"client-links": "instant"}},
    ),
    "late": ("broker-migration-publish-late-return", {}),
    "loss": ("loss-detected", {}),
}


@cache
def traces(case: str) -> dict[str, ScenarioRecording]:
    """Return the counterexamples of a case, by property."""
    name, options = CASES[case]
    config = ideal_config(load_scenario(name), **options)
    result = check(ScenarioSystem(config), engine="reference")
    return {name: record(config, trace) for name, trace in result.traces.items()}


def valid_text() -> str:
    """Return the text of a valid trace file that holds a lasso."""
    return dumps(traces("child")["eventual-quiescence"])


def edited(line: int, edit: Callable[[dict[str, Any]], object]) -> str:
    """Return the valid text after applying `edit` to one line, counted from 1."""
    lines = valid_text().splitlines()
    data = json.loads(lines[line - 1])
    edit(data)
    lines[line - 1] = json.dumps(data, ensure_ascii=False)
    return "\n".join(lines) + "\n"


# ---- round trips ---------------------------------------------------------------------------------


@pytest.mark.parametrize("case", CASES)
def test_every_counterexample_round_trips_through_the_trace_format(case: str) -> None:
    for trace in traces(case).values():
        text = dumps(trace)
        assert loads(text, "t.jsonl") == trace
        assert dumps(loads(text, "t.jsonl")) == text


def test_trace_file_has_the_expected_header_and_step_fields() -> None:
    header, *steps = map(json.loads, valid_text().splitlines())
    assert list(header) == [
        "format",
        "scenario",
        "protocol",
        "readings",
        "assumptions",
        "property",
        "breach",
        "loop",
        "length",
        "engine",
        "seed",
        "version",
        "initial",
        "digest",
    ]
    assert (header["format"], header["protocol"], header["property"], header["engine"]) == (
        FORMAT,
        "mft-pubsub",
        "eventual-quiescence",
        "reference",
    )
    assert header["breach"] == {
        "conjunct": "the execution never terminates",
        "values": {"cycle": "deliver(b4, b3), deliver(b3, b4)"},
    }
    assert (header["loop"], header["length"], header["seed"], header["initial"]) == (7, 9, None, 0)
    assert header["readings"]["queue"] == "per-entry"
    assert header["assumptions"] == {
        "in-flight": "returned",
        "bounce": "atomic",
        "client-links": "queued",
        "radio": "reliable",
        "notice": "together",
        "lossy": [],
        "world": "ideal",
    }
    assert [step["step"] for step in steps] == list(range(1, 10))
    assert {key: value for key, value in steps[0].items() if key != "digest"} == {
        "step": 1,
        "kind": "migrate",
        "broker": "b4",
        "to": "b1",
        "move": "t0-0",
        "message": None,
    }
    taken = next(step for step in steps if step["kind"] == "deliver" and step["from"] == "b3")
    assert taken["message"] == {
        "kind": "BMIG",
        "children": [{"subscriber": "s1", "t": 1, "h": 2}],
        "others": [],
        "h": 0,
    }


def test_execution_without_a_violation_round_trips_through_the_trace_format() -> None:
    config = ideal_config(load_scenario("figure-1a"))
    system, model = ScenarioSystem(config), config.model()
    first = next(index for index, step in enumerate(model.steps) if step.action == "link-down")
    trace = record(
        config, build_trace(system, model, Execution((first,)), engine="by hand", seed=7)
    )
    assert (
        trace.header.property,
        trace.header.violation,
        trace.header.loop,
        trace.header.length,
        trace.header.seed,
    ) == (None, None, None, 1, 7)
    assert loads(dumps(trace), "t") == trace
    assert loads(build_trace(system, model, Execution(), engine="by hand").dumps(), "t").steps == ()


def test_build_trace_rejects_a_disabled_step() -> None:
    config = ideal_config(load_scenario("figure-1a"))
    model = config.model()
    with pytest.raises(ReplayMismatch, match=r"step 1, deliver.* cannot fire; .* is not empty"):
        build_trace(ScenarioSystem(config), model, Execution((0,)), engine="by hand")


def test_trace_format_lists_the_arguments_of_every_action() -> None:
    """A step with arguments that ARGUMENTS does not list could be recorded and never read."""
    seen = set()
    for name in bundled_scenarios():
        scenario = load_scenario(name)
        if scenario.overlay is not None:
            scenario = replace(scenario, overlay=replace(scenario.overlay, lost=1))
        layer: dict[str, str] = {"acknowledged-links": "on"}
        instant = {
            "client-links": "instant",
            "bounce": "later",
            "radio": "silent",
            "notice": "apart",
        }
        doubtful = {"in-flight": "doubtful"}
        for protocol, reading, assumptions in (
            ("mft-pubsub", {}, doubtful),
            ("mft-pubsub", {}, instant),
            ("mft-pubsub-r", layer, {}),
        ):
            config = ideal_config(
                scenario,
                protocol=protocol,
                reading=reading,
                assumptions=assumptions,
                repeats=1 if reading else None,
            )
            for step in config.model().steps:
                names = tuple(
                    name
                    for name, _ in step.arguments
                    if name != "move" or step.action in NON_MOVE_ACTIONS
                )
                assert names in ARGUMENTS[step.action], step
                assert (step.kind is not StepKind.ENVIRONMENT) == (step.action in NON_MOVE_ACTIONS)
                seen.add(step.action)
    assert seen == set(ARGUMENTS) - {"expire"}  # only a variant has timers


# ---- determinism ---------------------------------------------------------------------------------

SCRIPT = """
import sys
from roamcheck import check, load
for name in sys.argv[1:]:
    for protocol in ("mft-pubsub", "modular"):
        system = load(name, protocol=protocol, world="ideal")
        for trace in check(system, engine="reference").traces.values():
            sys.stdout.buffer.write(trace.dumps().encode())
"""


def test_traces_are_byte_identical_whatever_the_hash_seed() -> None:
    names = ("child-above-parent", "client-there-and-back", "overlap-queue")
    outputs = [
        subprocess.run(
            [sys.executable, "-c", SCRIPT, *names],
            check=True,
            capture_output=True,
            env={**os.environ, "PYTHONHASHSEED": seed},
        ).stdout
        for seed in ("0", "12345")
    ]
    assert outputs[0] == outputs[1]
    assert valid_text().encode() in outputs[0]


# ---- malformed files -----------------------------------------------------------------------------


def parse_error(text: str, where: str = "t.jsonl") -> str:
    """Return the one-line error for a malformed trace."""
    with pytest.raises(TraceError) as raised:
        loads(text, where)
    message = str(raised.value)
    assert message.isprintable()
    assert "; " in message
    return message


@pytest.mark.parametrize(
    ("line", "edit", "expected"),
    [
        (
            1,
            lambda d: d.update(format="roamcheck-trace/7"),
            "written by a newer version of roamcheck (format roamcheck-trace/7;",
        ),
        (1, lambda d: d.pop("format"), "format: missing; this version reads"),
        (1, lambda d: d.update(colour="red"), 'colour = "red": unknown key; keys are'),
        (1, lambda d: d.pop("engine"), "engine is missing"),
        (
            1,
            lambda d: d["scenario"]["network"].update(leaders=["b9"]),
            'scenario: [network] leaders = ["b9"]: b9 is not a broker',
        ),
        (1, lambda d: d["scenario"].update(readings={"queue": "sometimes"}), "scenario: "),
        (1, lambda d: d.update(scenario=3), "scenario: 3: not a table"),
        (1, lambda d: d.update(protocol="gossip"), 'protocol = "gossip": no such choice'),
        (
            1,
            lambda d: d.update(protocol="phoenix"),
            'protocol = "phoenix": phoenix does not support migrate',
        ),
        (1, lambda d: d.update(protocol=["modular"]), 'protocol = ["modular"]: no such choice'),
        (
            1,
            lambda d: d["readings"].update(queue="sometimes"),
            'readings.queue = "sometimes": no such choice',
        ),
        (1, lambda d: d["readings"].update(mood="good"), 'readings.mood = "good": unknown key'),
        (1, lambda d: d["assumptions"].update(bounce=1), "assumptions.bounce = 1: no such choice"),
        (
            1,
            lambda d: d["assumptions"].update(lossy=["PUB"]),
            'assumptions.lossy = ["PUB"]: differs from the scenario',
        ),
        (1, lambda d: d.update(property="happiness"), 'property = "happiness": no such choice'),
        (1, lambda d: d.update(property=None), "breach: a violation without a property"),
        (1, lambda d: d.update(breach=None), "breach: missing for eventual-quiescence"),
        (
            1,
            lambda d: d.update(property="delivered"),
            "loop = 7: a cycle needs a liveness property, got delivered",
        ),
        (1, lambda d: d["breach"].update(values=[]), "breach.values = []: not a table"),
        (
            1,
            lambda d: d["breach"]["values"].update({"a\n": "b"}),
            "breach.values: a name has unprintable characters",
        ),
        (1, lambda d: d["breach"].update(conjunct="a\nb"), r"not a single-line string"),
        (1, lambda d: d.update(loop=9), "loop = 9: not one of the 9 steps"),
        (1, lambda d: d.update(loop=-1), "loop = -1: invalid number"),
        (1, lambda d: d.update(loop=True), "loop = true: invalid number"),
        (1, lambda d: d.update(length=1.5), "length = 1.5: invalid number"),
        (1, lambda d: d.update(seed="a"), 'seed = "a": invalid number'),
        (1, lambda d: d.update(digest="A" * 32), "not a digest"),
        (2, lambda d: d.update(step=2), "step = 2: out of order; this line is step 1"),
        (2, lambda d: d.update(kind="teleport"), 'kind = "teleport": no such choice'),
        (2, lambda d: d.pop("kind"), "kind is missing"),
        (2, lambda d: d.pop("broker"), "broker is missing"),
        (2, lambda d: d.update(state="durable"), 'state = "durable": unknown key'),
        (2, lambda d: d.update(to=["b1"]), 'to = ["b1"]: not a string'),
        (2, lambda d: d.update(to="b 1"), 'to = "b 1": not a name'),
        (2, lambda d: d.pop("message"), "message is missing"),
        (2, lambda d: d.pop("digest"), "digest is missing"),
        (2, lambda d: d.update(message={"kind": "PUB"}), "message: event is missing"),
        (2, lambda d: d.update(message="PUB(e1)"), 'message = "PUB(e1)": not a table'),
        (6, lambda d: d.update(move="t0-0"), 'move = "t0-0": unknown key'),
    ],
)
def test_invalid_trace_field_is_reported_with_its_line(
    line: int, edit: Callable[[dict[str, Any]], object], expected: str
) -> None:
    assert parse_error(edited(line, edit)).startswith(f"t.jsonl:{line}: ")
    assert expected in parse_error(edited(line, edit))


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (lambda: "", "1: the line is empty"),
        (lambda: "\n", "1: the line is empty"),
        (lambda: "[]", "1: []: not an object"),
        (lambda: "roamcheck", "1: not JSON: Expecting value at column 1"),
        (lambda: "[" * 100_000, "1: the line is nested too deeply"),
        (lambda: '{"format": 1' + "0" * 5000 + "}", "1: not JSON: a number has too many digits"),
        (lambda: valid_text().replace('"loop": 7', '"loop": NaN'), "1: NaN is not a JSON number"),
        (
            lambda: valid_text().replace('"loop": 7', '"loop": 7, "loop": 7'),
            '1: duplicate key "loop"',
        ),
        (
            lambda: valid_text()[: valid_text().index("\n") + 1],
            "2: the trace is truncated: it ends after 0 of 9 steps",
        ),
        (
            lambda: "".join(valid_text().splitlines(keepends=True)[:5]),
            "6: the trace is truncated: it ends after 4 of 9 steps",
        ),
        (lambda: valid_text()[:-20], "10: not JSON: "),
        (
            lambda: valid_text() + valid_text().splitlines()[-1],
            "11: extra lines follow the trace's 9 steps",
        ),
        (lambda: valid_text() + "\n{}", "12: extra lines follow the trace's 9 steps"),
        (lambda: valid_text().replace("\n", "\n\n?", 3), "3: not JSON"),
        (lambda: valid_text().replace('"title": "', '"title": "\\ud800'), "1: scenario: "),
    ],
)
def test_malformed_trace_file_is_reported_with_its_line(
    text: Callable[[], str], expected: str
) -> None:
    assert f"t.jsonl:{expected}" in parse_error(text())


def test_trace_parse_error_escapes_control_characters_in_the_file_name() -> None:
    assert parse_error("", "a\nb\x1b[1m.jsonl").startswith("a\\nb\\x1b[1m.jsonl:1: ")


def test_trace_header_with_an_oversized_network_is_rejected() -> None:
    def large(data: dict[str, Any]) -> None:
        data["scenario"]["network"]["brokers"] = [
            "b1",
            "b2",
            "b3",
            "b4",
            *(f"x{k}" for k in range(3000)),
        ]
        data["scenario"]["network"]["leaders"] += [f"x{k}" for k in range(3000)]

    assert "3004 brokers and 2 clients; too many to replay" in parse_error(edited(1, large))


def test_trace_parser_accepts_crlf_and_byte_order_mark() -> None:
    assert (
        loads(valid_text().replace("\n", "\r\n"), "t")
        == loads("\ufeff" + valid_text().removesuffix("\n"), "t")
        == traces("child")["eventual-quiescence"]
    )


# ---- fuzzing -------------------------------------------------------------------------------------


def parse_or_reject(text: str) -> ScenarioRecording | None:
    """Assert that the text round-trips or gives a one-line error. Return the trace, if any."""
    try:
        trace = loads(text, "t.jsonl")
    except TraceError as error:
        message = str(error)
        assert message.startswith("t.jsonl:"), message
        assert message.isprintable(), message
        return None
    assert loads(dumps(trace), "t.jsonl") == trace
    return trace


@given(st.text(max_size=200))
def test_trace_parser_rejects_arbitrary_text_with_a_one_line_error(text: str) -> None:
    assert parse_or_reject(text) is None
    assert parse_or_reject(f'{{"format": "{FORMAT}", "scenario": {text}}}') is None


NAMES = st.sampled_from(["b1", "s1", "PUB", "deliver", "delivered"])
JSON = st.recursive(
    st.one_of(
        st.none(), st.booleans(), st.integers(-3, 12), st.floats(), st.text(max_size=4), NAMES
    ),
    lambda inner: st.one_of(
        st.lists(inner, max_size=2),
        st.dictionaries(st.sampled_from(["kind", "at", "x", "b1"]), inner, max_size=2),
    ),
    max_leaves=4,
)


def json_paths(data: Any, path: tuple[Any, ...] = ()) -> list[tuple[Any, ...]]:
    """Return the path to every value in JSON data."""
    items = (
        data.items()
        if isinstance(data, dict)
        else enumerate(data)
        if isinstance(data, list)
        else ()
    )
    return [path, *(nested for key, part in items for nested in json_paths(part, (*path, key)))]


@st.composite
def mutated_traces(draw: st.DrawFn) -> str:
    """A valid trace with a part replaced, removed or added, or with a character changed."""
    lines = valid_text().splitlines(keepends=True)
    number = draw(st.integers(0, len(lines) - 1))
    mutation = draw(st.sampled_from(["replace", "remove", "add", "characters", "line"]))
    if mutation == "characters":
        position = draw(st.integers(0, len(lines[number])))
        lines[number] = (
            lines[number][:position]
            + draw(st.text(max_size=3))
            + lines[number][position + draw(st.integers(0, 3)) :]
        )
    elif mutation == "line":
        lines[number : number + draw(st.integers(0, 1))] = draw(
            st.lists(st.sampled_from(lines), max_size=2)
        )
    else:
        data = json.loads(lines[number])
        *path, last = draw(st.sampled_from(json_paths(data)[1:]))
        table = data
        for key in path:
            table = table[key]
        if mutation == "remove":
            del table[last]
        elif mutation == "add" and isinstance(table, dict):
            table[draw(st.text(max_size=3))] = draw(JSON)
        else:
            table[last] = draw(JSON)
        lines[number] = json.dumps(data) + "\n"
    return "".join(lines)


@examples(300)
@given(mutated_traces())
def test_mutated_trace_round_trips_or_is_rejected(text: str) -> None:
    parse_or_reject(text)


def test_build_trace_rejects_a_property_that_holds() -> None:
    config = ideal_config(load_scenario("figure-1a"))
    with pytest.raises(ReplayMismatch, match="delivered holds at its end"):
        build_trace(
            ScenarioSystem(config), config.model(), Execution(), "delivered", engine="by hand"
        )


def test_trace_header_records_every_protocol() -> None:
    scenario = load_scenario("client-migration")
    for name in PROTOCOLS:
        config = ideal_config(scenario, protocol=name)
        if config.why_not_applicable() is None:
            trace = build_trace(
                ScenarioSystem(config), config.model(), Execution(), engine="by hand"
            )
            assert loads(trace.dumps(), "t").header.protocol == name
