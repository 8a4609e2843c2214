"""A property that cannot fail, or that depends on more than the state, does not pass unnoticed."""

import logging
from collections import defaultdict
from dataclasses import dataclass
from functools import cached_property, partial, wraps
from io import StringIO
from logging.handlers import BufferingHandler
from typing import Union
from unittest import TestCase
from unittest.mock import Mock

import pytest

from roamcheck import Inject, ModelError, Network, Node, check
from support.sampling import search

MOVES = [Inject("a", 1), Inject("b", 2)]
VACUOUS = "reads nothing of the state"
OUTSIDE = "is no part of the state"
log = logging.getLogger("property_dependencies")


@dataclass(frozen=True)
class Frozen:
    term: int = 0
    limit: int = 5

    def receive(self, sender, term):
        return Frozen(term)


class Follower(Node):
    def __init__(self):
        self.term = 0
        self.seen = set()
        self.votes = defaultdict(list)

    def receive(self, sender, term):
        self.term = term

    @cached_property
    def quorum(self):
        return 2

    def verify(self):
        assert self.term < 2

    def is_small(self):
        assert self.term >= 0
        return self.term < 2


class Candidate(Follower):
    def receive(self, sender, term):
        self.term = term
        self.__class__ = Leader


class Leader(Follower):
    pass


class Observer(Follower):
    pass


def network(kind=Follower, **keywords):
    return Network({"a": kind(), "b": kind()}, moves=MOVES, **keywords)


def warnings(net, run=check):
    return "\n".join(run(net).warnings)


def verdict(net):
    result = check(net)
    assert not result.warnings
    return next(iter(result.properties.values())).status


def sample(net):
    return search(net, examples=20)


each_run = pytest.mark.parametrize("run", [check, sample])


def logged(function):
    @wraps(function)
    def wrapper(*arguments, **keywords):
        return function(*arguments, **keywords)

    return wrapper


# ---- the nodes that were passed to Network -------------------------------------------------------

NODES = {"a": Frozen(), "b": Frozen()}
B = NODES["b"]


@pytest.mark.parametrize(
    "keywords",
    [
        {"always": [lambda: B.term == 0]},
        {"always": [lambda net: all(NODES[name].term == 0 for name in net.nodes)]},
        {"always": [logged(lambda a, nodes=NODES: nodes["a"].term is not None)]},
        {"always": [partial(lambda b, node: node.term == 0, node=B)]},
        {"when_quiescent": [lambda net: B.term == 0]},
        {"eventually_always": [lambda b: B.term == 0]},
        {"every_step": [lambda before, after: B.term == 0]},
        {"sometimes": [lambda: B.term == 0]},
        {"leads_to": [(lambda a: a.term == 1, lambda: B.term == 0)]},
        {"leads_to": [(lambda: B.term == 2, lambda a: a.term == 3)]},
    ],
)
def test_a_property_that_ignores_the_state_is_vacuous(keywords):
    assert VACUOUS in warnings(Network(NODES, moves=MOVES, **keywords))


@pytest.mark.parametrize(
    "keywords",
    [
        {"always": [lambda net: all(net.nodes[n].term >= NODES[n].term for n in NODES)]},
        {"always": [lambda a: a.term < len(NODES)]},
        {"always": [lambda a: a.term < B.limit]},
        {"always": [lambda a: type(a) is Frozen]},
        {"always": [lambda a, b: a is not b]},
        {"always": [lambda a: isinstance(a, Frozen)]},
        {"always": [logged(lambda a: a != Frozen(7))]},
        {"always": [lambda net: not net.down]},
        {"leads_to": [(lambda: True, lambda a: a.term == 1)]},
        {"when_quiescent": [lambda: False]},
    ],
)
def test_other_uses_of_the_state_count(keywords):
    assert not warnings(Network(NODES, moves=MOVES, **keywords))


@each_run
@pytest.mark.parametrize(
    "invariant",
    [
        lambda a: a.term == 0 or B.term == 0,
        lambda a: a.term + NODES["b"].term < 3,
        lambda net: bool(net.in_flight) or all(node.term == 0 for node in NODES.values()),
    ],
)
def test_one_initial_node_among_current_ones(invariant, run):
    net = Network(NODES, moves=MOVES, always=[invariant])
    assert "as it was passed to Network" in warnings(net, run)


def test_a_pattern_reads_the_state():
    def is_no_list(a):
        match a:
            case [_]:
                return False
        return True

    assert not warnings(network(Frozen, always=[is_no_list]))


