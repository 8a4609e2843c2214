"""An independent solver of the probabilities in docs/searches.md, in exact fractions.

The scheduler picks a step of `explorer`, and then a coin decides whether its message is lost.
With probability 1, an execution ends up taking exactly the choices of some end component forever.
So each question is the greatest probability of reaching a fair component of the right kind.
"""

from dataclasses import replace
from fractions import Fraction
from math import gcd, inf
from typing import Any, NamedTuple

import networkx as nx

from roamcheck.model.interface import PropertyKind, StepKind
from support import naive
from support.oracle import steps
from support.oracle.explorer import Graph
from support.oracle.steps import MOVE, OPTIONAL, PROTOCOL
from support.oracle.world import NeedsFinerTick

STOP = "stop"  # the kind of the loop that stands for the end of an execution
START, VIOLATED, PRUNED = "start", "violated", "pruned"  # states that the network does not have


class Toss(NamedTuple):
    """An edge to `target`, or with probability `rate` to `lost`. None is a pruned state."""

    kind: str
    fairness: Any
    target: int | None
    lost: int | None = None
    rate: Fraction = Fraction(0)
    is_possible: bool = True  # False for a tick that must wait, but counts as enabled


class Choice(NamedTuple):
    source: Any
    kind: str
    fairness: Any
    chances: dict  # by successor


class Odds(NamedTuple):
    """Each is a pair (lower, upper), which differ only if `capacity` pruned a step."""

    min: tuple
    max: tuple


def rate_of(loss, sender, to):
    if not isinstance(loss, dict):
        return Fraction(loss)
    return Fraction(loss.get((sender, to), max(loss.get(sender, 0), loss.get(to, 0))))


class Process:
    """The odds in a graph of `Toss` edges.

    A subclass sets `starts` and `is_bounded`, and by state its `edges` and `enabled` classes.
    """

    def choices(self, enter):
        """Return the choices of the product with a monitor. A state of it is (index, flag).

        `enter(flag, index)` returns the next state of the product.
        """
        result, todo, seen = [], [START], {START}
        for source in todo:  # grows
            if source in (VIOLATED, PRUNED):
                result.append(Choice(source, STOP, None, {source: 1}))
                continue
            index, flag = (None, False) if source == START else source
            edges = (
                [Toss(MOVE, None, i) for i in self.starts] if source == START else self.edges[index]
            )
            if source != START and not self.enabled[index]:
                result.append(Choice(source, STOP, None, {source: 1}))
            for edge in (edge for edge in edges if edge.is_possible):
                chances = {}
                for i, chance in ((edge.target, 1 - edge.rate), (edge.lost, edge.rate)):
                    if chance:
                        after = PRUNED if i is None else enter(flag, i)
                        chances[after] = chances.get(after, 0) + chance
                result.append(Choice(source, edge.kind, edge.fairness, chances))
                todo += chances.keys() - seen
                seen |= chances.keys()
        return result

    def fair_components(self, choices):
        """Yield the choices of each maximal end component in which a scheduler can be fair."""
        lasting = [c for c in choices if c.source != PRUNED and c.kind != steps.REPEATABLE]
        for component in end_components(lasting):
            states = {choice.source for choice in component}
            enabled = [set() if state == VIOLATED else self.enabled[state[0]] for state in states]
            taken = {choice.fairness for choice in component if choice.kind in (PROTOCOL, MOVE)}
            if set.intersection(*enabled) <= taken:
                yield component

    def odds_of(self, enter, is_marked, violates_if_recurring):
        """Return the odds of a property that says how often marked choices may be taken."""
        choices = self.choices(enter)
        unmarked = [choice for choice in choices if not is_marked(choice)]
        recurring = {
            choice.source
            for component in self.fair_components(choices)
            if any(map(is_marked, component))
            for choice in component
        }
        ceasing = {c.source for component in self.fair_components(unmarked) for c in component}
        bad, good = (recurring, ceasing) if violates_if_recurring else (ceasing, recurring)

        def reach(goal):
            lower = greatest_reach(choices, goal)
            return lower, greatest_reach(choices, goal | {PRUNED}) if self.is_bounded else lower

        return Odds(min=tuple(1 - value for value in reversed(reach(good))), max=reach(bad))

    def invariant(self, bad):
        def enter(_, i):
            return VIOLATED if i in bad else (i, False)

        return self.odds_of(enter, lambda choice: choice.source == VIOLATED, True)

    def eventually_always(self, bad):
        return self.odds_of(lambda _, i: (i, i in bad), is_flagged, True)

    def leads_to(self, not_p, not_q):
        def enter(is_waiting, i):
            return i, (is_waiting or i not in not_p) and i in not_q

        return self.odds_of(enter, lambda choice: not is_flagged(choice), False)


