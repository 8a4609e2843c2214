"""Runs judged by which steps are enabled, where a model does not say when a run ends.

A run ends where nothing owed is enabled, whatever is still under way, or it goes on for ever,
fairly: what is owed and stays enabled is taken some time.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Hashable, Iterator
from dataclasses import fields, is_dataclass, replace
from itertools import islice
from time import monotonic
from typing import Any

from roamcheck.checker.verdict import (
    EVERY_RUN,
    NETWORK_KINDS,
    Counterexample,
    Exploration,
    Holds,
    Never,
    Progress,
    Shown,
    Unknown,
    Verdict,
    Violated,
    goes_on_for_ever,
)
from roamcheck.model.interface import Kind, Model, Property, Scope, State, seen
from roamcheck.spec.breach import Breach

from . import plain, reference
from .fairness import Edge, Graph, back

LONG = 10  # seconds, after which a search says what keeps growing
LOG = logging.getLogger("roamcheck")
LEAVES = "every run leaves the states that are looked at"
NOWHERE = "no run begins in a state that is looked at"


class ByEnabledness(reference.Search):
    """What a search does otherwise where the model promises nothing."""

    def __init__(
        self, model: Model, max_states: int | None, max_depth: int | None, first: bool
    ) -> None:
        super().__init__(model, max_states, max_depth, first)
        self.runs = Graph()
        self.dues: dict[Hashable, int] = {}
        self.outside: set[Any] = set()  # states beyond `within`
        self.leaves = False  # some step leads there
        kinds = [step.kind for step in model.steps]
        self.patient = {n for n, kind in enumerate(kinds) if kind is Kind.PATIENT}
        self.of_nodes, self.is_owed = [of.of_nodes for of in kinds], [of.owed for of in kinds]
        self.waits = any(step.only_when_quiescent for step in model.steps)
        self.why: dict[str, str] = {}  # by property: why it is unknown
        # runs are judged; otherwise where the steps lead need not be kept
        self.judges = any(of.scope in EVERY_RUN for of in model.properties)

    def supports(self) -> frozenset[Scope]:
        return NETWORK_KINDS

    def is_quiescent(self, state: Any) -> bool:
        """Known once the state was expanded; sooner only where a step waits for it."""
        return self.waits and self.model.quiescent(self.exact(state))

    def exact(self, state: Any) -> State:
        """The state that something stands for in this search."""
        return state  # type: ignore[no-any-return]

    def spent(self, i: int) -> bool:
        """Nobody has said so."""
        return False

    def ask(self, i: int) -> None:
        """Ask of a new state what is asked everywhere."""
        self.ask_of(i, plain.EVERYWHERE)

    def expand(self, i: int) -> None:
        """Fire all that is enabled in state i; then it is known whether it is at rest."""
        edges: list[Edge] = []
        owed, busy = set(), False
        here = self.states[i]
        for number, state in self.successors(i):
            self.fired[number] += 1
            if state == here:  # whoever changes nothing has nothing to do
                continue
            due = self.due(i, number) if self.judges else number
            if self.is_owed[number]:
                owed.add(due)
            if self.model.steps[number].kind is Kind.REPEATED:
                self.runs.strong.add(due)
            busy |= self.of_nodes[number]
            if self.is_outside(state):
                self.leaves = True
                continue
            if state not in self.number:
                self.add(state, i, number)
            edges.append((due, number, self.number[state]))
        if self.judges:
            self.runs.edges.append(edges)
            self.runs.owed.append(frozenset(owed))
        self.quiescent[i] = not busy
        if not busy:
            self.ask_of(i, {Scope.QUIESCENT})
        if not owed:
            self.ask_of(i, {Scope.RUN})

    def admits(self, state: Any) -> bool:
        """A run may begin there."""
        outside = self.is_outside(state)
        self.leaves |= outside
        return not outside

    def is_outside(self, state: Any) -> bool:
        """The state is not to be looked at."""
        if not self.model.within or state in self.number:
            return False
        if state not in self.outside:
            if not is_beyond(self.model, self.exact(state)):
                return False
            self.outside.add(state)
        return True

    def due(self, i: int, number: int) -> int:
        """The number of what is due when this step is enabled in state i."""
        step, due = self.model.steps[number], number
        if step.due is not None:
            key = step.due(seen(step, self.exact(self.states[i])))
            due = self.dues.setdefault(key, len(self.model.steps) + len(self.dues))
        return due

    # ---- runs ------------------------------------------------------------------------------------

    def judge_cycles(self) -> None:
        """Judge the properties of runs."""
        if not self.judges:
            return
        every = set(range(len(self.states)))
        for of in self.model.properties:
            if of.scope in EVERY_RUN:
                found = min(self.refutations(of, every), key=lambda run: run.length, default=None)
                known = self.found.get(of.name)
                if found is not None and (known is None or found.length < known.length):
                    self.found[of.name] = found
        if self.leaves and next(self.runs.endless(every, every), None) is None:
            self.why |= {of.name: LEAVES for of in self.model.properties if of.scope in EVERY_RUN}

    def refutations(self, of: Property, every: set[int]) -> Iterator[Counterexample]:
        """Runs that refute a property of runs, for each part in which one may stay."""
        runs = self.runs
        match of.scope:
            case Scope.LAST:
                wrong = {i for i in every if self.breach(of, self.states[i]) is not None}
                yield from self.staying(of, runs, every, wrong)
            case Scope.RESTS | Scope.RUN:
                moves = (Kind.ENVIRONMENT, Kind.MAY)
                calm = runs.without(moves, self.model.steps)
                busy = {i for i in every if runs.owed[i] - self.patient}
                if of.scope is Scope.RESTS:
                    calm.owed = [owed - self.patient for owed in runs.owed]
                found = self.staying(of, calm, every, busy)
                yield from (run for run in found if run.loop is not None)
            case Scope.LEADS_TO:
                for first, then in zip(of.predicates[::2], of.predicates[1::2], strict=True):
                    missing = {i for i in every if self.says(then, i) is not None}
                    begins = {i for i in missing if self.says(first, i) is None}
                    yield from self.staying(of, runs, missing, missing, begins)

    def says(self, predicate: Any, i: int) -> Breach | None:
        """What a predicate says of state i."""
        state = self.exact(self.states[i])
        breach: Breach | None = predicate.check(tuple(state[slot] for slot in predicate.reads))
        return breach

    def staying(
        self,
        of: Property,
        runs: Graph,
        among: set[int],
        need: set[int],
        begins: set[int] | None = None,
    ) -> Iterator[Counterexample]:
        """A run into each part where it may stay for ever, and a fair turn in it.

        With `begins` it comes by one of these states, and never leaves `among` after that.
        """
        ways = None
        for part in runs.endless(among, need):
            if begins is None:
                start = min(part & need)
                initial, stem = self.path(start)
            else:
                if ways is None:
                    ways = runs.ways({i: self.depth(i) for i in begins}, among)
                if not part & ways.keys():
                    continue
                start = min(part & ways.keys(), key=lambda i: (ways[i][0], i))
                origin, more = back(ways, start)
                initial, stem = self.path(origin)
                stem += more
            goes_on = any(j in part for i in part for *_, j in runs.edges[i])
            turn = runs.turn(start, part) if goes_on else []
            steps = tuple(edge[1] for _, edge in turn)
            if steps:
                breach = goes_on_for_ever(self.model.steps[step] for step in steps)
                yield Counterexample(initial, stem + steps, len(stem), breach)
            else:
                said = self.breach(of, self.states[start]) if of.scope is Scope.LAST else None
                yield Counterexample(initial, stem, None, said or Breach("the run ends here"))

    def result(self, complete: bool, interrupted: bool, failed: Any = None) -> Exploration:
        """What is known now."""
        found = super().result(complete, interrupted, failed)
        rests, nowhere = any(self.quiescent), None if self.states else NOWHERE
        verdicts = {
            of.name: said_of(of, found.verdicts[of.name], nowhere or self.why.get(of.name), rests)
            for of in self.model.properties
        }
        return replace(found, verdicts=verdicts)


def is_beyond(model: Model, state: State) -> bool:
    """The model has a bound, and the state is beyond it."""
    return any(
        bound.check(tuple(state[slot] for slot in bound.reads)) is not None
        for bound in model.within
    )


def said_of(of: Property, said: Verdict, why: str | None, rests: bool) -> Verdict:
    """A verdict as it is said of a model of this kind; `why` it is unknown, where it is."""
    if isinstance(said, Holds) and why is not None:
        return Unknown(why)
    if of.scope is Scope.SOMETIMES:
        if isinstance(said, Violated):
            return Shown(said.counterexample)
        return Never() if isinstance(said, Holds) else said
    if isinstance(said, Holds) and of.scope is Scope.QUIESCENT and not rests:
        return Unknown("nothing ever comes to rest")
    return said


def noting(
    observe: Callable[[Progress], None] | None, began: float, growing: Callable[[], str]
) -> Callable[[Progress], None]:
    """Watch a search, and say once, after some time, what keeps growing."""
    said = False

    def watch(now: Progress) -> None:
        nonlocal said
        if monotonic() - began > LONG and not said:
            said = True
            LOG.warning("note: not at its end yet: %s", growing())
        if observe is not None:
            observe(now)

    return watch


class Reference(ByEnabledness):
    """By definition."""


class Plain(ByEnabledness, plain.Search):
    """Over numbers."""

    def exact(self, state: Any) -> State:
        """The state that a row stands for."""
        return self.state(state)

    def ask(self, i: int) -> None:
        """Ask of a new state what is asked everywhere."""
        if self.is_news(i):
            super().ask(i)

    def explore(self, observe: Callable[[Progress], None] | None) -> Exploration:
        """As always; what takes long says what keeps growing."""
        watch = noting(observe, self.began, self.growing)
        found = super().explore(watch)
        if found.complete or found.failed is not None or found.stopped is not None:
            return found
        return replace(found, stopped=f"the search did not come to its end: {self.growing()}")

    def growing(self) -> str:
        """Which part of a state keeps taking new values, with three of them."""
        late = len(self.values) // 2  # what has a larger number was met in the second half
        best, said = (-1, -1), ""
        for spec, numbers in zip(self.model.layout.slots, self.numbers, strict=True):
            node = getattr(self.values[min(numbers.values())], "node", None)
            names = [field.name for field in fields(node)] if is_dataclass(node) else [""]
            for name in names:
                met: dict[Any, int] = {}  # the first are the shortest
                for number in numbers.values():
                    value = self.values[number]
                    met.setdefault(getattr(value.node, name) if name else value, number)  # type: ignore[attr-defined]
                growth = sum(number > late for number in met.values()), len(met)
                if growth > best:
                    texts = [str(value) for value in islice(met, 3)]
                    some = ", ".join(one if len(one) < 60 else f"{one[:57]}..." for one in texts)
                    part = f"field {name} of {spec.name}" if name else spec.name
                    best, said = growth, f"{part} has had {len(met):,} values, such as {some}"
        return said


def explore(
    model: Model,
    *,
    by_definition: bool = False,
    max_states: int | None = None,
    max_depth: int | None = None,
    first: bool = False,
    observe: Callable[[Progress], None] | None = None,
) -> Exploration:
    """Explore a model that does not say when a run ends."""
    kind = Reference if by_definition else Plain
    return kind(model, max_states, max_depth, first).explore(observe)
