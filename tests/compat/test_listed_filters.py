"""Logs and network traces from before the repair listed filters still open, or name the fix."""

import json
import shutil

import pytest

from roamcheck import replay, validate
from roamcheck.checker.logs.validation import Conformance
from roamcheck.model.runtime.codec import MessageCodec
from roamcheck.nodes.errors import ReplayMismatch
from roamcheck.spec.messages import Sub
from support.stored import SAMPLES

OLD = SAMPLES / "0.13.0"
NEW_LOGS = SAMPLES / "listed-filters" / "logs"


def replay_bundled(network, name):
    return replay(OLD / "bundled-traces" / f"{network}.{name}.jsonl", f"{OLD}/bundled.py:{network}")


@pytest.mark.parametrize(("network", "name"), [("phoenix", "no_loss"), ("repair", "in_order")])
def test_a_network_trace_that_the_fix_does_not_affect_replays(network, name):
    trace = replay_bundled(network, name)
    assert trace.violation is not None
    assert trace.warnings == ()


def test_a_network_trace_that_the_fix_changes_names_it():
    with pytest.raises(ReplayMismatch, match=r"predates a correction .* step 10.* other filters"):
        replay_bundled("filters", "learns_filters_together")


def test_logs_that_the_fix_changes_name_it():
    result = validate(OLD / "stranger-logs")
    assert result.verdict is Conformance.NONE
    assert "other filters" in result.to_json()["correction"]
    assert result.correction in repr(result)


def test_logs_with_lists_are_a_run():
    result = validate(NEW_LOGS)
    assert (result.verdict, result.correction) == (Conformance.RUN, None)


def test_a_list_that_is_missing_from_new_logs_is_a_mismatch(tmp_path):
    folder = shutil.copytree(NEW_LOGS, tmp_path / "logs")
    log = folder / "s1.ndjson"
    events = [json.loads(line) for line in log.read_text().splitlines()]
    sends = [m for event in events for m in event.get("sends", {}).get("b2", ()) if "others" in m]
    del sends[0]["others"]
    log.write_text("".join(json.dumps(event) + "\n" for event in events))
    result = validate(folder)
    assert (result.verdict, result.correction) == (Conformance.NONE, None)


def test_a_network_sends_a_sub_without_a_list_as_before():
    codec = MessageCodec([Sub])
    former = {"kind": "Sub", "filter": "f", "subscriber": "s", "t": 1, "h": 0}
    assert codec.encode(Sub("f", "s", 1)) == former
    assert codec.decode(former) == Sub("f", "s", 1)
    listed = Sub("f", "s", 1, others=("g",))
    assert codec.decode(codec.encode(listed)) == listed
