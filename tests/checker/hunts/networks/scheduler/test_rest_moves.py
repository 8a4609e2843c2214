"""`on_rest`, `background` and function moves with arguments, in each tool."""

import json
from dataclasses import replace
from functools import partial

import pytest

from roamcheck import Change, Inject, Network, Node, check, hunt, replay, simulate
from roamcheck.checker.hunts.networks.runs import GraphStep
from roamcheck.nodes.errors import ModelError
from support.sampling import search

PAIR = {"a": ["b"], "b": ["a"]}


class Gossip(Node):
    """Passes the news on after a delay, beside a timer that never stops."""

    def __init__(self, near):
        self.near = near
        self.knows = self.was_ignorant = False

    def start(self):
        self.set_timer("beat", 3)

    def timeout(self, name):
        if name == "beat":
            self.set_timer("beat", 3)
        else:
            self.broadcast(self.near, "news")

    def receive(self, sender, message):
        if message == "question":
            self.was_ignorant = not self.knows
        elif not self.knows:
            self.knows = True
            self.set_timer("delay", 1)


def tell(who, message, environment):  # a built-in step has these names too
    return Change(tells=[(who, message)], environment=1) if environment == 0 else "it is told"


def rest(environment):
    return Change(environment=2) if environment == 1 else "nothing is new"


def ask(to, do, environment):
    return Change(tells=[(do, "question")], environment=3) if environment == to else "not now"


def informed(node: Gossip):
    return not node.was_ignorant


def spreads(node: Gossip):
    return node.knows


def gossip(graph=PAIR, background="beat", latency=0):
    return Network(
        {name: Gossip(near) for name, near in graph.items()},
        graph,
        may=[
            *(partial(tell, name, "news") for name in graph),
            *(partial(ask, phase, name) for phase in (2, 9) for name in graph),
        ],
        at_most=2,
        environment=0,
        on_rest=rest,
        background=background.split("+"),
        latency=latency or None,
        always=[informed],
        sometimes=[spreads],
    )


def hasty(graph=PAIR, latency=0):
    return gossip(graph, "beat+delay", latency)


@pytest.mark.parametrize("engine", ["tabled", "reference"])
@pytest.mark.parametrize("latency", [0, 1])
def test_rest_waits_for_messages_and_other_timers(engine, latency):
    assert check(gossip(latency=latency), engine=engine).ok
    assert check(hasty(latency=latency), engine=engine)["informed"].failed


def test_a_check_warns_of_moves_that_never_happen():
    warnings = "\n".join(check(gossip(background="delay")).warnings)
    assert "on_rest never happens" in warnings
    assert warnings.count("the move ask never happens") == 1


def test_symmetry_covers_the_moves_and_the_timers():
    net = replace(gossip(), symmetric=[("a", "b")])
    assert check(net).stats.states < check(gossip()).stats.states
    with pytest.raises(ModelError, match="background has a, but not b"):
        check(replace(net, background=["beat", "a"]))


def test_a_trace_names_the_arguments_and_replays_under_its_former_labels(tmp_path):
    trace = check(hasty)["informed"].trace
    assert [*map(str, trace.steps)] == ["tell(a, news)", "at rest: rest", "ask(2, b)"]
    path = tmp_path / "trace.jsonl"
    trace.save(path)
    assert replay(path, hasty).property == "informed"
    header, first, second, third = map(json.loads, path.read_text().splitlines())
    first = {"do": "happens", "digest": first["digest"]}
    third = {"do": "happens", "move": "may 4", "digest": third["digest"]}
    path.write_text("".join(json.dumps(line) + "\n" for line in (header, first, second, third)))
    assert replay(path, hasty).property == "informed"


def test_sampled_and_simulated_runs_take_the_move():
    assert search(hasty, examples=20)["informed"].failed
    assert not simulate(hasty, runs=20).ok


@pytest.mark.parametrize("latency", [0, 1])
def test_a_hunt_passes_only_if_its_runs_rest(latency):
    hunted = partial(hunt, gossip, nodes=2, examples=3, steps=300)
    assert hunted(params={"latency": latency}).ok
    restless = hunted(params={"latency": latency, "background": "delay"})
    assert (restless.exit_code, restless.restless_runs) == (3, 3)
    assert "3 runs never came to rest after the last move" in " ".join(restless.warnings)


@pytest.mark.parametrize("latency", [pytest.param(0, marks=pytest.mark.slow), 1])
def test_a_hunt_shrinks_the_arguments(latency):
    (finding,) = hunt(hasty, nodes=6, examples=40, first=True, params={"latency": latency}).findings
    assert (finding.outcome.failed, len(finding.graph), finding.moves) == (True, 2, 2)


def test_a_node_outside_the_graph_follows_the_one_in_its_name():
    step = GraphStep("deliver", ("n03-disk", "client"))
    assert step.places({"n03": []}) == ["n03"]
    assert step.renamed({"n03": "n01"}).nodes == ("n01-disk", "client")


@pytest.mark.parametrize(
    ("keywords", "error"),
    [
        ({"on_rest": None}, "background needs on_rest"),
        ({"on_rest": Inject("a", 1)}, "must be one function"),
        ({"background": "beat"}, "must be a list"),
        ({"background": [1]}, "names of timers"),
        ({"may": [partial(ask, 1)]}, "must leave one"),
        ({"may": [partial(ask, 1, 2, 3, 4)]}, "cannot take these arguments"),
    ],
)
def test_bad_keywords_are_refused(keywords, error):
    with pytest.raises(ModelError, match=error):
        check(replace(gossip(), **keywords))
