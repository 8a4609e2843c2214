"""Explain a counterexample by finding a small change with which the violation disappears.

There are two kinds of change. One *forces a test*: it reverses a condition of the user's code in
one step. The other lets a lost message arrive. The changed run *passes* if it satisfies its
properties.

Forcing can point to code that should have run but did not. But the run may also pass only because
it avoids the situation. So the result is reported as an experiment, not as the cause.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cached_property, partial
from typing import NamedTuple

from roamcheck.checker.counterexamples.traces.trace import live_node
from roamcheck.checker.counterexamples.traces.tracking import TrackedMessage
from roamcheck.checker.support.text import truncate
from roamcheck.checker.verdicts.ending import Clue
from roamcheck.model.interface import Property, PropertyKind, State
from roamcheck.nodes.snapshot import Snapshot

from .forcing import forcing
from .investigation import MAX_SOURCE, Investigation
from .reads import Read
from .recording import Statement
from .reruns import Inconclusive, Replica, Run
from .source import conditions
from .values import differ, value_at
from .writes import last_writes

MAX_DELIVERIES = 6  # only the last few lost messages are tried
MAX_STEPS = 60  # tests are forced only in this many final steps
MAX_TRIES = 4  # the most steps in which the same test is forced


class Trial(NamedTuple):
    step: int
    node: str
    statement: Statement
    test: ast.expr
    outcome: bool  # the forced one


class Experiments:
    """The experiments on one counterexample. `reads` are the data that its property has read."""

    def __init__(self, replica: Replica, reads: Sequence[Read]) -> None:
        self.replica = replica
        self.case = replica.case
        self.reads = reads
        self.deliveries = 0
        name = self.case.trace.property
        properties = replica.model.properties
        self.violated = [prop for prop in properties if prop.name == name]
        self.others = [p for p in properties if p.name != name and is_required(p)]

    @cached_property
    def control(self) -> Run | None:
        """The run without a change. Raises Inconclusive unless it fails, as the trace does."""
        run = self.replica.unchanged()
        if run is not None and self.satisfies(run, self.violated):
            raise Inconclusive
        return run

    def satisfies(self, run: Run, properties: Sequence[Property]) -> bool:
        return all(self.replica.satisfies(run, prop) for prop in properties)

    def has_bearing(self, message: TrackedMessage) -> bool | None:
        """Return whether delivering a lost message removes the violation or changes `reads`.

        None means unknown.
        """
        self.deliveries += 1
        if self.deliveries > MAX_DELIVERIES:
            return False
        with suppress(Inconclusive):
            control = self.control
            run = self.replica.with_delivery(message)
            if self.satisfies(run, self.violated) or differ(*map(self.read_in, (run, control))):
                return True
            return None if run.loop is None else False
        return None

    def read_in(self, run: Run | None) -> list[object]:
        nodes = self.case.presenter.nodes(self.replica.model, run.states[-1]) if run else {}
        return [value_at(live_node(nodes[name]), path) for name, path in self.reads if nodes]

    def best(self, first_steps: Sequence[int]) -> list[Clue]:
        """Return a clue for each forced test that makes the run pass, the most useful first.

        If forcing a test makes its step do more, the code probably omitted something. These tests
        come first, in trace order, since the earliest is nearest to the cause. The others may only
        avoid the situation, and follow in reverse order.
        """

        def rank(trial: Trial, run: Run) -> tuple[bool, bool, int]:
            position = self.replica.positions[trial.step]
            before, after = run.states[position - 1 : position + 1]
            original = self.replica.states[position : position + 1]  # none if the step raises
            does_more = any(effect(before, after) > effect(before, each) for each in original)
            is_setting = is_of_setting(self.case, trial)
            return is_setting, not does_more, trial.step if does_more else -trial.step

        found = sorted(self.passing(first_steps), key=lambda each: rank(*each))
        return [experiment_clue(self.case, trial) for trial, _ in found]

    def passing(self, first_steps: Sequence[int]) -> Iterator[tuple[Trial, Run]]:
        """Yield each forced test that makes the run pass, together with that run.

        The tests in the steps `first_steps` are tried first.
        """
        case = self.case
        replica = self.replica
        # Give up if durations were rounded, since the run may be impossible in real time. Give up
        # too if a node is restored by repeating its calls, since those would miss the forced test.
        nodes = case.frozen_nodes(0).values()
        is_restored = any(isinstance(node, Snapshot) and node.kind.ignore for node in nodes)
        if case.trace.is_widened or is_restored:
            return
        try:
            self.control  # noqa: B018
        except Inconclusive:
            return
        functions = replica.functions()
        tries: dict[ast.expr, int] = {}
        for trial in ordered_trials(case, first_steps):
            tries[trial.test] = tries.get(trial.test, 0) + 1
            if replica.budget <= 0:
                return
            if tries[trial.test] > MAX_TRIES:
                continue
            change = partial(forcing, functions, trial.statement.file, trial.test, trial.outcome)
            with suppress(Inconclusive):
                run = replica.with_step_changed(trial.step, change)
                if self.passes(run):
                    tries[trial.test] = MAX_TRIES
                    yield trial, run

    def passes(self, run: Run) -> bool:
        if run.loop is None or not self.satisfies(run, [*self.violated, *self.others]):
            return False
        model = self.replica.model
        nodes = (n for s in run.states for n in self.case.presenter.nodes(model, s).values())
        if not all(state.is_thawable for node in nodes for state in getattr(node, "variants", ())):
            return False
        # This also rejects a run in which a handler raised, since such a state breaks the
        # constraints.
        with self.replica.limited():
            return all(map(model.satisfies_constraints, run.states))


def effect(before: State, after: State) -> int:
    """Return the number of parts of the state that a step changes, plus the messages it adds."""
    changed = [(old, new) for old, new in zip(before, after, strict=True) if old != new]
    queues = ((old, new) for old, new in changed if type(old) is tuple and type(new) is tuple)
    return len(changed) + sum(len(new) - len(old) for old, new in queues)


def is_required(prop: Property) -> bool:
    return prop.required and prop.kind is not PropertyKind.REACHABILITY


def ordered_trials(case: Investigation, first_steps: Sequence[int]) -> Iterator[Trial]:
    """Yield the tests to force: those in `first_steps`, then the rest from the last step back.

    Tests that read only fixed settings come last.
    """
    backwards = range(case.trace.length, 0, -1)[:MAX_STEPS]
    of_settings = []
    for number in filter(None, dict.fromkeys([*first_steps, *backwards])):
        for trial in trials_in(case, number):
            if is_of_setting(case, trial):
                of_settings.append(trial)
            else:
                yield trial
    yield from of_settings


def trials_in(case: Investigation, number: int) -> Iterator[Trial]:
    """Yield a trial that reverses each test in a step. If a test's outcome is unknown, try both."""
    seen = set()
    for node in case.callers(number):
        for statement in reversed(case.record(number, node).statements):
            for test in filter(case.is_informative, conditions(statement.tree)):
                is_own = test is getattr(statement.tree, "test", None)
                for outcome in (True, False):
                    if (test, outcome) not in seen and not (
                        is_own and statement.outcome == outcome
                    ):
                        seen.add((test, outcome))
                        yield Trial(number, node, statement, test, outcome)


