"""What a result says of each property, beyond the engine's verdict."""

from roamcheck import Network, Node, Tell, check


class Counter(Node):
    def __init__(self):
        self.count = 0

    def receive(self, sender, message):
        self.count += 1


def test_bounds_limit_only_a_verdict_without_a_trace():
    def below_one(a):
        return a.count < 1

    def below_five(a):
        return a.count < 5

    def small(a):
        return a.count < 2

    moves = [Tell("a", n) for n in range(3)]
    network = Network({"a": Counter()}, [], moves, always=[below_one, below_five], constraint=small)
    result = check(network)
    assert result["below_one"].bounds is None
    assert result["below_five"].bounds == "constraint=small"
