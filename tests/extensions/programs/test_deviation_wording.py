"""A counterexample begins with its deviations, and folds only what is idle."""

import asyncio
import json
import re
import time
from dataclasses import replace

import pytest

from roamcheck import Network, Program, check
from roamcheck.checker.verdicts.deviation import Deviation, DeviationKind, Postponed
from support import deviating
from support.commands import roamcheck
from support.deviating import deviating_trace
from support.tables import sample

MODEL = f"{deviating.__file__}:chat"
TIMER = r"client's 1 s timer from deviating.py:\d+"


@pytest.mark.parametrize(
    ("flaw", "sentence"),
    sample(
        [
            ("delay", f"b'<b>' from client to server is delayed by 1 s, so {TIMER} fires first"),
            (
                "overlap",
                f"b'<b>' from server to client is delayed by 1 s, and {TIMER} fires while client is"
                " still busy with it",
            ),
            ("fault", "server crashes"),
            ("choice", "client chooses True among False, True"),
            ("merge", r"several writes arrive as one: b'<b>!' from \w+ to \w+"),
        ],
        rows=2,
    ),
)
def test_each_deviation_is_one_sentence(flaw, sentence):
    (deviation,) = deviating_trace(flaw).deviation_texts
    assert re.fullmatch(sentence, deviation.text)


def test_a_failure_without_deviations_says_so():
    assert str(deviating_trace("none")).startswith("this is the natural run")


def test_a_trace_may_end_before_a_deviation_does():
    trace = deviating_trace()
    for kind in DeviationKind:
        for postponed in (None, Postponed("deliver", (), step=99)):
            steps = 0, trace.length, trace.length + 1
            deviations = tuple(Deviation(kind, step, 1, postponed) for step in steps)
            assert len(replace(trace, deviations=deviations).deviation_texts) == 2


@pytest.fixture(scope="module")
def reported(tmp_path_factory):
    folder = tmp_path_factory.mktemp("traces")
    done = roamcheck("check", MODEL, "--deviations=1", "--first", "--traces", folder, "--json=-")
    return json.loads(done.stdout)["properties"]["calm"]


@pytest.mark.slow
def test_replay_tells_the_same_story_and_can_unfold_it(reported):
    (deviation,) = reported["deviations"]
    folded = roamcheck("replay", reported["trace"], "--model", MODEL).stdout
    assert f"{deviation['text']} (step 15) 0 the programs start" in " ".join(folded.split())
    assert "   …  steps 4–5 repeat 3 more times (steps 6–11)\n  12  " in folded
    assert "--to steps" in folded
    whole = roamcheck("replay", reported["trace"], "--model", MODEL, "--to", "steps").stdout
    assert re.findall(r"^ +(\d+)  ", whole, re.MULTILINE) == [*map(str, range(16))]


@pytest.mark.parametrize(
    "damage", [{"kind": []}, {"step": -1}, {"seconds": "1"}, {"postponed": {}}]
)
def test_damaged_deviations_are_refused(reported, damage, tmp_path):
    with open(reported["trace"]) as file:
        header, *steps = map(json.loads, file)
    header["deviations"][0] |= damage
    path = tmp_path / "damaged.jsonl"
    path.write_text("".join(f"{json.dumps(line)}\n" for line in [header, *steps]))
    done = roamcheck("replay", path, "--model", MODEL)
    assert done.returncode == 2
    assert "deviations = " in done.stderr


class Punctual(Program):
    async def main(self):
        until = time.monotonic() + 3
        await asyncio.sleep(2)
        assert time.monotonic() < until


def test_a_late_timer_does_not_overtake_itself():
    result = check(Network({"a": Punctual()}), deviations=1, workers=1)
    (deviation,) = result.traces["no_exception"].deviation_texts
    assert re.fullmatch(r"a's 2 s timer from \S+ is delayed by \S+ s", deviation.text)
