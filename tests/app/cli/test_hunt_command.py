"""`hunt` passes if no run fails, and never if that is in doubt."""

import json
from dataclasses import replace

import pytest

from roamcheck import hunt
from roamcheck.checker.core.results.result import PropertyResult
from roamcheck.checker.questions.hunt_verdict import HuntVerdict
from roamcheck.checker.verdicts.gate import Gate
from roamcheck.checker.verdicts.verdict import Unknown
from support.commands import roamcheck
from support.contract import FOLDER
from support.endings import closing

GRAPHS = FOLDER / "graphs.py"
SMALL = {"nodes": 2, "examples": 2, "strategy": "swarm"}


def test_a_hunt_without_a_failure_passes_as_a_sample(tmp_path):
    done = roamcheck("hunt", GRAPHS, "--seeds=2", "--json=out", cwd=tmp_path)
    record = json.loads((tmp_path / "out").read_text())
    assert (done.returncode, record["exit_code"], record["hunt"]["nodes"]) == (0, 0, [2, 32])
    assert "not a proof" in done.stdout
    assert record["properties"]["in_step"]["verdict"] == "holds-within"


def test_the_function_passes_too():
    assert hunt(GRAPHS, **SMALL).assert_holds().judged_runs["in_step"] == 2


def test_a_failing_run_fails_the_hunt():
    result = hunt(GRAPHS, params={"forgets": True}, nodes=4, first=True)
    assert result.exit_code == 1
    with pytest.raises(AssertionError, match="in_step is violated"):
        result.assert_holds()


def test_a_doubt_fails_a_hunt_unless_it_is_accepted():
    assert hunt(GRAPHS, steps=1, strict=False, **SMALL).ok
    doubted = hunt(GRAPHS, steps=1, **SMALL)
    assert doubted.exit_code == 3
    assert closing(str(doubted)).text.startswith("NOT PASSED [unfinished-run")
    with pytest.raises(AssertionError, match="unfinished-run"):
        doubted.assert_holds()


def test_no_run_an_interrupt_or_an_unconfirmed_failure_never_passes():
    found = hunt(GRAPHS, **SMALL).found

    def code(**changes):
        return HuntVerdict.of(replace(found, **changes), Gate()).exit_code

    assert code(stats=replace(found.stats, examples=0)) == 3
    assert code(stats=replace(found.stats, interrupted=True)) == 130
    unknown = {"in_step": PropertyResult(Unknown("not confirmed"))}
    assert code(properties=unknown, failing_runs={"in_step": 1}) == 3


@pytest.mark.parametrize(
    "words", [["peers-b", "--nodes=3"], [GRAPHS, "--brokers=3"], ["--nodes=3"]]
)
def test_the_two_kinds_of_hunt_do_not_mix(words):
    done = roamcheck("hunt", *words)
    assert (done.returncode, "--brokers" in done.stderr) == (2, True)
