"""Single runs through the graph of a model, and the search that they make up:
budget, what was found, what may be claimed.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from time import monotonic
from typing import TypeVar

from roamcheck.checker.failures import NO_EXCEPTION, summarize
from roamcheck.checker.interrupts import check_interrupt
from roamcheck.checker.liveness.properties import (
    LIVENESS,
)
from roamcheck.checker.traces.violations import find_violations
from roamcheck.checker.verdict import (
    LIVENESS_KINDS,
    Counterexample,
    HoldsWithin,
    Unknown,
    Verdict,
    Violated,
)
from roamcheck.model.interface import Measure, Model, PropertyKind
from roamcheck.spec.violation import Violation

from .lazy_graph import Graph, Node, Raised

Choices = list[tuple[int, Node]]  # enabled steps in the model's order, and where they lead
EXCEPTION = -1  # the index of the built-in property no_exception
T = TypeVar("T")
OFTEN = 0.2  # seconds between two reports of progress


class Run:
    """A way through the graph.

    Properties are asked in every state that it comes to, and of it when it comes back to one.
    """

    def __init__(self, graph: Graph, wanted: Collection[int], initial: int = 0) -> None:
        self.graph, self.wanted, self.initial = graph, wanted, initial
        self.steps: list[int] = []
        self.nodes = [graph.initial(initial)]
        # by property: what fails at the end, and where the loop begins if it is one
        self.breaches: dict[int, tuple[Violation, int | None]] = {}
        self.failing_step: int | None = None  # a step whose handler raises in the last state
        self._since: dict[Node, int] = {}  # when each state that may start a cycle was first seen
        properties = enumerate(graph.model.properties)
        self._liveness = [(i, p) for i, p in properties if i in wanted and p.kind in LIVENESS]
        self._is_admitted = graph.is_within(self.node)
        if self._is_admitted:
            self._arrive()

    @property
    def node(self) -> Node:
        """Where it is."""
        return self.nodes[-1]

    def choices(self) -> Choices:
        """Return the possible next steps; there are none after a violation or an exception."""
        try:
            return self.graph.choices(self.node) if self._is_admitted and not self.breaches else []
        except Raised as raised:
            if EXCEPTION in self.wanted:
                self.failing_step = raised.step
                self.breaches[EXCEPTION] = Violation(summarize(raised.cause)), None
            return []

    def take(self, step: int, target: Node) -> None:
        """Append a step, and evaluate the properties in the new state."""
        model = self.graph.model
        if model.declares_quiescence and not self.graph.fairness.is_internal[step]:
            self._since.clear()
        self.steps.append(step)
        self.nodes.append(target)
        self._arrive()

    def follow(self, step: int) -> bool:
        """Go on with this step if it is enabled."""
        for index, target in self.choices():
            if index == step:
                self.take(index, target)
                return True
        return False

    def counterexample(self, of: int) -> Counterexample:
        """To a property that fails at its end."""
        breach, loop = self.breaches[of]
        last = () if self.failing_step is None else (self.failing_step,)
        return Counterexample(self.initial, (*self.steps, *last), loop, breach)

    def _arrive(self) -> None:
        node = self.nodes[-1]
        for of, breach in self.graph.breaches(node, self.nodes[-2] if self.steps else None).items():
            if of in self.wanted:
                self.breaches[of] = breach, None
        if not self._liveness or not node.spent or self.breaches:
            return
        first_visit = self._since.setdefault(node, len(self.steps))
        loop = first_visit if first_visit < len(self.steps) else None
        for index, prop in self._liveness:
            if loop is not None or prop.kind is PropertyKind.LEADS_TO:
                for start in dict.fromkeys((loop, self._previous_visit(loop))):
                    violations = find_violations(self.graph, prop, self.steps, self.nodes, start)
                    if not isinstance(violations, str):
                        self.breaches.setdefault(index, (violations[0], start))

    def _previous_visit(self, first: int | None) -> int | None:
        """Return where the shortest cycle through the last state starts."""
        if first is None:
            return None
        return max(i for i in range(first, len(self.steps)) if self.nodes[i] is self.node)


@dataclass(frozen=True, slots=True)
class Found:
    """The first counterexample to a property, and the number of the
    run that it was found in, from 1.
    """

    counterexample: Counterexample
    example: int


@dataclass(frozen=True, slots=True)
class Sampled:
    """How far a search has come."""

    examples: int
    of: int
    steps: int
    states: int
    found: int
    seconds: float


class Enough(KeyboardInterrupt):
    """The search is told to end.

    It is an interrupt, which no strategy takes for a failure of the run, and which Hypothesis lets
    pass at once.
    """


class Sampler:
    """A search by runs: strategies ask it for a run, choose its steps, and hand it in.

    A property that has failed once is asked no more.
    """

    def __init__(
        self,
        model: Model,
        *,
        measures: tuple[Measure, ...] = (),
        examples: int = 2_000,
        longest: int = 200,
        seconds: float | None = None,
        observe: Callable[[Sampled], None] | None = None,
    ) -> None:
        self.model, self.graph = model, Graph(model, measures)
        self.measures = measures
        self.examples, self.longest, self.seconds, self.observe = (
            examples,
            longest,
            seconds,
            observe,
        )
        self.names = {**dict(enumerate(p.name for p in model.properties)), EXCEPTION: NO_EXCEPTION}
        self.open = set(self.names)  # the properties without a trace so far
        # With reachability goals alone, the whole budget goes into looking for exceptions.
        self.can_finish = any(p.kind is not PropertyKind.REACHABILITY for p in model.properties)
        self.found: dict[str, Found] = {}
        # runs, steps of all of them, steps of the longest
        self.done = self.steps = self.reached = 0
        self.error: BaseException | None = None  # what stopped the search; the caller raises it
        self.began = monotonic()
        self._due = self.began + OFTEN

    @property
    def elapsed(self) -> float:
        """Seconds since the search began."""
        return monotonic() - self.began

    def sample(self, choose: Callable[[Choices], int], initial: int = 0) -> Run:
        """A run, by a strategy that sees nothing but the choices.  Raises Enough."""
        remaining = self.open - {EXCEPTION} if self.can_finish else self.open
        if self.done >= self.examples or not remaining:
            raise Enough
        run = self.again(choose, self.open, initial)
        self.done += 1
        self.steps += len(run.steps)
        self.reached = max(self.reached, len(run.steps))
        self.keep(run)
        return run

    def again(
        self, choose: Callable[[Choices], int], wanted: Collection[int], initial: int = 0
    ) -> Run:
        """A run that is not counted, on which these properties are asked: a strategy tries to
        shorten what it found.

        Raises Enough, KeyboardInterrupt.
        """
        check_interrupt()
        if self.seconds is not None and self.elapsed >= self.seconds:
            raise Enough
        if self.observe is not None and monotonic() >= self._due:
            self.observe(
                Sampled(
                    self.done,
                    self.examples,
                    self.steps,
                    len(self.graph.nodes),
                    len(self.found),
                    self.elapsed,
                )
            )
            self._due = monotonic() + OFTEN
        run = self._guarded(Run, self.graph, wanted, initial)
        while choices := self._guarded(run.choices) if len(run.steps) < self.longest else []:
            self._guarded(run.take, *choices[choose(choices)])
        return run

    def _guarded(self, function: Callable[..., T], *arguments: object) -> T:
        """Call into the model; an error must not reach Hypothesis, which would shrink it."""
        try:
            return function(*arguments)
        except (Exception, SystemExit) as error:
            self.error = error
            raise Enough from error

    def keep(self, run: Run) -> None:
        """Keep what the run found, where it is new or shorter than what was found before."""
        for of in run.breaches:
            name, mine = self.names[of], run.counterexample(of)
            before = self.found.get(name)
            if before is None or mine.length < before.counterexample.length:
                self.found[name] = Found(mine, self.done if before is None else before.example)
        self.open -= run.breaches.keys()

    def verdict(self, of: int, about: str) -> Verdict:
        """What may be claimed; `about` says how the runs were chosen."""
        asked = self.model.properties[of]
        if asked.name in self.found:
            return Violated(self.found[asked.name].counterexample)
        bound = (
            f"{self.done:,} {'run' if self.done == 1 else 'runs'} of at most {self.reached} steps,"
            f" {about}"
        )
        if asked.kind is PropertyKind.REACHABILITY:
            return Unknown(f"not reached in {bound}")
        if asked.kind in LIVENESS_KINDS:
            return Unknown(f"not violated in {bound}; liveness is never claimed from single runs")
        return HoldsWithin(bound)


def measured(sampler: Sampler, nodes: Sequence[Node]) -> list[float]:
    """The largest value of each measure in these states."""
    return [max(values) for values in zip(*map(sampler.graph.measured, nodes), strict=True)]
