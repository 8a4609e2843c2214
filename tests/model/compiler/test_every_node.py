"""`eventually_always` judges every node that a property ranges over."""

import pytest

from roamcheck import Network, Node, check


class Counter(Node):
    def __init__(self, limit):
        self.count = 0
        self.limit = limit

    def timers(self):
        return ["tick"] if self.count < self.limit else []

    def timeout(self, name):
        self.count += 1


def counts_to_two(node: Counter):
    return node.count == 2


def check_counters(stuck):
    """Check three counters. The one named `stuck` stops at 1, and the others at 2."""
    nodes = {name: Counter(1 if name == stuck else 2) for name in "abc"}
    return check(Network(nodes, eventually_always=[counts_to_two]))


@pytest.mark.parametrize("stuck", ["a", "b", "c"])
def test_any_stuck_node_violates_eventually_always(stuck):
    check_counters(stuck).assert_violated("counts_to_two")


def test_eventually_always_holds_if_no_node_is_stuck():
    check_counters(stuck=None).assert_holds()
