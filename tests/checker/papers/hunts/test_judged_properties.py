import pytest

import roamcheck


@pytest.mark.parametrize(("steps", "judged", "exit_code"), [(1, 0, 3), (None, 2, 0)])
def test_a_strict_hunt_needs_a_run_that_comes_to_rest(steps, judged, exit_code):
    result = roamcheck.hunt(
        protocol="mft-pubsub-r", brokers=3, examples=2, steps=steps, strict=True
    )
    assert (result.judged_runs["delivered"], result.exit_code) == (judged, exit_code)
    assert result.judged_runs["well-formed"] == 2