class LossyGraph(Graph, Process):
    """The state graph in which messages are lost by chance, instead of from a budget."""

    def __init__(self, network, loss, tick, max_states):
        self.loss = loss
        super().__init__(replace(network, losses=0), tick, max_states)
        self.starts = {self.ids.get(state) for state in self.outcomes((), (steps.start,))}

    def coin(self, call):
        """Return how likely a step is to lose its message, and the step that then happens."""
        match call:
            case steps.deliver, sender, to, index:
                return rate_of(self.loss, sender, to), (steps.lose, sender, to, index)
            case steps.charged, "duplicates", channel, *_:
                return rate_of(self.loss, *channel), (*call[:3], lambda world: None)
        return 0, None

    def expand(self, state):
        world, must_wait = self.world(self.network, self.tick, state), False
        for step in steps.candidates(world):
            rate, losing = self.coin(step.call)
            for after in self.outcomes(state, step.call):
                must_wait |= step.is_due
                edge = Toss(step.kind, step.fairness or step.call, self.add(after))
                if not rate:
                    yield edge
                    continue
                for lost in self.outcomes(state, losing):
                    yield edge._replace(lost=self.add(lost), rate=rate)
        if world.is_timed:
            if must_wait:
                yield Toss(PROTOCOL, "tick", None, is_possible=False)
            elif (after := self.outcomes(state, ("age",))[0]) != state:
                yield Toss(PROTOCOL, "tick", self.add(after))

    def termination(self):
        def is_excused(choice):
            return choice.kind in (STOP, MOVE, OPTIONAL)

        return self.odds_of(lambda _, i: (i, False), is_excused, False)

    def odds(self):
        """Return the odds that each property is violated, by name."""
        network, bad = self.network, self.violating
        result = {p.__name__: self.invariant(bad(p)) for p in network.always}
        result |= {
            p.__name__: self.invariant(bad(p) & self.quiescent) for p in network.when_quiescent
        }
        result |= {p.__name__: self.eventually_always(bad(p)) for p in network.eventually_always}
        for p, q in network.leads_to:
            result[f"{p.__name__} leads to {q.__name__}"] = self.leads_to(bad(p), bad(q))
        return result | ({"rests": self.termination()} if network.terminates else {})


