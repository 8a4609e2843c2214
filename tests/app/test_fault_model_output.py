"""Results state the fault model and the bounds that they assumed."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from roamcheck import check, simulate
from roamcheck.app.cli.commands.sweeps.tables import print_fault_models
from support.commands import roamcheck
from support.fault_traces import pair
from support.sampling import search

EXAMPLES = Path(__file__).parents[2] / "examples" / "classes"


def few(b):
    return b.count < 3


@pytest.mark.parametrize(
    ("run", "options"),
    [(check, {}), (search, {"examples": 3, "strategy": "swarm"}), (simulate, {"runs": 3})],
)
def test_result_states_the_fault_model_with_the_final_tick(run, options):
    result = run(pair(crashes=1, latency=2), **options)
    for phrase in ("at most 1 crash, followed by a restart", "latency 0–2 s, tick 1 s"):
        assert phrase in result.to_json()["fault_model"]
        assert phrase in repr(result)
        assert phrase in result._repr_html_()


def test_failed_assertion_omits_the_assumptions_that_its_trace_does_not_use():
    with pytest.raises(AssertionError) as raised:
        check(pair(always=[few], losses=1)).assert_holds()
    assert "assumes" not in str(raised.value)


def test_capacity_is_named_only_if_it_was_exceeded():
    details = "no violation in runs that stay within capacity=2; exceeded on a→b"
    assert check(pair(capacity=2))["no_exception"].cells() == ("holds (bounded)", "", details)
    assert check(pair(capacity=3))["no_exception"].cells() == ("holds", "", "")


def test_unknown_verdict_names_the_capacity():
    reason = check(pair(capacity=1, always=[few]))["few"].reason
    assert reason == "no initial state is inside the bounds: capacity=1 (exceeded on a→b)"


@pytest.mark.parametrize(
    ("name", "axis", "phrase"),
    [
        ("mqtt_takeover", "disconnects=0..2", "at most 2 disconnects"),
        pytest.param(
            "lease", "latency=1,0.5", "latency 0–500 ms, tick 500 ms", marks=pytest.mark.slow
        ),
        ("deaf_leader", "one_way=True,False", "except through moves"),
    ],
)
def test_sweep_states_fault_models_and_its_traces_replay_in_a_new_process(
    name, axis, phrase, tmp_path
):
    pytest.importorskip("pyarrow")
    model, local = EXAMPLES / f"{name}.py", (tmp_path / "out", "--master", "none")
    assert phrase in roamcheck("sweep", model, "--set", axis, "--out", *local).stdout
    assert phrase in roamcheck("report", *local, "--json", tmp_path / "report.json").stdout
    summary = json.loads((tmp_path / "report.json").read_text())
    assert phrase in "; ".join(summary["combinations"][-1]["fault_model"])
    command = [sys.executable, "-m", "roamcheck", "replay", summary["causes"][0]["trace"]]
    replayed = subprocess.run([*command, "--model", model], capture_output=True, check=True)
    assert b"assumes: " in replayed.stdout


def test_a_sweep_states_its_stored_assumptions_in_words(capsys):
    stored = "order=fifo, losses={}, duplicates={{'a→b': 1, 'c': 2}}, early=0"
    rows = [{"label": f"n={n}", "fault_model": [stored.format(n)]} for n in (1, "ALL")]
    print_fault_models(rows, ["label"])
    printed = capsys.readouterr().out
    assert printed.startswith("assumes: FIFO links; no early timeouts\n")
    assert "at most 1 lost message" in printed
    assert "any number of lost messages" in printed
