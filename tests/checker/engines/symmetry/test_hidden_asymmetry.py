"""A property that reads another field of each node cannot hide a violation behind a swap.

It sees the counts (2, 0) as it sees (0, 0), which is verified first. Only (0, 2) violates it.
Either state may stand for both, so each property has a mirror image.
"""

from dataclasses import dataclass

import pytest

from roamcheck import Inject, ModelError, Network, check


@dataclass(frozen=True)
class Counter:
    count: int = 0
    is_odd: bool = False

    def receive(self, sender, message):
        return Counter(self.count + 1, not self.is_odd)


def bounds_b(a, b):
    return a.is_odd or b.count < 2


def bounds_a(a, b):
    return b.is_odd or a.count < 2


@pytest.mark.parametrize("keyword", ["always", "when_quiescent"])
@pytest.mark.parametrize("prop", [bounds_a, bounds_b])
def test_the_declaration_is_refused(prop, keyword):
    network = Network(
        {"a": Counter(), "b": Counter()},
        may=[Inject("a", "go"), Inject("b", "go")],
        at_most=2,
        symmetric=[("a", "b")],
        **{keyword: [prop]},
    )
    assert check(network, reduce=False).exit_code == 1
    with pytest.raises(ModelError, match=prop.__name__):
        check(network)
