"""The second search tries as many early timeouts as the code can count."""

from dataclasses import replace

import pytest

from roamcheck import check, hunt, probability
from roamcheck.checker.core import second_search
from tests.checker.core import counting_models as models
from tests.support.commands import roamcheck


@pytest.mark.parametrize(
    ("keywords", "count"),
    [
        ({"misses": 2}, 2),
        ({"misses": 5}, 5),
        ({"misses": 3, "pings": 4, "primaries": 2}, 3),
        ({"misses": 1, "pings": 1, "backups": 3}, 3),
        ({"misses": 2, "pings": 2, "backups": 2}, 4),
    ],
    ids=str,
)
def test_the_advice_names_the_fewest_timeouts_that_fail(keywords, count):
    network = models.pings(**keywords)
    result = check(network)
    assert result.exit_code == 3
    assert f"write early_timeouts={count} to" in result.warnings[0]
    assert check(replace(network, early_timeouts=count))[models.trusted].failed
    assert check(replace(network, early_timeouts=count - 1)).ok


def test_a_pass_states_how_many_were_tried(monkeypatch):
    monkeypatch.setattr(second_search, "MAX_EARLY_TIMEOUTS", 3)
    result = check(models.pings(misses=4))
    assert (result.exit_code, result.warnings) == (0, ())
    assert "more than 3 early timeouts" in str(result)


def test_each_property_gets_its_own_number():
    def patient(b0):
        return b0.missed["p0"] < 2

    result = check(replace(models.pings(misses=3), always=[models.trusted, patient]))
    advice = {each.subject: each for each in result.warnings}
    assert "early_timeouts=1 " in advice["patient"]
    assert "early_timeouts=3 " in advice["trusted"]


def test_an_unfinished_search_of_code_that_counts_is_a_doubt():
    result = check(models.pings(misses=5), max_states=500)
    assert result.exit_code == 3
    assert "grew too large" in result.warnings[0]


def test_code_that_only_repeats_its_message_needs_no_large_search():
    result = check(models.repeats(), max_states=1_000)
    assert (result.exit_code, result.warnings) == (0, ())
    assert "early timeouts" in str(result)


def test_a_scope_counts_too_and_its_trace_replays(tmp_path):
    model = f"{models.__file__}:pings_on"
    done = roamcheck("check", model, "--nodes", "2", cwd=tmp_path)
    assert done.returncode == 3
    assert "early_timeouts=3" in done.stderr
    (path,) = tmp_path.rglob("*.jsonl")
    assert "is violated" in roamcheck("replay", path, "--model", model, cwd=tmp_path).stdout


def test_a_hunt_counts_too():
    result = hunt(lambda: models.pings(misses=5), examples=20, seed=0)
    assert (result.exit_code, [*result.warning_traces]) == (3, ["trusted.early_timeouts"])


def test_a_probability_counts_too():
    def few(net):
        return len(net.in_flight) < 3

    result = probability(replace(models.pings(misses=3, pings=3), always=[few]), loss=0.1)
    assert any("early_timeouts=2 " in each for each in result.warnings)
