"""The wording of results with a single state."""

from dataclasses import dataclass

from roamcheck import Network, check


@dataclass(frozen=True)
class Idle:
    def receive(self, sender, message):
        return self


def anything(a):
    return True


def test_a_single_state_is_counted_in_the_singular():
    stats = check(Network({"a": Idle()}, always=[anything])).stats
    assert stats.coverage() == "1 state explored"
    assert stats.extent() == "1 state, 0 transitions, depth 0, 1 quiescent"
