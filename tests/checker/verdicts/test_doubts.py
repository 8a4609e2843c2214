"""A doubt withholds a `holds` that is vacuous, or subject to a known hole."""

import pytest

from roamcheck import Inject, LinkDown, LinkUp, Network, Node, Restart, RoamcheckWarning, check
from roamcheck.checker.verdicts.exit_code import ExitCode


class Counter(Node):
    def __init__(self):
        self.count = 0

    def receive(self, sender, message):
        if message == "reset":
            self.count = 0
        else:
            self.count += 1


def small(a):
    return a.count < 2


def zero(a):
    return a.count == 0


def never(a):
    return a.count == 7


def never_moves(a):
    return "not now"


def network(**keywords):
    return Network({"a": Counter()}, **{"moves": [Inject("a", "add")], **keywords})


def test_unreached_line_alone_passes():
    assert check(network(always=[small])).ok


def test_vacuous_property_is_unknown_and_the_others_hold():
    net = network(always=[small], leads_to=[(never, zero)])
    assert check(net, strict=False).ok
    result = check(net)
    assert result.exit_code is ExitCode.UNDECIDED
    assert [prop.status for prop in result.properties.values()] == ["holds", "unknown"]


@pytest.mark.parametrize("always", [[], [small]], ids=["no properties", "an invariant"])
def test_move_that_never_happens_withholds_every_holds(always):
    net = network(always=always, moves=[never_moves])
    assert check(net, strict=False).ok
    result = check(net)
    assert result.exit_code is ExitCode.UNDECIDED
    assert "never happens" in result["no_exception"].reason


@pytest.mark.parametrize(
    ("may", "idle"),
    [
        ([LinkUp, LinkDown], []),
        ([LinkDown, LinkDown], []),
        ([LinkDown, Restart], ["Restart"]),
        ([LinkDown("a", "c"), LinkDown], ["walk(who=a, leaves=c)"]),
    ],
)
def test_one_move_of_a_bare_kind_is_enough(may, idle):
    nodes = {name: Counter() for name in "abc"}
    net = Network(nodes, [("a", "b"), ("b", "c")], may=may, at_most=1, always=[small])
    result = check(net, accept="idle-network")
    expected = [f"the move {move} never happens: it is enabled in no state" for move in idle]
    unused = (each for each in result.warnings if each.code == "unused-move")
    assert [text for text in unused if "move=" not in text] == expected
    assert result.ok == (not idle)


def test_violation_is_reported_despite_a_caveat():
    result = check(network(always=[small, zero], moves=[Inject("a", 1), never_moves]))
    assert result.exit_code is ExitCode.VIOLATED
    assert result["small"].undecided


@pytest.mark.filterwarnings("ignore::roamcheck.RoamcheckWarning")
def test_pytest_warns_at_the_line_of_the_test(roamcheck):
    with pytest.warns(RoamcheckWarning, match="never happens") as caught:
        roamcheck(network(always=[small], moves=[never_moves]), strict=False).holds()
    assert caught[0].filename == __file__


@pytest.mark.filterwarnings("ignore::roamcheck.RoamcheckWarning")
def test_pytest_fails_on_a_doubt(roamcheck):
    with pytest.raises(pytest.fail.Exception, match=r"in doubt\nwarning: .*never happens"):
        roamcheck(network(always=[small], moves=[never_moves])).holds()


def test_an_assertion_passes_a_property_that_the_doubt_does_not_concern():
    result = check(network(always=[small], leads_to=[(never, zero)]))
    assert not result
    result.assert_holds(small)
    with pytest.raises(AssertionError, match="NOT PASSED"):
        result.assert_holds()


def test_accepting_every_doubt_lists_them_and_excuses_no_unfinished_search():
    net = network(always=[small], moves=[Inject("a", "add"), never_moves])
    result = check(net, strict=False)
    assert (result.ok, result.passes_strict) == (True, False)
    assert "accepted   unused-move" in str(result)
    assert check(net, strict=False, max_states=1).exit_code is ExitCode.UNDECIDED


def test_an_assertion_that_names_delivery_needs_an_event():
    result = check("two-brokers-subscribe").assert_holds()
    with pytest.raises(AssertionError, match=r"NOT PASSED +\[vacuous\]"):
        result.assert_holds("delivered")
