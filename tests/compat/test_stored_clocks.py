"""A trace replays with the uptimes that it was saved with. 0.8.0 wrote `old-old.jsonl`."""

from pathlib import Path

import pytest

import roamcheck

SAMPLES = Path(__file__).parent / "samples" / "clocks"
MODEL = str(SAMPLES / "uptimes.py")
AGES = ["old-old", "fresh-fresh", "young-young", "fresh-old"]


@pytest.mark.parametrize("ages", AGES)
def test_a_stored_trace_keeps_its_uptimes_if_it_is_saved_again(ages, tmp_path):
    roamcheck.replay(SAMPLES / f"{ages}.jsonl", MODEL).save(tmp_path / "again.jsonl")
    assert roamcheck.replay(tmp_path / "again.jsonl", MODEL).warnings == ()


@pytest.mark.parametrize("ages", AGES)
def test_a_hunt_draws_each_mix_of_uptimes(ages):
    result = roamcheck.hunt(MODEL, nodes=3, params={"ages": ages}, examples=100, first=True)
    assert result["has_other_ages"].trace
