"""A check of programs whose draws were only partly tried goes on with runs of real values."""

import pytest

from roamcheck import replay
from roamcheck.checker.hunts.networks import real_runs
from support.one_program import OneProgram

NARROW = "0.1 < [random.triangular()][0] < 0.3"
SEARCHES = pytest.mark.parametrize("options", [{}, {"deviations": 0}], ids=["states", "deviations"])


@pytest.fixture(autouse=True)
def enough_runs(monkeypatch):
    monkeypatch.setattr(real_runs, "PROGRAM_RUNS", 30)


@SEARCHES
@pytest.mark.parametrize("bug", [NARROW, "len({uuid.uuid4().int // 2**126 for _ in 'ab'}) == 1"])
def test_a_bug_that_needs_an_untried_value_fails_and_replays(bug, options, tmp_path):
    program = OneProgram(f"self.result = {bug}", "not subject.result")
    trace = program.check(tmp_path, first=True, **options)["as_expected"].trace
    trace.save(tmp_path / "trace.jsonl")
    assert replay(tmp_path / "trace.jsonl", program.write(tmp_path)).length == trace.length


@SEARCHES
def test_a_pass_is_bounded_and_states_its_runs(options, tmp_path):
    result = OneProgram("self.result = uuid.uuid4()").check(tmp_path, **options)
    assert result.passes_strict
    assert "30 runs with real random values" in str(result)
    assert (result.stats.real_runs.runs, result["as_expected"].bounded) == (30, True)


def test_a_draw_whose_values_are_all_tried_needs_no_runs(tmp_path):
    assert OneProgram("self.result = random.randrange(3)").check(tmp_path).stats.real_runs is None


def test_the_runs_keep_within_the_deviations(tmp_path):
    body = """
        await asyncio.sleep(1)
        uuid.uuid4()
        assert self.choose([0, 1]) + self.choose([0, 1]) < 2
    """
    assert OneProgram(body).check(tmp_path, deviations=1).ok
    assert not OneProgram(body).check(tmp_path, deviations=2).ok