def test_a_class_node_that_was_passed_to_the_network_has_no_attributes():
    nodes = {"a": Follower()}
    with pytest.raises(ModelError, match="take the node or `net` as a parameter"):
        check(Network(nodes, always=[lambda: nodes["a"].term == 0]))


# ---- what handlers change outside the state ------------------------------------------------------


def reporting(report, frozen=False):
    @dataclass(frozen=True)
    class FrozenReporter(Frozen):
        def receive(self, sender, term):
            report(term)
            return FrozenReporter(term)

    class Reporter(Follower):
        def receive(self, sender, term):
            report(term)
            self.term = term

    return FrozenReporter if frozen else Reporter


@each_run
@pytest.mark.parametrize("frozen", [False, True])
def test_a_logging_handler(run, frozen, monkeypatch):
    errors = BufferingHandler(10**6)
    monkeypatch.setattr(log, "handlers", [errors])
    kind = reporting(log.error, frozen)
    net = network(kind, always=[lambda a: a.term >= 0 and len(errors.buffer) < 10**5])
    assert OUTSIDE in warnings(net, run)


def test_caplog(caplog):
    always = [lambda a: a.term >= 0 and not caplog.records]
    assert OUTSIDE in warnings(network(reporting(log.error), always=always))


def test_the_stream_of_a_logging_handler(monkeypatch):
    stream = StringIO()
    monkeypatch.setattr(log, "handlers", [logging.StreamHandler(stream)])
    always = [lambda a: a.term >= 0 and "7" not in stream.getvalue()]
    assert OUTSIDE in warnings(network(reporting(log.error), always=always))


def test_a_list_that_a_logging_handler_fills(monkeypatch):
    messages = []

    class Collector(logging.Handler):
        def emit(self, record):
            messages.append(record.msg)

    monkeypatch.setattr(log, "handlers", [Collector()])
    always = [lambda a: a.term >= 0 and 7 not in messages]
    assert OUTSIDE in warnings(network(reporting(log.error), always=always))


def test_a_property_may_read_the_constant_part_of_a_harmless_object():
    class Service:
        def __init__(self):
            self.limit, self.calls, self.terms = 5, 0, []

        def count(self, term):
            self.calls += 1
            self.terms.append(term)

    service = Service()
    kind = reporting(lambda term: service.count(term))
    always = [lambda a: a.term < service.limit]
    assert not warnings(network(kind, always=always, harmless=["service"]))
    always = [lambda a: a.term < 1000 - service.calls]
    assert OUTSIDE in warnings(network(kind, always=always, harmless=["service"]))


@pytest.mark.parametrize("frozen", [False, True])
def test_a_harmless_list_or_mock(frozen):
    events = []
    kind = reporting(lambda term: events.append(term), frozen)
    net = network(kind, always=[lambda a: a.term >= 0 and 7 not in events], harmless=["events"])
    assert OUTSIDE in warnings(net)
    alert = Mock()
    kind = reporting(lambda term: alert.send(term), frozen)
    always = [lambda a: a.term >= 0 and alert.send.call_count < 1000]
    assert OUTSIDE in warnings(network(kind, always=always, harmless=["alert"]))


CALLS = 0


def test_a_harmless_counter():
    def count(term):
        global CALLS
        CALLS += 1

    always = [lambda a: a.term < 1000 - CALLS]
    assert OUTSIDE in warnings(network(reporting(count), always=always, harmless=["CALLS"]))


def test_a_harmless_class_attribute():
    class Counting(Follower):
        terms = []  # noqa: RUF012

        def receive(self, sender, term):
            Counting.terms.append(term)

    net = network(Counting, always=[lambda a: 7 not in a.terms], harmless=["Counting.terms"])
    assert OUTSIDE in warnings(net)


def test_a_property_may_share_a_cache_or_a_logger_with_the_handlers(monkeypatch):
    monkeypatch.setattr(log, "handlers", [BufferingHandler(1000)])
    squares = {}
    events = []

    def square(n):
        log.error("squaring")
        return squares.setdefault(n, n * n)

    kind = reporting(lambda term: events.append(square(term)))
    always = [lambda a: isinstance(a, kind) and square(a.term) < 9]
    assert not warnings(network(kind, always=always, harmless=["squares", "events"]))


# ---- writes --------------------------------------------------------------------------------------


def adds(a):
    a.seen.add(a.term)
    return a.term == max(a.seen)


