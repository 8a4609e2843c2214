"""Two properties that are the same function of the same values are refused, and no others."""

from functools import partial

import pytest

from roamcheck import Inject, ModelError, Network, Node, acyclic, check, hunt, variant
from roamcheck.nodes.errors import UsageError


class Peer(Node):
    is_fine = True
    hops = frozendict(a=None, b=None)

    def receive(self, sender, message):
        pass


class Hub(Peer):
    pass


def fine(net, n):
    return net.nodes[n].is_fine


def closed_over(n):
    return lambda net: fine(net, n)


def of_class(kind):
    def is_fine(node: kind):
        return node.is_fine

    return is_fine


class Watch:
    def __init__(self, n):
        self.n = n

    def check(self, net):
        return fine(net, self.n)


def network(**properties):
    return Network({"a": Peer(), "b": Hub()}, moves=[Inject("a", 1)], **properties)


def late(names="ab"):
    return [lambda net: fine(net, n) for n in names]  # noqa: B023


WATCH = Watch("a")
REPEATS = {
    "comprehension": late(),
    "equal defaults": [lambda net, names=[*"ab"]: fine(net, n) for n in "ab"],  # noqa: B023
    "nested loops": [lambda net, k=k: fine(net, n) for k in "ab" for n in "ab"],  # noqa: B023
    "decorated": [acyclic(lambda node: node.hops[n]) for n in "ab"],  # noqa: B023
    "closures": [closed_over("a"), closed_over("a")],
    "partials": [partial(fine, n="a"), partial(fine, n="a")],
    "methods": [WATCH.check, WATCH.check],
    "methods of equal objects": [Watch("a").check, Watch("a").check],
}
DISTINCT = {
    "one object": [closed_over("a")] * 2,
    "defaults": [lambda net, n=n: fine(net, n) for n in "ab"],
    "keyword defaults": [lambda net, *, n=n: fine(net, n) for n in "ab"],
    "equal values of two types": [lambda net, k=k: fine(net, "a") for k in (1, True, 1.0)],
    "decorated": [acyclic(lambda node, n=n: node.hops[n]) for n in "ab"],
    "closures": [*map(closed_over, "ab")],
    "annotations": [of_class(Peer), of_class(Hub)],
    "partials": [partial(fine, n=n) for n in "ab"],
    "methods": [Watch(n).check for n in "ab"],
}


@pytest.mark.parametrize("name", REPEATS)
def test_a_repeat_is_refused_with_the_cure(name):
    with pytest.raises(ModelError, match=r"listed twice.*n=n"):
        check(network(always=REPEATS[name]))


@pytest.mark.parametrize("name", DISTINCT)
def test_other_values_make_another_property(name):
    result = check(network(always=DISTINCT[name]))
    assert not result.traces
    assert len(result.properties.keys() - {"no_exception"}) == len(DISTINCT[name])


def test_one_function_may_serve_several_kinds_and_pairs():
    a, b = map(closed_over, "ab")
    assert check(network(always=[a], when_quiescent=[a], leads_to=[(a, b), (b, a), (a, a)])).ok


@pytest.mark.parametrize(
    "properties",
    [
        {"sometimes": late()},
        {"eventually_always": late()},
        {"leads_to": [*zip(late(), late(), strict=True)]},
        {"every_step": [lambda before, after: n for n in (False, True)]},  # noqa: B023
    ],
)
def test_each_kind_is_refused(properties):
    with pytest.raises(ModelError, match="listed twice"):
        check(network(**properties))


def test_a_hunt_is_refused():
    def model(graph):
        return Network({n: Peer() for n in graph}, graph, always=late(graph))

    with pytest.raises(ModelError, match="listed twice"):
        hunt(model, nodes="1-4", examples=20)


def test_a_variant_is_refused_also_for_a_property_of_its_base():
    first, second = late()
    base = variant("phoenix", always=[first], when_quiescent=[second])
    with pytest.raises(UsageError, match="listed twice"):
        variant("phoenix", always=[first, second])
    with pytest.raises(UsageError, match="listed twice"):
        variant(base, always=[second])
