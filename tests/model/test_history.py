"""`History` agrees with a brute-force checker, and fails closed on what it cannot decide."""

import random
from collections import deque
from dataclasses import dataclass, replace
from itertools import combinations, permutations

import pytest

from roamcheck import (
    Call,
    Crash,
    Harness,
    History,
    ModelError,
    Network,
    Node,
    Note,
    Restart,
    Return,
    check,
    linearizable,
)
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.counterexamples.traces.conclusion import conclusion
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.checker.engines.memoized.partial_order.attempt import stubborn_sets
from roamcheck.checker.engines.memoized.partial_order.reduced_search import search_to_fixed_point
from roamcheck.checker.verdicts.verdict import path_of
from support.tables import sample

MISSING = object()


class Register:
    def __init__(self, value=None):
        self.value = value

    def put(self, value):
        self.value = value

    def get(self):
        return self.value


class Map:
    def __init__(self):
        self.data = {}

    def put(self, key, value):
        self.data[key] = value

    def pop(self, key):
        return self.data.pop(key, None)

    def keys(self):
        return list(self.data)


class Queue:
    def __init__(self):
        self.items = deque()

    def push(self, item):
        self.items.append(item)

    def pop(self):
        return self.items.popleft()


OPERATIONS = {
    Register: [("put", 1), ("put", 2), ("get",), ("get",)],
    Map: [("put", "x", 1), ("put", "y", 2), ("put", "x", 2), ("pop", "x"), ("keys",)],
    Queue: [("push", 1), ("push", 2), ("pop",)],
}
RESULTS = {"get": [None, 1, 2], "pop": [None, 1, 2], "keys": [[], ["x"], ["x", "y"], ["y", "x"]]}


def monitor_after(specification, *notes):
    harness = Harness(History(specification))
    for note in notes:
        harness.call("noted", note)
    return harness.node


def verdict(specification, *notes):
    return linearizable(monitor_after(specification, *notes))


def brute_force(specification, notes):
    """Try every order of the calls that return, with every subset of the others."""
    latest = {}
    ends = {}  # by the position of a call, that of its return
    for position, note in enumerate(notes):
        if isinstance(note, Call):
            latest[note.client] = position
        else:
            ends[latest.pop(note.client)] = position
    unfinished = [p for p, note in enumerate(notes) if isinstance(note, Call) and p not in ends]

    def is_legal(order):
        if any(ends.get(later, len(notes)) < earlier for earlier, later in combinations(order, 2)):
            return False
        state = specification()
        for position in order:
            try:
                result = getattr(state, notes[position].method)(*notes[position].args)
            except IndexError:
                return False
            if position in ends and result != notes[ends[position]].value:
                return False
        return True

    subsets = (s for size in range(len(unfinished) + 1) for s in combinations(unfinished, size))
    return any(is_legal(order) for subset in subsets for order in permutations([*ends, *subset]))


def random_history(specification, rng):
    notes = []
    pending = {}
    calls = 0
    while calls < 5 or (pending and rng.random() < 0.8):
        client = rng.choice("abc" if calls < 5 else sorted(pending))
        if client in pending and (calls == 5 or rng.random() < 0.8):
            notes.append(Return(client, rng.choice(RESULTS.get(pending.pop(client), [None]))))
        else:
            notes.append(Call(client, *rng.choice(OPERATIONS[specification])))
            pending[client] = notes[-1].method
            calls += 1
    return notes


@pytest.mark.parametrize("count", [12, 80])
@pytest.mark.parametrize("specification", sample(OPERATIONS, rows=2))
def test_random_histories_get_the_verdict_of_brute_force(specification, count):
    rng = random.Random(count)
    verdicts = set()
    for _ in range(count):
        notes = random_history(specification, rng)
        expected = brute_force(specification, notes)
        assert (verdict(specification, *notes) is True) == expected, notes
        verdicts.add(expected)
    assert verdicts == {True, False}


def operation(client, method, *args, result=None):
    return Call(client, method, *args), Return(client, result)