def assigns_late(net):
    a = net.nodes["a"]
    if not a.votes[0] and a.term:
        a.highest = a.term
    return True


def appends(before, after):
    after.votes[0].append(before.term)
    return True


@each_run
@pytest.mark.parametrize(
    "keywords",
    [{"always": [adds]}, {"always": [assigns_late]}, {"every_step": [appends]}],
)
def test_a_write_to_an_argument_is_reported(keywords, run):
    assert "changes its argument" in warnings(network(**keywords), run)


def test_a_write_to_a_frozen_node_is_reported():
    @dataclass(frozen=True)
    class Own(Frozen):
        def receive(self, sender, term):
            return Own(term)

    def remembers(a):
        object.__setattr__(a, "highest", max(a.term, getattr(a, "highest", 0)))
        return a.term == a.highest

    assert "changes its argument" in warnings(network(Own, always=[remembers]))


def test_a_read_that_leaves_a_mark_is_no_write():
    assert not warnings(network(always=[lambda a: len(a.votes[a.term]) < a.quorum]))


# ---- results -------------------------------------------------------------------------------------


def request(b):
    return "get" if b.term else ""


@each_run
@pytest.mark.parametrize(
    "keywords",
    [
        {"leads_to": [(request, lambda a: a.term == 7)]},
        {"sometimes": [request]},
        {"constraint": lambda b: not b.term or request(b), "always": [lambda b: b.term == 0]},
    ],
)
def test_a_text_in_a_condition_is_reported(keywords, run):
    assert "returned the text 'get'" in warnings(network(**keywords), run)


def test_a_text_is_moot_where_the_goal_is_reached():
    assert not warnings(network(sometimes=[lambda a: a.term == 1 or "not yet"]))


def test_numpy_booleans():
    numpy = pytest.importorskip("numpy")
    assert verdict(network(always=[lambda b: numpy.int64(b.term) < 3])) == "holds"
    assert verdict(network(always=[lambda b: numpy.int64(b.term) < 2])) == "violated"


def require_below(value, limit):
    assert value < limit


def require_small(node):
    require_below(node.term, 2)


def in_helper(a):
    if a.term:
        require_small(a)


def in_method(net):
    net.nodes["a"].verify()


@pytest.mark.parametrize(
    "invariant",
    [
        in_helper,
        in_method,
        lambda a: require_small(a),
        lambda a: a.verify(),
        lambda a: TestCase().assertLess(a.term, 2),  # noqa: PT009
    ],
)
def test_assertions_may_be_in_a_helper(invariant):
    assert verdict(network(always=[invariant])) == "holds"
    assert verdict(Network({"a": Follower()}, moves=[Inject("a", 2)], always=[invariant])) == (
        "violated"
    )


def test_a_forgotten_return_is_still_refused():
    def forgets(b):
        b.is_small()

    with pytest.raises(ModelError, match="returned None"):
        check(network(always=[forgets]))


# ---- parameters ----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "grows",
    [
        lambda new, old: new.term > old.term,
        lambda node, previous: node.term > previous.term,
        lambda next_state, state: next_state.term > state.term,
        lambda current, new: new.term > current.term,
    ],
)
def test_step_parameters_are_bound_by_name(grows):
    assert verdict(network(every_step=[grows])) == "holds"


@pytest.mark.parametrize("union", [Leader | Observer, Union[Leader, Observer, None]])  # noqa: UP007
@pytest.mark.parametrize(("limit", "expected"), [(2, "violated"), (3, "holds")])
def test_a_union_selects_the_nodes_of_each_class(union, limit, expected):
    def is_small(x: union):
        return x.term < limit

    nodes = {"a": Leader(), "b": Observer(), "c": Follower()}
    assert verdict(Network(nodes, moves=[*MOVES, Inject("c", 9)], always=[is_small])) == expected


def test_a_class_that_nodes_take_later():
    def is_first(x: Leader):
        return x.term == 1

    def exists(x: Leader):
        return True

    def stays(before: Leader, after: Leader):
        return after.term == before.term

    def never(x: Observer):
        return x.term == 7

    assert verdict(network(Candidate, always=[is_first])) == "violated"
    assert sample(network(Candidate, always=[is_first])).properties["is_first"].trace
    assert not warnings(network(Candidate, sometimes=[exists]))
    assert verdict(network(Candidate, every_step=[stays])) == "holds"
    assert "no node ever is a Observer" in warnings(network(Candidate, always=[never]))
    with pytest.raises(ModelError, match="no node is a Leader"):
        check(network(always=[is_first]))