class LossyScenario(Process):
    """The states of a scenario, by its model's reference semantics. It must have losses."""

    is_bounded = False

    def __init__(self, model, loss):
        graph = naive.explore(model)
        self.model = model
        self.states = [*graph.depth]
        ids = {state: i for i, state in enumerate(self.states)}
        self.starts = {ids[state] for state in model.initial_states}
        fired = [[] for _ in ids]
        for source, step, target in graph.edges:
            fired[ids[source]].append((model.steps[step], ids[target]))
        self.edges = [[*self.tosses(each, loss)] for each in fired]
        self.enabled = [
            {edge.fairness for edge in edges if edge.kind != OPTIONAL} for edges in self.edges
        ]

    def tosses(self, fired, loss):
        """Yield one state's edges, given its enabled steps with their successors."""
        for step, target in fired:
            if step.action == "lose":
                continue
            if step.kind is StepKind.PROTOCOL:
                edge = Toss(PROTOCOL, step.serves, target)
            else:
                kind = MOVE if step.kind is StepKind.ENVIRONMENT else OPTIONAL
                edge = Toss(kind, (step.action, step.arguments), target)
            losses = [
                lost
                for other, lost in fired
                if (step.action, other.action) == ("deliver", "lose")
                and other.footprint.takes == step.footprint.takes
            ]
            if not losses:
                yield edge
            for lost in losses:
                ends = dict(step.arguments)
                yield edge._replace(lost=lost, rate=rate_of(loss, ends["from"], ends["to"]))

    def odds(self):
        """Return the odds that each property is violated, by name."""
        model = self.model
        quiescent = {i for i, state in enumerate(self.states) if model.quiescent(state)}
        spent = {i for i, state in enumerate(self.states) if naive.is_spent(model, state)}
        result = {}
        for prop in model.properties:
            bad = {
                i
                for i, state in enumerate(self.states)
                if any(naive.is_violated(predicate, state) for predicate in prop.predicates)
            }
            if prop.kind is PropertyKind.RUN:
                result[prop.name] = self.good_end(spent, bad & quiescent & spent)
            else:
                is_invariant = prop.kind is PropertyKind.EVERY_STATE
                result[prop.name] = self.invariant(bad if is_invariant else bad & quiescent)
        return result

    def good_end(self, spent, bad):
        """Return the odds of visiting `bad`, or of running on forever among `spent`."""

        def is_excused(choice):
            if choice.source == VIOLATED:
                return False
            return choice.kind != PROTOCOL or choice.source[0] not in spent

        return self.odds_of(lambda _, i: VIOLATED if i in bad else (i, False), is_excused, False)


def explore_lossy(network, loss, max_states=inf):
    tick = 0
    while True:
        try:
            return LossyGraph(network, loss, tick, max_states)
        except NeedsFinerTick as finer:
            tick = gcd(tick, *finer.args)


def is_flagged(choice):
    return isinstance(choice.source, tuple) and choice.source[1]


def end_components(choices):
    """Return the choices of each maximal end component."""
    while True:
        graph = nx.DiGraph([(c.source, after) for c in choices for after in c.chances])
        sccs = nx.strongly_connected_components(graph)
        scc_of = {state: number for number, scc in enumerate(sccs) for state in scc}
        staying = [c for c in choices if {scc_of[s] for s in c.chances} == {scc_of[c.source]}]
        if len(staying) == len(choices):
            break
        choices = staying
    components = {}
    for choice in choices:
        components.setdefault(scc_of[choice.source], []).append(choice)
    return [*components.values()]


def greatest_reach(choices, goal):
    """Return the greatest probability of reaching `goal` from START, by policy iteration."""
    into = {}
    for choice in choices:
        for after in choice.chances:
            into.setdefault(after, []).append(choice)
    # This policy can always reach the goal, and a strict improvement keeps that. So the equations
    # of each policy have one solution.
    policy, todo = {}, [*goal]
    for state in todo:  # grows
        for choice in into.get(state, ()):
            if choice.source not in goal and choice.source not in policy:
                policy[choice.source] = choice.chances
                todo.append(choice.source)
    while START in policy:
        values = evaluate(policy, goal)
        best = dict(values)
        for choice in (choice for choice in choices if choice.source in policy):
            value = sum(chance * values.get(after, 0) for after, chance in choice.chances.items())
            if value > best[choice.source]:
                best[choice.source], policy[choice.source] = value, choice.chances
        if best == values:
            return values[START]
    return Fraction(0)


def evaluate(policy, goal):
    """Return each state's probability of reaching `goal`, by Gaussian elimination."""
    rows = {}  # a state's value, in terms of the goal and of the states that come later
    rank = {state: number for number, state in enumerate(policy)}
    for state, chances in policy.items():
        row = dict(chances)
        while earlier := row.keys() & rows.keys():
            first = min(earlier, key=rank.get)
            weight = row.pop(first)
            for after, chance in rows[first].items():
                row[after] = row.get(after, 0) + weight * chance
        leaves = 1 - Fraction(row.pop(state, 0))
        rows[state] = {after: chance / leaves for after, chance in row.items()}
    values = dict.fromkeys(goal, Fraction(1))
    for state, row in reversed(rows.items()):
        values[state] = sum(chance * values.get(after, 0) for after, chance in row.items())
    return values
