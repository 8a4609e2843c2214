"""A `pubsub` trace replays with the judge that recorded it."""

from pathlib import Path

import pytest

from roamcheck import replay

SAMPLES = Path(__file__).parent / "samples" / "0.14.0" / "unsubscriptions"


@pytest.mark.parametrize(("model", "name"), [("stale", "no_duplicate"), ("deaf", "no_unwanted")])
def test_a_trace_with_an_unsubscription_replays(model, name):
    trace = replay(SAMPLES / f"{model}.{name}.jsonl", f"{SAMPLES / 'stale.py'}:{model}")
    assert (trace.property, [*trace.warnings]) == (name, [])