def test_an_abandoned_call_may_take_effect_much_later_but_only_once():
    late = [
        Call("a", "put", 1),
        *operation("a", "put", 2),
        *operation("a", "get", result=2),
        *operation("a", "get", result=1),
    ]
    assert verdict(Register, *late) is True
    again = [*operation("a", "put", 2), *operation("a", "get", result=1)]
    assert verdict(Register, *late, *again) == "a's get() returns 1, but must return 2"


def test_equal_abandoned_calls_are_counted():
    pushes = [Call("a", "push", 1)] * 2
    pop = operation("a", "pop", result=1)
    assert verdict(Queue, *pushes, *pop, *pop) is True
    assert verdict(Queue, *pushes, *pop, *pop, *pop) is not True


def test_an_exception_rules_out_only_its_own_order():
    assert verdict(Queue, Call("a", "pop"), Call("b", "push", 1), Return("a", 1)) is True
    assert (
        verdict(Queue, *operation("a", "pop"))
        == "a's pop() returns None, but the specification raises IndexError"
    )


def test_a_return_without_a_call_is_a_violation_that_lasts():
    notes = [*operation("a", "get"), Return("a"), *operation("a", "get")]
    assert verdict(Register, *notes) == "a returns None, but no call is pending"


def test_arguments_and_results_are_copied():
    class Log:
        def __init__(self):
            self.entries = []

        def extend(self, entries, *, last):
            entries.append(last)
            self.entries += entries

        def read(self):
            return self.entries

    overlapping = [Call("a", "read"), Call("b", "extend", [{1}], last=2), Return("b")]
    assert verdict(Log, *overlapping, Return("a", [])) is True
    assert verdict(Log, *overlapping, Return("a", [{1}, 2])) is True
    assert verdict(Log, *overlapping, Return("a", [{1}, 2, 2])) is not True


@pytest.mark.parametrize(
    ("specification", "note", "message"),
    [
        (Register, Call("a", "read"), "Register has no method 'read'; .* one of: get, put"),
        (Register, Call("a", "value"), "Register has no method 'value'"),
        (Register, Call("a", "put"), "missing 1 required .* correct the arguments of the Call"),
        (Register, ("a", "get"), "takes only Call"),
        (Register(), Call("a", "get"), "needs a class, or a function"),
        (lambda: None, Call("a", "get"), "the specification is None"),
        (Node, Call("a", "get"), "the specification is a Node"),
        (lambda: Register(x for x in "ab"), Call("a", "get"), "generator"),
    ],
)
def test_misuse_is_refused(specification, note, message):
    with pytest.raises(ModelError, match=message):
        check(scripted([note], history=History(specification)))


class Script(Node):
    """Sends one note in each step."""

    def __init__(self, notes):
        self.notes = notes

    def actions(self):
        return ["next"] if self.notes else []

    def act(self, action):
        self.note("history", self.notes[0])
        self.notes = self.notes[1:]


def scripted(notes, history=None, **options):
    nodes = {"a": Script(notes), "history": history or History(Register)}
    return Network(nodes, always=[linearizable], **options)


@pytest.mark.parametrize(
    "history", [History(Register, 5), History(Register, value=5), History(lambda: Register(5))]
)
def test_the_specification_takes_arguments_or_comes_from_a_function(history):
    assert check(scripted(operation("a", "get", result=5), history)).ok
    assert not check(scripted(operation("a", "get", result=None), history)).ok


def test_a_sentinel_of_the_specification_keeps_its_identity():
    class Cell:
        def __init__(self):
            self.value = MISSING

        def is_empty(self):
            return self.value is MISSING

    assert check(scripted(operation("a", "is_empty", result=True), History(Cell))).ok


class Lottery:
    def draw(self):
        return random.random()


class Bag:
    def __init__(self):
        self.items = {"x", "y"}

    def draw(self):
        return self.items.pop()


@pytest.mark.parametrize(
    ("specification", "message"), [(Lottery, "random"), (Bag, "order of a set")]
)
def test_a_nondeterministic_specification_is_refused(specification, message):
    with pytest.raises(ModelError, match=message):
        check(scripted(operation("a", "draw", result="x"), History(specification)))


@pytest.mark.parametrize(("notes", "missing"), [([], "Call"), ([Call("a", "get")], "Return")])
def test_a_history_without_a_result_is_vacuous(notes, missing):
    result = check(scripted(notes))
    assert any(f"holds vacuously: history saw no {missing}" in text for text in result.warnings)
    assert not result.ok


