"""A closing block states each fact once, and claims only what the search has shown."""

import random

import pytest

from roamcheck import Inject, Network, Node, check
from support.endings import closing, flat


class Log(Node):
    def __init__(self):
        self.seen = []

    def receive(self, sender, message):
        self.seen.append(message)


def distinct(log):
    return len(log.seen) == len(set(log.seen))


def logging(**properties):
    return Network({"log": Log()}, [], [Inject("log", n) for n in range(6)], **properties)


def test_a_limit_is_named_once():
    text = flat(repr(check(logging(always=[distinct]), max_states=137)))
    assert text.count("137") == 1
    assert "stopped after 137 states by max_states=" in text


@pytest.mark.parametrize(("keyword", "steps"), [("always", 3), ("when_quiescent", 2)])
def test_what_is_known_has_the_depth_of_the_verdict(keyword, steps):
    result = check(logging(**{keyword: [distinct]}), max_depth=3)
    assert result[distinct].reason.endswith(f"depth {steps}")
    assert f"known no violation within {steps} steps" in closing(repr(result)).text


def test_nothing_is_claimed_of_liveness():
    def full(log):
        return len(log.seen) == 6

    text = flat(repr(check(logging(always=[distinct], eventually_always=[full]), max_depth=3)))
    assert "which says nothing about full" in text
    assert "unknown" not in text


def test_a_doubt_is_printed_once():
    def blind(log):
        return True

    result = check(logging(always=[blind]), max_states=5_000)
    with pytest.raises(AssertionError) as failure:
        result.assert_holds()
    for text in map(flat, (repr(result), str(failure.value))):
        assert text.count("reads nothing of the state") == 1
        assert "warnings blind-property" not in text


class Coin(Node):
    """Tosses until it gets heads. If `is_stuck`, it ignores the result."""

    def __init__(self, is_stuck):
        self.is_stuck, self.side = is_stuck, None

    def start(self):
        self.set_timer("toss")

    def timeout(self, name):
        self.side = random.choice(["heads", "tails"])
        if self.is_stuck or self.side == "tails":
            self.set_timer("toss")


def tossing(is_stuck):
    def heads(coin):
        return coin.side == "heads"

    return closing(repr(check(Network({"coin": Coin(is_stuck)}, eventually_always=[heads]))))


def test_a_pass_that_needs_fair_draws_says_so():
    assert "1 holds with probability 1" in tossing(is_stuck=False).text


def test_no_draw_is_blamed_within_a_cycle():
    block = tossing(is_stuck=True)
    assert block.word == "FAILED"
    assert "one draw" not in block.text


class Sender(Node):
    def receive(self, sender, message):
        self.send(random.choice(["a", "b"]), message)


@pytest.mark.parametrize(("forbidden", "is_blamed"), [("a", True), ("ab", False)])
def test_a_draw_is_blamed_only_if_another_result_escapes(forbidden, is_blamed):
    def silent(net):
        return not any(net.nodes[name].seen for name in forbidden)

    nodes = {"s": Sender(), "a": Log(), "b": Log()}
    network = Network(nodes, [("s", "a"), ("s", "b")], [Inject("s", 1)], always=[silent])
    assert ("needs one draw" in flat(repr(check(network)))) is is_blamed
