"""A hunt tries a listed move only after the move that it follows."""

from roamcheck import Inject, Network, Node, hunt
from roamcheck.checker.hunts.networks.execution.running_network import RunningNetwork


class Sink(Node):
    last = 0

    def receive(self, sender, message):
        self.last = message


def two_lists():
    lists = [[Inject(name, number) for number in range(10)] for name in "ab"]
    return Network({"a": Sink(), "b": Sink()}, moves=lists, always=[is_listed])


def is_listed(a, b):
    return max(a.last, b.last) < 10


def test_each_list_has_at_most_one_due_move(monkeypatch) -> None:
    counts = set()
    due_moves = RunningNetwork.due_moves

    def counted(running):
        due = due_moves(running)
        counts.add(len(due))
        return due

    monkeypatch.setattr(RunningNetwork, "due_moves", counted)
    assert not hunt(two_lists, examples=3, workers=1).findings
    assert counts == {0, 1, 2}
