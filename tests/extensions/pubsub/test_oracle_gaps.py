"""Takeovers, ignored unsubscriptions and endless retries do not pass."""

from pathlib import Path

import pytest

from roamcheck import check

MODELS = Path(__file__).with_name("pubsub_filters.py")
SMALL = {"brokers": 1, "events": 1, "topics": "a"}


@pytest.mark.parametrize(
    ("name", "kinds", "fails"),
    [
        ("forgetful", "client-move", False),
        ("forgetful", "reconnect", True),
        ("careful", "reconnect", False),
        ("correct", "subscribe", False),
        ("never_adds", "subscribe", True),
        ("widened", "subscribe", True),
    ],
)
def test_service_resumes(name, kinds, fails):
    result = check(f"{MODELS}:{name}", params=SMALL | {"kinds": kinds}, max_states=50_000)
    assert result["service_resumes"].failed if fails else result["service_resumes"].ok


def test_an_unwanted_event_is_a_warning_unless_its_property_is_selected():
    result = check(f"{MODELS}:never_drops", params=SMALL)
    assert result.is_refused
    result = check(f"{MODELS}:never_drops", params=SMALL, properties=["no_unwanted"])
    assert result["no_unwanted"].failed


def test_a_model_without_moves_passes():
    assert check(f"{MODELS}:correct", params=SMALL | {"moves": 0}).ok
