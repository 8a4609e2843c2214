"""The stored form of `Learned`, and how two records are merged."""

from roamcheck.checker.support.storage.branch_limits import as_branch_limits, from_branch_limits
from roamcheck.nodes.learned import NOTHING_LEARNED, Learned

STORED = {
    "deliver": 3,
    "distinct messages on an unordered channel": 4,
    "live connections between two nodes": 2,
    "connections between two nodes": 5,
    "nodes that open or close links": 1,
    "moves that reset a node": 1,
    "unretrieved exceptions": 1,
    "changes of class by Follower": 1,
    "changes of class that add timeout": 1,
    "dict order of Cache": 1,
    "properties that change their arguments": 1,
    "properties that may read dict order": 1,
    "whole values for the symmetry of agreement": 1,
    "explicit duplicates": 1,
    "persistent messages": 1,
    "the tick divides 250": 1,
    "the tick divides 1000": 1,
    "durations may be widened": 1,
    "microseconds in the longest duration": 60_000_000,
    "the widened tick is at most 500": 1,
    "ticks that a long timer counts": 16,
    "durations are not widened": 1,
    "clock of a: b: level": 2,
}


def test_every_field_is_stored_under_the_key_that_releases_use():
    learned = from_branch_limits(STORED)
    assert all(value != getattr(NOTHING_LEARNED, name) for name, value in vars(learned).items())
    assert learned.outcomes == {"deliver": 3}
    assert learned.durations == {250, 1000}
    assert learned.runtime_settings == {("a: b", "level"): 2}
    assert as_branch_limits(learned) == STORED


def test_defaults_are_not_stored():
    assert as_branch_limits(NOTHING_LEARNED) == {}
    assert from_branch_limits({}) == NOTHING_LEARNED


def test_the_value_of_a_flag_is_ignored():
    assert from_branch_limits({"explicit duplicates": 2}) == Learned(explicit_duplicates=True)


def test_merging_withdraws_no_fact():
    a = Learned(outcomes={"act": 4, "deliver": 2}, horizon=8, durations=frozenset({2}))
    b = Learned(outcomes={"act": 2}, horizon=4, durations=frozenset({3}), has_dialling=True)
    both = Learned(outcomes=a.outcomes, horizon=8, durations=frozenset({2, 3}), has_dialling=True)
    assert a | b == b | a == both
