"""The normal form keeps each event that a property needs, even if only that property is checked.

With all properties selected, one rule can cover for another that is missing.
"""

from dataclasses import replace

import pytest

from roamcheck.checker.engines.normal_form import NormalForm
from roamcheck.checker.papers.families.hunt import make_hunt
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.checker.papers.normal.form import READS_RECORDS, EventRules, Marks
from roamcheck.spec.state import Publisher, Subscriber

SUBSCRIBER = Subscriber("s1", "b1", True, ("f1",), sent=1, asked=("f1",), owed=(), received=())
# The property, the published events, and the subscriber's records that violate it.
VIOLATIONS = [
    ("delivered", ("e1",), {"owed": ("e1",)}),
    ("eventual-delivery", ("e1",), {"owed": ("e1",)}),
    ("no-duplicate", ("e1",), {"received": ("e1", "e1")}),
    ("no-replay", ("e1",), {"received": ("e1",), "unwanted": ("e1",)}),
    ("no-phantom", (), {"received": ("e1",)}),
    ("no-phantom", ("e1",), {"received": ("e1",), "asked": ()}),
    ("publisher-order", ("e1", "e2"), {"received": ("e2", "e1")}),
]


@pytest.fixture(scope="module")
def layout():
    return Hunter(make_hunt(brokers=range(1, 2))).layout


def normalized(layout, state, properties):
    events = EventRules(layout, ("e1", "e2"), Marks(), properties)
    return [*NormalForm(rules=[*events.rules()], marks=events.marks).of(state)]


@pytest.mark.parametrize(("name", "published", "records"), VIOLATIONS)
def test_a_violation_is_not_erased(layout, name, published, records):
    state = [Publisher("p1", "b1", True, published), replace(SUBSCRIBER, **records)]
    assert normalized(layout, state, [name]) == state
    assert normalized(layout, state, []) != state


def test_each_property_of_records_has_a_row():
    assert {name for name, *_ in VIOLATIONS} == READS_RECORDS
