"""The library examples have their documented verdicts, and the h2 reproducers still fail."""

import doctest
from pathlib import Path

import libraries
import pytest
from doc_parts.tables import load_results

from roamcheck import RoamcheckError, check, load, replay

ROOT = Path(__file__).parents[2]
HTTP2 = ROOT / "examples" / "http2.py"
WEBSOCKET = ROOT / "examples" / "websocket_close.py"
FINDINGS = ROOT / "docs" / "findings" / "scripts" / "h2_rejects.txt"


def test_h2_reproducers_raise_the_documented_errors_without_roamcheck():
    examples = doctest.DocTestParser().get_examples(FINDINGS.read_text(encoding="utf-8"))
    assert sum(example.exc_msg is not None for example in examples) == 3
    assert not any("roamcheck" in example.source for example in examples)
    result = doctest.testfile(str(FINDINGS), module_relative=False, encoding="utf-8", verbose=False)
    assert result.failed == 0


@pytest.mark.parametrize(
    ("params", "error"),
    [
        pytest.param(
            {"client": "reset", "server": "push"}, "missing mandatory", marks=pytest.mark.slow
        ),
        pytest.param(
            {"client": "shrink", "server": "data"}, "window shrunk below 0", marks=pytest.mark.slow
        ),
        ({"client": "nopush", "server": "push", "eager": True}, "Received pushed stream"),
    ],
)
def test_http2_example_finds_each_h2_failure_with_a_replayable_trace(params, error, tmp_path):
    failure = check(load(HTTP2, params=params), first=True).failure
    assert error in str(failure)
    failure.trace.save(tmp_path / "trace.jsonl")
    assert replay(tmp_path / "trace.jsonl", HTTP2).length == failure.trace.length


@pytest.mark.parametrize(
    "params", [{}, pytest.param({"client": "nopush", "server": "push"}, marks=pytest.mark.slow)]
)
def test_http2_example_holds_without_the_failing_actions(params):
    check(load(HTTP2, params=params)).assert_holds()


def test_http2_example_rejects_an_unknown_action():
    with pytest.raises(RoamcheckError, match="got 'rest'"):
        load(HTTP2, params={"client": "rest"})


def test_websocket_closing_leads_to_closed():
    result = check(load(WEBSOCKET, params={"frames": 1})).assert_holds()
    assert "vacuous" not in result["closing leads to closed"].to_json()


@pytest.mark.parametrize("index", range(len(libraries.BUGS)))
def test_benchmark_accepts_a_release_pair_only_if_it_shows_the_fix(index):
    bug, pair = libraries.BUGS[index], load_results("libraries")["pairs"][index]
    assert (pair["old"]["version"], pair["fixed"]["version"]) == (bug.old, bug.fixed)
    libraries.require_fix(bug, pair["old"], pair["fixed"])
    for release in (pair["old"], pair["fixed"]):
        with pytest.raises(SystemExit, match="expected"):
            libraries.require_fix(bug, release, release)
