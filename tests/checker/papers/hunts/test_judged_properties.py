import pytest

import roamcheck


@pytest.mark.parametrize(("steps", "judged", "exit_code"), [(1, 0, 3), (None, 2, 0)])
def test_a_hunt_needs_a_run_that_comes_to_rest(steps, judged, exit_code):
    result = roamcheck.hunt(protocol="mft-pubsub-r", brokers=3, examples=2, steps=steps)
    assert (result.judged_runs["delivered"], result.exit_code) == (judged, exit_code)
    assert result.judged_runs["well-formed"] == 2


def test_runs_without_an_event_do_not_judge_duplicates():
    result = roamcheck.hunt(
        protocol="mft-pubsub-r", brokers=3, examples=1, steps=1, properties="no-duplicate"
    )
    assert (result.judged_runs["no-duplicate"], result.exit_code) == (0, 3)
