"""Counterexamples that were right before a correction of the network semantics still replay."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from roamcheck import ReplayMismatch, replay

SAMPLES = Path(__file__).parent / "samples" / "c5a61bd" / "networks"
SETS = Path(__file__).parent / "samples" / "0.16.0" / "sets"
LENGTHS = {
    "origins": 1,
    "idle_at_rest": 1,
    "idle_in_cycle": 2,
    "namesakes": 2,
    "function_move": 2,
    "repeated_request": 3,
    "discarded_request": 3,
}


@pytest.mark.parametrize("name", LENGTHS)
def test_trace_saved_before_a_fix_to_network_semantics_still_replays(name):
    trace = replay(SAMPLES / f"{name}.small.jsonl", f"{SAMPLES / 'models.py'}:{name}")
    assert (trace.property, trace.length) == ("small", LENGTHS[name])


@pytest.mark.parametrize("name", LENGTHS)
def test_replay_of_an_old_network_trace_rejects_a_wrong_state_digest(name, tmp_path):
    text = (SAMPLES / f"{name}.small.jsonl").read_text()
    digest = json.loads(text.splitlines()[1])["digest"]
    (tmp_path / "trace.jsonl").write_text(text.replace(digest, "0" * 16))
    with pytest.raises(ReplayMismatch, match="differs from the recorded one"):
        replay(tmp_path / "trace.jsonl", f"{SAMPLES / 'models.py'}:{name}")


@pytest.mark.parametrize(("bug", "length"), [("keeps", 10), ("raises", 10), ("remembers", 11)])
def test_aodv_counterexample_of_the_release_still_replays(bug, length):
    example = Path(__file__).parents[2] / "examples" / "aodv.py"
    assert replay(SAMPLES / f"aodv.{bug}.jsonl", str(example)).length == length


def test_trace_with_library_values_replays_although_they_have_gained_fields():
    assert replay(SAMPLES / "library.small.jsonl", str(SAMPLES / "library.py")).length == 3


@pytest.mark.parametrize(("name", "length"), [("crossing", 4), ("subclass", 4), ("skipped", 3)])
def test_aodv_trace_replays_past_a_corrected_step(name, length):
    trace = replay(SAMPLES / f"routers.{name}.jsonl", str(SAMPLES / "routers.py"))
    assert trace.length == length
    (warning,) = trace.warnings
    assert "step 3" in warning
    assert "AODV router" in warning


def test_trace_of_the_corrected_aodv_bug_names_the_correction():
    with pytest.raises(ReplayMismatch, match=r"never_stalls holds.*AODV router"):
        replay(SAMPLES / "routers.stalled.jsonl", str(SAMPLES / "routers.py"))


def test_aodv_correction_does_not_excuse_a_wrong_digest(tmp_path):
    text = (SAMPLES / "routers.crossing.jsonl").read_text()
    digest = json.loads(text.splitlines()[3])["digest"]
    (tmp_path / "trace.jsonl").write_text(text.replace(digest, "0" * 16))
    with pytest.raises(ReplayMismatch, match=r"step 3: .* differs from the recorded one"):
        replay(tmp_path / "trace.jsonl", str(SAMPLES / "routers.py"))


DIALS = Path(__file__).parent / "samples" / "0.2.0"


def test_tcp_trace_with_a_reconnect_replays_unchanged():
    trace = replay(DIALS / "redial.once.jsonl", f"{DIALS / 'dials.py'}:redial")
    assert trace.property == "once"
    assert not any("correction" in warning for warning in trace.warnings)


def test_tcp_trace_replays_past_a_crossing_dial():
    trace = replay(DIALS / "crossing.deaf.jsonl", f"{DIALS / 'dials.py'}:crossing")
    assert "makes a second connection" in trace.warnings[0]


def test_trace_that_needs_a_dropped_crossing_dial_names_the_correction():
    with pytest.raises(ReplayMismatch, match=r"step 1, relink.*makes a second connection"):
        replay(DIALS / "crossing.both_heard.jsonl", f"{DIALS / 'dials.py'}:crossing")


@pytest.mark.parametrize("name", ["unpacker", "popper", "starter"])
def test_trace_in_one_order_of_a_set_replays_among_all_orders(name):
    trace = replay(SETS / f"{name}.undecided.jsonl", f"{SETS / 'sets.py'}:{name}")
    assert (trace.property, trace.length) == ("undecided", 2)


def test_trace_of_a_program_replays_in_the_order_of_its_hash_seed():
    command = "replay", SETS / "looper.undecided.jsonl", "--model", f"{SETS / 'sets.py'}:looper"
    done = subprocess.run([sys.executable, "-m", "roamcheck", *command], capture_output=True)
    assert (done.returncode, b"picked='z'" in done.stdout) == (0, True)


@pytest.mark.parametrize("kind", ["node", "program"])
def test_trace_replays_with_the_values_that_its_release_tried_for_draws(kind, tmp_path):
    folder = Path(__file__).parent / "samples" / "0.17.0" / "draws"
    model = f"{folder / 'short.py'}:{kind}"
    trace = replay(folder / f"{kind}.jsonl", model)
    assert (trace.property, trace.warnings) == ("never_zero", ())
    (tmp_path / "again.jsonl").write_text(trace.dumps())
    assert replay(tmp_path / "again.jsonl", model).length == trace.length
