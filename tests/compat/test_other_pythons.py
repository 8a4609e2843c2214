"""Traces replay, and states are counted alike, in every version of Python."""

import json

import pytest

import roamcheck
from roamcheck.nodes.errors import ReplayMismatch
from support.stored import SAMPLES

FOLDER = SAMPLES / "pythons"
MODEL = FOLDER / "model.py"
STATES = {"loop": 31, "fork": 31, "product": 31, "frozen": 15}


def edited(folder, name, edit):
    """Write a copy of a sample that no Python takes for its own, after `edit(header, steps)`."""
    header, *steps = map(json.loads, (FOLDER / name).read_text(encoding="utf-8").splitlines())
    header["python"] = "3.0"
    edit(header, steps)
    path = folder / name
    path.write_text("".join(json.dumps(line) + "\n" for line in [header, *steps]), encoding="utf-8")
    return path


@pytest.mark.parametrize("python", ["3.11", "3.15"])
@pytest.mark.parametrize("source", STATES)
def test_trace_replays_whichever_python_wrote_it(source, python):
    trace = roamcheck.replay(FOLDER / f"{source}.{python}.jsonl", MODEL)
    assert trace.property == "unfinished"


@pytest.mark.parametrize("source", STATES)
def test_number_of_states_is_that_of_other_pythons(source):
    result = roamcheck.check(roamcheck.load(MODEL, params={"source": source}))
    assert result.stats.states == STATES[source]


@pytest.mark.parametrize("source", ["loop", "fork"])
@pytest.mark.parametrize("way", [{}, {"way": "2"}])
def test_outcomes_and_messages_may_be_numbered_differently(tmp_path, source, way):
    def renumber(_, steps):
        for step in steps:
            step.pop("way", None)
            step.pop("which", None)
        steps[0] |= way

    trace = roamcheck.replay(edited(tmp_path, f"{source}.3.11.jsonl", renumber), MODEL)
    assert trace.states[-1].nodes["a"].received == [1, 0]
    assert trace.states[-1].nodes["a"].read[-1] == 1


def test_different_state_is_noticed_in_another_python(tmp_path):
    def repeat_a_state(header, _):
        header["portable_digests"][2] = header["portable_digests"][1]

    with pytest.raises(ReplayMismatch, match="differs from the recorded one"):
        roamcheck.replay(edited(tmp_path, "loop.3.11.jsonl", repeat_a_state), MODEL)


def test_missing_portable_digest_is_a_mismatch(tmp_path):
    path = edited(tmp_path, "loop.3.11.jsonl", lambda header, _: header["portable_digests"].pop())
    with pytest.raises(ReplayMismatch, match="differs from the recorded one"):
        roamcheck.replay(path, MODEL)