def test_a_restart_of_the_monitor_forgets_nothing():
    notes = [*operation("a", "put", 1), *operation("a", "get", result=1)]
    assert check(scripted(notes, moves=[Crash("history"), Restart("history")])).ok


def test_the_table_lists_abandoned_pending_and_failing_calls():
    notes = [Call("a", "put", 1), Call("b", "get"), *operation("a", "get", result=[3])]
    trace = check(scripted(notes))["linearizable"].trace
    assert [line.strip() for line in conclusion(trace)[1:]] == [
        "a  put(1)        from step 1  abandoned",
        "b  get()         from step 2  pending",
        "a  get()  → [3]  steps 3–4    must return 1 or None",
    ]
    assert "history: a calls put(1)" in map(str, trace.steps[0].changes)
    assert "possible" not in str(trace)


class Server(Node):
    def __init__(self):
        self.value = None

    def receive(self, sender, message):
        if message == "put":
            self.value = sender
        self.send(sender, self.value if message == "get" else None)


@dataclass(frozen=True)
class Client:
    """Writes its own name and reads it back. With `caches`, it reads without asking the server."""

    name: str
    caches: bool
    phase: int = 0

    def actions(self):
        return {0: ["put"], 2: ["get"]}.get(self.phase, [])

    def act(self, method):
        call = Note("history", Call(self.name, method, *[self.name] * (method == "put")))
        if method == "get" and self.caches:
            return replace(self, phase=4), [call, Note("history", Return(self.name, self.name))]
        return replace(self, phase=self.phase + 1), [call, ("server", method)]

    def receive(self, sender, value):
        return replace(self, phase=self.phase + 1), [Note("history", Return(self.name, value))]


def service(caches=False, **options):
    clients = {name: Client(name, caches) for name in ("c1", "c2")}
    nodes = {**clients, "server": Server(), "history": History(Register)}
    return Network(nodes, always=[linearizable], **options)


@pytest.mark.parametrize(("caches", "status"), [(False, "holds"), (True, "violated")])
class TestEnginesAndReductions:
    def test_each_engine_gives_the_verdict(self, caches, status, engine):
        result = check(service(caches), engine=engine, reduce=False)
        assert result["linearizable"].status == status

    def test_symmetry_reduction_renames_the_monitor(self, caches, status):
        result = check(service(caches, symmetric=[["c1", "c2"]]))
        assert (result["linearizable"].status, result.warnings) == (status, ())
        assert result.stats.states < check(service(caches)).stats.states

    def test_partial_order_reduction_keeps_the_order_of_notes(self, caches, status):
        def explore(model):
            tables = MemoizedSearch(model, None, None, False)
            return search_to_fixed_point(tables, stubborn_sets(tables), 10**6)

        network = service(caches)
        # Steps of a bystander commute with all others, so there is something to reduce.
        network = replace(network, nodes={**network.nodes, "bystander": Bystander()})
        reduced = NetworkSystem(network).with_model(explore)
        assert (path_of(reduced.verdicts["linearizable"]) is not None) == (status == "violated")
        if status == "holds":
            full = check(network, reduce=False).stats
            assert reduced.counts.transitions < full.transitions
            assert reduced.counts.quiescent == full.quiescent


class Bystander(Node):
    def start(self):
        self.set_timer("once")

    def timeout(self, name):
        pass


def test_finished_calls_add_no_states():
    class Poller(Node):
        def actions(self):
            return ["poll"]

        def act(self, action):
            for note in operation(self.name, "get"):
                self.note("history", note)

    result = check(Network({"a": Poller(), "history": History(Register)}, always=[linearizable]))
    assert result.ok
    assert result.stats.states == 1


def test_a_violation_while_the_nodes_start_is_shown():
    class Hasty(Node):
        def start(self):
            for note in operation(self.name, "get", result=1):
                self.note("log", note)

    result = check(Network({"a": Hasty(), "log": History(Register)}, always=[linearizable]))
    assert "a  get() → 1  step 0  must return None" in str(result["linearizable"].trace)
