"""The verdicts of whole programs, with and without their planted bugs."""

from pathlib import Path

import pytest

from roamcheck import check, load
from support.tables import sample

MODELS = Path(__file__).parent / "models"


def violated(model, **parameters):
    """Return the names of the properties that fail. All others must hold."""
    result = check(load(MODELS / f"{model}.py", params=parameters))
    verdicts = {name: each.status for name, each in result.properties.items()}
    assert set(verdicts.values()) <= {"holds", "violated"}, result
    return [name for name, verdict in verdicts.items() if verdict == "violated"]


@pytest.mark.parametrize(
    ("parameters", "expected"),
    sample(
        [
            ({}, []),
            ({"overlaps": 1}, []),
            ({"bug": "leak"}, ["unlocked"]),
            ({"bug": "release", "clients": 3}, ["exclusive"]),
        ],
        rows=1,
        seed=8,
    ),
    ids=str,
)
def test_lock_service(parameters, expected):
    assert violated("lock_service", **parameters) == expected


@pytest.mark.parametrize(("durable", "expected"), [(True, []), (False, ["at_most_once"])])
def test_a_client_that_reconnects_pays_twice_unless_the_server_remembers(durable, expected):
    assert violated("reconnecting_client", durable=durable) == expected