def is_of_setting(case: Investigation, trial: Trial) -> bool:
    """Return whether a test reads only constants, and attributes that the trace never changes."""
    operands = trial.statement.operands
    if not operands or any(each.is_variable for each in operands):
        return False
    reads = [(trial.node, each.path[:1]) for each in operands if each.path]
    return next(last_writes(case, reads, case.trace.length), None) is None


def experiment_clue(case: Investigation, trial: Trial) -> Clue:
    is_own = trial.test is getattr(trial.statement.tree, "test", None)
    test = "this test" if is_own else f"`{truncate(ast.unparse(trial.test), MAX_SOURCE // 2)}`"
    forced = f"forced {str(trial.outcome).lower()}"
    # The test is forced in every node that the step runs, so name a node only if it is the only
    # one.
    if case.callers(trial.step) == [trial.node]:
        forced += f" in {trial.node}"
    lines = tuple(case.cite_test(trial.statement))
    statements = case.record(trial.step, trial.node).statements
    if sum(each.tree is trial.statement.tree for each in statements) > 1:
        # All evaluations in the step are forced, so the values of one would mislead.
        forced += " each time"
        lines = (lines[0]._replace(remark=""),)
    return Clue(
        "experiment", trial.step, f"experiment: with {test} {forced}, this run passes", lines
    )
