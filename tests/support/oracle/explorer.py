"""An independent explorer of docs/networks.md, for frozen nodes.

It shares only the user's vocabulary with roamcheck. It omits function moves, monitors, notes,
`within`, several initial states and requests of more than two parts.
"""

from inspect import signature
from itertools import permutations
from math import gcd, inf
from typing import Any, NamedTuple

import networkx as nx

from support.oracle import steps
from support.oracle.steps import FAIR_LOSS, MOVE, OPTIONAL, PROTOCOL, REPEATABLE
from support.oracle.tcp import TcpWorld
from support.oracle.transports import LinkWorld
from support.oracle.world import QUEUES, AfterCut, Disabled, NeedsChoice, NeedsFinerTick


class TooLarge(Exception):
    """The network has more states than the caller allows."""


class Edge(NamedTuple):
    kind: str
    fairness: Any
    target: int | None  # None: the step is pruned, but counts as enabled


class View(NamedTuple):
    """What a property's `net` parameter sees."""

    nodes: dict
    links: frozenset
    down: frozenset


def explore(network, max_states=inf):
    """Return the state graph, starting again whenever a duration needs a finer tick."""
    tick = 0
    while True:
        try:
            return Graph(network, tick, max_states)
        except NeedsFinerTick as finer:
            tick = gcd(tick, *finer.args)


