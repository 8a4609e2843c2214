"""A property that is given by its function is that function, whatever else has its name."""

from functools import partial, wraps
from runpy import run_path

import pytest

from roamcheck import (
    Inject,
    Network,
    Node,
    acyclic,
    check,
    hunt,
    load,
    prove,
    simulate,
    start,
    variant,
)
from roamcheck.nodes.errors import UsageError
from roamcheck.spec.state import Broker
from support.sampling import search


class Tally(Node):
    def __init__(self):
        self.count = 0

    def receive(self, sender, message):
        self.count += 1


def at_most(limit):
    def bounded(tally: Tally):
        return tally.count <= limit

    return bounded


def below(limit, tally: Tally):
    return tally.count <= limit


class Limit:
    def __init__(self, limit):
        self.limits = {"count": [limit]}

    def is_kept(self, tally: Tally):
        return tally.count <= self.limits["count"][0]


def logged(function):
    @wraps(function)
    def wrapper(tally):
        return function(tally)

    return wrapper


MAKERS = {
    "closure": at_most,
    "partial": lambda limit: partial(below, limit),
    "method": lambda limit: Limit(limit).is_kept,
    "lambda": lambda limit: lambda a: a.count <= limit,
    "default": lambda limit: lambda a, limit=limit: a.count <= limit,
    "decorated": lambda limit: logged(at_most(limit)),
}
each_maker = pytest.mark.parametrize("make", MAKERS.values(), ids=MAKERS)


def network(*always, **keywords):
    """Return a network whose count reaches 2."""
    moves = [Inject("a", "x"), Inject("a", "y")]
    return Network({"a": Tally()}, moves=moves, always=list(always), **keywords)


def on_graph(graph):
    moves = [Inject(min(graph), "x"), Inject(min(graph), "y")]
    nodes = {name: Tally() for name in graph}
    return Network(nodes, links=graph, moves=moves, always=[at_most(5), at_most(1)])


@each_maker
@pytest.mark.parametrize("is_rebuilt", [False, True])
def test_each_namesake_gets_its_own_verdict(roamcheck, make, is_rebuilt):
    loose, tight = make(5), make(1)
    model = network(make(5), make(1)) if is_rebuilt else network(loose, tight)
    result = check(model).assert_holds(loose).assert_violated(tight)
    assert (result[loose].ok, result[tight].ok) == (True, False)
    with pytest.raises(AssertionError):
        result.assert_holds(loose, tight)
    with pytest.raises(AssertionError):
        result.assert_violated(tight, loose)
    assert check(model, properties=loose).ok
    assert not check(model, properties=[loose, tight]).ok
    answer = roamcheck(model).holds(loose).violated(tight)
    with pytest.raises(pytest.fail.Exception, match="is violated"):
        answer.holds(loose, tight)


@each_maker
def test_a_function_that_only_has_the_name_is_refused(make):
    with pytest.raises(UsageError, match="not one that the model declares"):
        check(network(make(5))).assert_holds(make(1))


def test_lambdas_on_one_line_are_told_apart():
    def pair():
        return [lambda a: a.count <= 5, lambda a: a.count <= 1]

    result = check(network(*pair()))
    assert [result[each].ok for each in pair()] == [True, False]


def test_the_function_inside_a_property_stands_for_it_unless_it_is_inside_several():
    tight = at_most(1)
    check(network(at_most(5), logged(tight))).assert_violated(tight)
    check(network(partial(below, 1))).assert_violated(below)
    check(network(Limit(1).is_kept)).assert_violated(Limit.is_kept)
    check(network(tight, tight)).assert_violated(tight)
    with pytest.raises(UsageError, match=r"'below' or 'below \(2\)'"):
        check(network(partial(below, 5), partial(below, 1)))[below]
    with pytest.raises(UsageError, match="several properties"):
        check(network(tight, sometimes=[tight]))[tight]


def test_a_function_is_found_in_a_model_that_is_loaded_from_its_file(tmp_path):
    path = tmp_path / "limited.py"
    with open(__file__, encoding="utf-8") as file:
        definitions = file.read().partition("def on_graph")[0]
    path.write_text(f"{definitions}\nnet = network(Limit(5).is_kept, Limit(1).is_kept)\n")
    limit = run_path(str(path))["Limit"]
    check(f"{path}:net").assert_holds(limit(5).is_kept).assert_violated(limit(1).is_kept)


def test_runs_tell_namesakes_apart():
    loose, tight = at_most(5), at_most(1)
    model = network(loose, tight)
    search(model, properties=tight, examples=5).assert_violated(tight)
    simulated = simulate(model, runs=3)
    assert simulated[tight] is simulated["bounded (2)"]
    state = start(model)
    while state.enabled:
        state = state.step(state.enabled[0])
    state.assert_holds(loose)
    with pytest.raises(AssertionError):
        state.assert_holds(tight)


@pytest.mark.parametrize(
    "run", [partial(hunt, examples=5), partial(check, concurrent_moves=1)], ids=["hunt", "scopes"]
)
def test_namesakes_are_told_apart_on_drawn_graphs(run):
    assert [*run(on_graph, nodes="2-3", properties=at_most(1)).traces] == ["bounded (2)"]
    run(on_graph, nodes="2-3").assert_violated(at_most(1))

    def shifting(graph):
        always = [*[at_most(5)] * len(graph), at_most(1)]
        return Network({name: Tally() for name in graph}, links=graph, always=always)

    with pytest.raises(UsageError, match="depends on the graph"):
        run(shifting, nodes="2-3", properties=at_most(1))
    with pytest.raises(UsageError, match="depends on the graph"):
        run(shifting, nodes="2-3")[at_most(1)]


def test_a_variant_knows_its_own_functions():
    def fixed(answer):
        def is_fine(broker: Broker):
            return answer

        return is_fine

    unnamed = lambda net: False  # noqa: E731
    mine = variant("mft-pubsub", always=[fixed(True), unnamed])
    system = load("two-brokers-subscribe", protocol=mine)
    check(system).assert_holds(fixed(True)).assert_violated(unnamed)
    assert [*hunt(protocol=mine, brokers=2, examples=2, properties=unnamed).traces] == ["lambda_2"]
    with pytest.raises(UsageError, match="not one that the model declares"):
        check(system, properties=fixed(False))


class Pointer(Node):
    def __init__(self):
        self.hop = None


def test_a_proof_does_not_cover_a_namesake():
    def hop(node):
        return node.hop

    def model(graph):
        return Network({name: Pointer() for name in graph}, links=graph, always=[acyclic(hop)])

    proof = prove(model)
    assert proof[hop] is proof[acyclic(hop)] is proof["hop"]
    with pytest.raises(UsageError, match="not one that the model declares"):
        proof[wraps(hop)(lambda node: node.name)]


class Echo(Node):
    def receive(self, sender, message):
        self.send("b" if self.name == "a" else "a", message)


def test_a_failing_terminates_shows_its_counterexample(roamcheck):
    model = Network({"a": Echo(), "b": Echo()}, moves=[Inject("a", "x")], terminates=True)
    shown = "(?s)terminates is violated.*b receives x from a"
    with pytest.raises(pytest.fail.Exception, match=shown):
        roamcheck(model).violated("terminates").holds("terminates")
    with pytest.raises(pytest.fail.Exception, match=shown):
        roamcheck(model).violated("terminates", within=1)
    with pytest.raises(AssertionError, match=shown):
        check(model).assert_holds("terminates")
