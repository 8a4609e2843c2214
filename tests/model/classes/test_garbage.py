"""A search frees its copies of nodes, although the engines disable the garbage collector."""

import gc

import pytest

from roamcheck import Network, Node, check
from roamcheck.model.classes.table import MIN_RUNS_PER_COLLECTION, LocalStateTable

STEPS = 5 * MIN_RUNS_PER_COLLECTION


class Counter(Node):
    def __init__(self, has_cycle):
        self.count = 0
        self.me = self if has_cycle else None

    def actions(self):
        return ["add"] if self.count < STEPS else []

    def act(self, action):
        self.count += 1


@pytest.mark.parametrize(("has_cycle", "limit"), [(False, 10), (True, 3 * MIN_RUNS_PER_COLLECTION)])
def test_copies_of_a_node_do_not_pile_up(has_cycle, limit, monkeypatch):
    handle = LocalStateTable.handle
    counts = []

    def counting(table, state, call):
        if len(table.states) == STEPS:
            counts.append(sum(type(each) is Counter for each in gc.get_objects(0)))
        return handle(table, state, call)

    monkeypatch.setattr(LocalStateTable, "handle", counting)
    assert check(Network({"counter": Counter(has_cycle)}), audit=0).ok
    assert counts
    assert max(counts) < limit