class Graph:
    """All reachable states, numbered breadth first, with their edges."""

    def __init__(self, network, tick, max_states):
        self.network, self.tick = network, tick
        self.world = TcpWorld if network.transport == "tcp" else LinkWorld
        self.states, self.ids, self.edges, self.is_bounded = [], {}, [], False
        for state in self.outcomes((), (steps.start,)):
            self.add(state)
        for state in self.states:  # grows
            self.edges.append(list(self.expand(state)))
            if len(self.states) > max_states:
                raise TooLarge
        self.views = [view(state) for state in self.states]
        self.enabled = [
            {edge.fairness for edge in edges if edge.kind in (PROTOCOL, MOVE)}
            for edges in self.edges
        ]
        self.quiescent = {
            i
            for i, edges in enumerate(self.edges)
            if all(self.is_idle(i, edge) for edge in edges if edge.kind == PROTOCOL)
        }

    def is_idle(self, i, edge):
        """Return whether an edge changes nothing, apart from the timers' fairness bits."""
        if edge.target is None:
            return False
        return all(key[0] == "flipped" for key, _ in self.states[i] ^ self.states[edge.target])

    def renewed(self, state):
        """Refill `concurrent_moves` if nothing is pending. Unlike in roamcheck, it is no step."""
        world = self.world(self.network, self.tick, state)
        if world["budget", "concurrent_moves"] == self.network.concurrent_moves:
            return state
        for step in steps.candidates(world):
            if step.kind == PROTOCOL and not step.may_recur and self.outcomes(state, step.call):
                return state
        if any(key[0] != "timers" for key, _ in state ^ self.outcomes(state, ("age",))[0]):
            return state
        world["budget", "concurrent_moves"] = self.network.concurrent_moves
        return frozenset(world.items())

    def add(self, state):
        state = self.renewed(state)
        if state not in self.ids:
            queues = (*QUEUES, "linked") if self.network.connections == inf else QUEUES
            if any(key[0] in queues and len(value) > self.network.capacity for key, value in state):
                self.is_bounded = True
                return None
            self.ids[state] = len(self.states)
            self.states.append(state)
        return self.ids[state]

    def outcomes(self, state, call, choices=()):
        world = self.world(self.network, self.tick, state, choices)
        try:
            steps.apply(world, *call)
            return [world.finish()]
        except Disabled:
            return []
        except NeedsChoice as choice:
            options = range(*choice.args)
        return [after for i in options for after in self.outcomes(state, call, (*choices, i))]

    def expand(self, state):
        world, must_wait = self.world(self.network, self.tick, state), False
        for step in steps.candidates(world):
            for after in self.outcomes(state, step.call):
                must_wait |= step.is_due
                is_cut = isinstance(after, AfterCut) and step.kind != REPEATABLE
                kind = OPTIONAL if is_cut else step.kind
                yield Edge(kind, step.fairness or step.call, self.add(after))
        if world.is_timed:
            if must_wait:
                yield Edge(PROTOCOL, "tick", None)
            elif (after := self.outcomes(state, ("age",))[0]) != state:
                yield Edge(PROTOCOL, "tick", self.add(after))

    def inner_edges(self, states):
        return [(i, edge) for i in states for edge in self.edges[i] if edge.target in states]

    def on_fair_cycles(self, edges):
        """Return the states that lie on a fair cycle of these `(source, edge)` pairs."""
        edges = [(i, edge) for i, edge in edges if edge.kind != REPEATABLE]
        sccs = list(nx.strongly_connected_components(digraph(edges)))
        scc_of = {i: number for number, scc in enumerate(sccs) for i in scc}
        inside, result = {}, set()
        for i, edge in edges:
            if scc_of[i] == scc_of[edge.target]:
                inside.setdefault(scc_of[i], []).append((i, edge))
        for number, inner in inside.items():
            taken = {edge.fairness for _, edge in inner if edge.kind in (PROTOCOL, MOVE)}
            fair = [(i, e) for i, e in inner if e.kind != FAIR_LOSS or e.fairness in taken]
            if len(fair) < len(inner):
                result |= self.on_fair_cycles(fair)
            elif set.intersection(*(self.enabled[i] for i in sccs[number])) <= taken:
                result |= sccs[number]
        return result

    def final(self, states):
        """Return the states where a fair execution within `states` ends or keeps returning."""
        terminal = {i for i in states if not self.enabled[i]}
        return terminal | self.on_fair_cycles(self.inner_edges(states))

    def violating(self, prop):
        parameters = signature(prop).parameters
        return {i for i, net in enumerate(self.views) if not is_true(prop, parameters, net)}

    def avoiding(self, prop):
        """Return the states from which some fair execution never satisfies `prop`."""
        states = self.violating(prop)
        graph = digraph(self.inner_edges(states))
        graph.add_node("end")
        graph.add_edges_from((i, "end") for i in self.final(states))
        return nx.ancestors(graph, "end")

    def verdicts(self):
        """Return each property's verdict, by name."""
        network, states, result = self.network, set(range(len(self.states))), {}
        final = self.final(states)
        scopes = (
            (network.always, states),
            (network.when_quiescent, self.quiescent),
            (network.eventually_always, final),
        )
        for props, scope in scopes:
            result |= {p.__name__: verdict(self.violating(p) & scope, scope) for p in props}
        for p in network.sometimes:
            result[p.__name__] = "comes-about" if states - self.violating(p) else "never"
        for p, q in network.leads_to:
            name = f"{p.__name__} leads to {q.__name__}"
            result[name] = verdict(self.avoiding(q) - self.violating(p), final)
        if network.terminates:
            edges = [(i, e) for i, e in self.inner_edges(states) if e.kind not in (MOVE, OPTIONAL)]
            result["rests"] = verdict(self.on_fair_cycles(edges), final)
        return result


def digraph(edges):
    graph = nx.DiGraph()
    graph.add_edges_from((i, edge.target) for i, edge in edges)
    return graph


def verdict(violations, scope):
    return "violated" if violations else "holds" if scope else "unknown"


def view(state):
    return View(
        {key[1]: value for key, value in state if key[0] == "node"},
        frozenset(key[1:] for key, _ in state if key[0] == "linked"),
        frozenset(key[1] for key, _ in state if key[0] == "down"),
    )


def is_true(prop, parameters, net):
    """Evaluate a property for every assignment of distinct nodes to its class parameters."""
    named = {name: value for name, value in {**net.nodes, "net": net}.items() if name in parameters}
    free = [name for name in parameters if name not in named]
    assignments = (
        dict(zip(free, nodes, strict=True)) for nodes in permutations(net.nodes.values(), len(free))
    )
    return all(
        prop(**named, **assignment) is True
        for assignment in assignments
        if all(isinstance(node, parameters[name].annotation) for name, node in assignment.items())
    )
