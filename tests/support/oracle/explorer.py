"""An independent explorer of docs/networks.md, for frozen nodes.

It shares only the user's vocabulary with roamcheck. It omits function moves, monitors, notes,
`within`, several initial states and requests of more than two parts.
"""

from copy import copy
from inspect import signature
from itertools import chain, permutations, product
from math import gcd, inf
from typing import Any, NamedTuple

import networkx as nx

from support.oracle import steps
from support.oracle.steps import FAIR_LOSS, MOVE, OPTIONAL, PROTOCOL, REPEATABLE
from support.oracle.tcp import TcpWorld
from support.oracle.transports import LinkWorld
from support.oracle.world import QUEUES, AfterCut, Disabled, NeedsChoice, NeedsDraw, NeedsFinerTick


class TooLarge(Exception):
    """The network has more states than the caller allows."""


class Edge(NamedTuple):
    kind: str
    fairness: Any
    target: int | None  # None: the step is pruned, but counts as enabled
    drawn: frozenset = frozenset()  # the targets that a scheduler risks by aiming at this one
    instance: Any = None  # of an action in `strongly_fair`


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
            self.edges.append(list(dict.fromkeys(self.expand(state))))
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
            sizes = (len(value) for key, value in state if key[0] in queues)
            if max(sizes, default=0) > self.network.capacity or not self.meets_constraint(state):
                self.is_bounded = True
                return None
            self.ids[state] = len(self.states)
            self.states.append(state)
        return self.ids[state]

    def meets_constraint(self, state):
        constraint = self.network.constraint
        return not constraint or is_true(constraint, signature(constraint).parameters, view(state))

    def outcomes(self, state, call):
        return [after for lottery in self.lotteries(state, call) for after in lottery]

    def lotteries(self, state, call, choices=()):
        """Return the states that chance can give, for each strategy of the scheduler in a step.

        A strategy makes each choice, knowing the draws before it. A result in which the step is
        disabled is left out, since the scheduler can try again.
        """
        world = self.world(self.network, self.tick, state, choices)
        try:
            steps.apply(world, *call)
            return [[world.finish()]]
        except Disabled:
            return [[]]
        except NeedsChoice as choice:
            options, is_draw = range(*choice.args), isinstance(choice, NeedsDraw)
        branches = [self.lotteries(state, call, (*choices, i)) for i in options]
        if is_draw:
            return [[*chain(*strategy)] for strategy in product(*branches)]
        return [*chain(*branches)]

    def expand(self, state):
        world, must_wait = self.world(self.network, self.tick, state), False
        for step in steps.candidates(world):
            is_strong = step.instance and step.instance[0] in self.network.strongly_fair
            for lottery in self.lotteries(state, step.call):
                targets = [self.add(after) for after in lottery]
                drawn = frozenset(targets) - {None}  # a pruned result is no way out of a cycle
                for after, target in zip(lottery, targets, strict=True):
                    must_wait |= step.is_due
                    is_cut = isinstance(after, AfterCut) and step.kind != REPEATABLE
                    kind = OPTIONAL if is_cut else step.kind
                    instance = step.instance if is_strong and not is_cut else None
                    yield Edge(kind, step.fairness or step.call, target, drawn, instance)
        if world.is_timed:
            if must_wait:
                yield Edge(PROTOCOL, "tick", None)
            elif (after := self.outcomes(state, ("age",))[0]) != state:
                yield Edge(PROTOCOL, "tick", self.add(after))

    def instances(self, i):
        """Return the instances of strongly fair actions that are enabled in a state."""
        return {edge.instance for edge in self.edges[i]} - {None}

    def without(self, field):
        """Return this graph without fair draws ("drawn") or strong fairness ("instance")."""
        graph, blank = copy(self), {field: Edge._field_defaults[field]}
        graph.edges = [[edge._replace(**blank) for edge in edges] for edges in self.edges]
        return graph

    def inner_edges(self, states):
        return [(i, edge) for i in states for edge in self.edges[i] if edge.target in states]

    def on_fair_cycles(self, edges):
        """Return the states among which a fair scheduler can stay, whatever is drawn.

        It may use only these `(source, edge)` pairs.
        """
        edges = [(i, edge) for i, edge in edges if edge.kind != REPEATABLE]
        sccs = list(nx.strongly_connected_components(digraph(edges)))
        scc_of = {i: number for number, scc in enumerate(sccs) for i in scc}
        inside, result = {}, set()
        for i, edge in edges:
            if scc_of[i] == scc_of[edge.target]:
                inside.setdefault(scc_of[i], []).append((i, edge))
        for number, inner in inside.items():
            taken = {edge.fairness for _, edge in inner if edge.kind in (PROTOCOL, MOVE)}
            served = {None, *(edge.instance for _, edge in inner)}
            fair = [
                (i, edge)
                for i, edge in inner
                if edge.kind != FAIR_LOSS or edge.fairness in taken
                if edge.drawn <= sccs[number] and self.instances(i) <= served
            ]
            if len(fair) < len(inner):
                result |= self.on_fair_cycles(fair)
            elif set.intersection(*(self.enabled[i] for i in sccs[number])) <= taken:
                result |= sccs[number]
        return result

    def final(self, states):
        """Return the states where a fair execution within `states` ends or keeps returning."""
        terminal = {i for i in states if not self.enabled[i] and not self.instances(i)}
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
        # An execution with endless bad luck refutes nothing, but it is fair.
        fair = final or self.without("drawn").final(states)
        for props, scope in (network.always, states), (network.when_quiescent, self.quiescent):
            result |= {p.__name__: verdict(self.violating(p) & scope, scope) for p in props}
        for p in network.eventually_always:
            result[p.__name__] = verdict(self.violating(p) & final, fair)
        for p in network.sometimes:
            result[p.__name__] = "comes-about" if states - self.violating(p) else "never"
        for p, q in network.leads_to:
            name = f"{p.__name__} leads to {q.__name__}"
            result[name] = verdict(self.avoiding(q) - self.violating(p), fair)
        if network.terminates:
            edges = [(i, e) for i, e in self.inner_edges(states) if e.kind not in (MOVE, OPTIONAL)]
            result["rests"] = verdict(self.on_fair_cycles(edges), fair)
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
