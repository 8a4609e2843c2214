"""Missing acknowledgements, links that work one way, and how their traces read."""

from dataclasses import replace

import pytest

from roamcheck import (
    IN_RANGE,
    Crash,
    Heal,
    LinkDown,
    LinkUp,
    ModelError,
    Network,
    Node,
    Partition,
    Restart,
    UsageError,
    check,
    hunt,
)
from roamcheck.checker.engines import auto
from roamcheck.checker.engines.memoized.partial_order import attempt
from support.sampling import search

PAIR = {"n00": ["n01"], "n01": ["n00"]}
LINE = {"n00": ["n01"], "n01": ["n00", "n02"], "n02": ["n01"]}
OUTAGES = [{"crashes": {"n01": 1}}, {"partitions": 1}]


class Mote(Node):
    """n00 sends a reading, and tries once more."""

    def __init__(self, to="n01"):
        self.to = to
        self.failures = 0

    def start(self):
        if self.name == "n00":
            self.send(self.to, {"reading": [1]})

    def receive(self, sender, message):
        assert message == {"reading": [1]}

    def returned(self, other, message):
        self.failures += 1
        if self.failures == 1:
            self.send(other, message)


def gets_through(mote: Mote):
    return mote.failures < 2


def sees_messages(net):
    return all(message == {"reading": [1]} for _, _, message in net.in_flight)


def motes(graph=PAIR, to="n01", **options):
    options = {"return_lost": "all", "always": [gets_through, sees_messages], **options}
    return Network({name: Mote(to) for name in graph}, graph, **options)


@pytest.mark.parametrize("outage", OUTAGES)
@pytest.mark.parametrize("latency", [None, 1])
@pytest.mark.parametrize("to", ["n01", IN_RANGE])
def test_only_a_unicast_returns(outage, latency, to):
    def family(graph):
        return motes(graph, to, latency=latency, **outage)

    hunted = hunt(family, nodes=2, examples=500 if to == "n01" else 20, first=True)
    for result in check(family(PAIR)), search(family(PAIR), examples=100), hunted:
        assert (result["gets_through"].status == "violated") == (to == "n01")
        assert result["sees_messages"].status != "violated"


def test_the_trace_says_that_the_sender_gets_it_back():
    trace = check(motes(moves=[Crash("n01")]))["gets_through"].trace
    assert str(trace).count("n01 is down; n00 gets it back") == 2
    messages = trace.system.presenter.messages(trace)
    assert [(each.sent_at, each.returned_at) for each in messages] == [(0, 2), (2, 3)]


def test_true_says_what_it_leaves_out():
    assert 'return_lost="all"' in str(check(motes(return_lost=True, crashes=1)).warnings)
    result = check(motes(return_lost=True, crashes=1, losses=1))
    assert "return_lost" not in str(result.warnings)
    assert "a crash drops does not return" in " ".join(str(result).split())


def test_a_misspelt_value_keeps_its_released_meaning_with_a_warning():
    assert "counts as True" in str(check(motes(return_lost="al", crashes=1)).warnings)


@pytest.mark.parametrize("options", [{"transport": "tcp"}])
def test_invalid_options_are_refused(options):
    with pytest.raises(ModelError, match="return_lost"):
        check(motes(**options))


def test_a_flag_takes_all_only_for_return_lost():
    def family(reports=True, other=True):
        return motes(return_lost=reports, crashes=1)

    assert check(family, params={"reports": "all"})["gets_through"].status == "violated"
    with pytest.raises(UsageError, match="other must be true or false"):
        check(family, params={"other": "all"})


def test_sockets_are_refused():
    with pytest.raises(UsageError, match="return_lost"):
        check(motes()).system.on_sockets()


def ends_are_joined(net):
    return ("n00", "n02") not in net.blocked


def way_back_is_open(net):
    return ("n02", "n00") not in getattr(net, "blocked", ())


@pytest.mark.parametrize("options", [{}, {"engine": "reference"}, {"max_memory": 1 << 40}])
def test_blocked_has_ordered_pairs_even_without_a_link(options):
    moves = [Partition("n00", ["n01", "n02"], one_way=True)]
    for prop, status in (ends_are_joined, "violated"), (way_back_is_open, "holds"):
        assert (
            check(motes(LINE, moves=moves, always=[prop]), **options)[prop.__name__].status
            == status
        )


@pytest.mark.parametrize("latency", [None, 1])
def test_a_hunt_sees_what_is_blocked(latency):
    def family(graph):
        return motes(graph, IN_RANGE, partitions=1, latency=latency, always=[ends_are_joined])

    assert hunt(family, nodes=3, examples=20)["ends_are_joined"].status == "violated"


def test_symmetry_renames_what_is_blocked():
    def few_are_blocked(net):
        return len(net.blocked) <= 4

    star = {"n00": ["n01", "n02"], "n01": ["n00"], "n02": ["n00"]}
    network = motes(star, IN_RANGE, partitions=1, always=[few_are_blocked])
    reduced = replace(network, symmetric=[("n01", "n02")])
    assert check(reduced).stats.states < check(network).stats.states
    assert check(replace(reduced, always=[ends_are_joined]))["ends_are_joined"].status == "violated"


def test_partial_order_keeps_a_brief_partition(monkeypatch):
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 2)
    monkeypatch.setattr(attempt, "estimate_gain", lambda *_: 100)
    monkeypatch.setattr(attempt, "MAX_SHORTENING_STATES", 0)

    def one_fault_at_a_time(net):
        return not (net.blocked and net.down)

    moves = [[Partition("n00", "n02"), Heal()], [Crash("n02"), Restart("n02")]]
    result = check(motes(LINE, moves=moves, always=[one_fault_at_a_time]))
    assert result["one_fault_at_a_time"].status == "violated"
    assert result.stats.reductions


def test_a_node_without_a_handler_detects_nothing():
    def has_links(net):
        return bool(net.links)

    text = str(check(motes(disconnects=1, always=[has_links]))["has_links"].trace)
    assert "the link to n01 goes down at n00's end" in text
    assert "detects" not in text


@pytest.mark.parametrize("may", [[LinkDown], [LinkDown, LinkUp]])
def test_an_explicit_transport_states_its_reconnects(may):
    text = str(check(motes(transport="link", may=may, at_most=2)))
    assert ("a link returns" in " ".join(text.split())) == (LinkUp in may)
