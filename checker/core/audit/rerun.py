"""Replay a stored execution (a trace) to show what its handlers print and log.

The search's own output is of no use here. It calls a handler several times for a new input, and
never again for a known input. So the trace is replayed on live nodes, whose handlers run as in a
real process. Each step is retried with other choices until its state matches the trace.
"""

from __future__ import annotations

import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from itertools import accumulate
from typing import Any, cast

from roamcheck.checker.core.live.executor import Unrepeatable
from roamcheck.checker.core.results.rebuilt import path_in
from roamcheck.checker.core.system import System
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.checker.engines.memoized.memo_tables import MemoTables
from roamcheck.checker.support.output import HandlerOutput
from roamcheck.checker.support.text import escape_controls
from roamcheck.model.classes.calls import ChoiceCall
from roamcheck.model.classes.merging import MergedSnapshot
from roamcheck.model.classes.table import Derivation, prepare_call
from roamcheck.model.interface import Disabled, Model, State, fire
from roamcheck.nodes.errors import HandlerError, RoamcheckError
from roamcheck.nodes.outcomes import HandlerCall

from .lockstep import NO_CLAIMS, Disagrees, Inconclusive
from .network_lockstep import NetworkLockstep
from .run import lockstep_for

MAX_LINES = 40  # shown for one trace
MAX_STARTS = 200  # random starts, of which one has to give the trace's initial state
TakeOutput = Callable[[], str]  # returns what has been written since its last call


@contextmanager
def repeated_warnings() -> Iterator[None]:
    """Make Python show a warning every time that it is issued.

    Otherwise it might appear only in an attempt at a step whose output is discarded.
    """
    with warnings.catch_warnings():
        filters = cast(list[tuple[Any, ...]], warnings.filters)
        for index, (action, *conditions) in enumerate(filters):
            if action in ("default", "module", "once"):
                filters[index] = ("always", *conditions)
        warnings.simplefilter("always", append=True)
        yield


def output_of(trace: Trace) -> str:
    """Return what the handlers print and log in this execution, by step; "" if nothing."""
    output = HandlerOutput(keeps_text=True)
    with repeated_warnings(), output.diverted():
        texts = output_by_step(trace, output.take)
    # Skip the clock ticks before each step: they print nothing, and have no step number.
    ends = accumulate((len(step.ticks) + 1 for step in trace.steps), initial=0)
    texts = [texts[end] for end in ends if end < len(texts)]
    lines = [
        escape_controls(f"{number:>4}  {line}")
        for number, text in enumerate(texts)
        for line in text.splitlines()
    ]
    if len(lines) > MAX_LINES:  # the last ones are nearest to the violation
        lines = [f"      ({len(lines) - MAX_LINES:,} earlier lines)", *lines[-MAX_LINES:]]
    if len(texts) <= trace.length:
        lines.append(f"      (not available from step {len(texts)} on)")
    return "\n".join(["output of the handlers, by step:", *lines]) if lines else ""


def output_by_step(trace: Trace, take_output: TakeOutput) -> list[str]:
    """Return the output of the nodes' start, and then that of each step.

    The list ends early if the execution cannot be repeated.
    """
    if trace.steps and trace.steps[0].action == "start" and trace.steps[0].error is not None:
        with trace.system.imports():
            return output_of_failed_start(trace.steps[0], take_output)
    assert isinstance(trace.system, System)
    builder = trace.system.builder()
    outputs: list[str] = []

    def rerun(model: Model) -> None:
        outputs.clear()
        lockstep = lockstep_for(builder, model, None, NO_CLAIMS)
        path = path_in(model, trace)
        state = model.initial_states[path.initial]
        if isinstance(lockstep, NetworkLockstep):
            runner: Rerun = LiveRerun(model, take_output, lockstep)
        else:
            runner = Rerun(model, take_output)
        outputs.append(runner.start(state))
        for index in path.steps:
            after = attempt(model, index, state, take_output)
            outputs.append(runner.step(index, after))
            if isinstance(after, tuple):
                state = after

    # A garbage collection could change running asyncio programs, so that they no longer match.
    uncollected = trace.system.runtime.uncollected()
    with uncollected, suppress(Unrepeatable, Inconclusive, RoamcheckError, KeyError):
        builder.with_model(rerun)
    return outputs


def output_of_failed_start(step: TraceStep, take_output: TakeOutput) -> list[str]:
    """Return the output of a `start` handler that has raised, by calling it again.

    The trace cannot be replayed, since its model has no initial state.
    """
    call = step.error.source if isinstance(step.error, HandlerError) else None
    if not isinstance(call, HandlerCall):
        return []
    node = step.presenter.nodes(step.model, step.before).get(call.name)
    if not isinstance(node, MergedSnapshot):
        return []
    state = node.variants[0]
    with node.kind.__runtime__.uncollected(), suppress(RoamcheckError, HandlerError):
        effects = prepare_call(state.definition, Derivation(state, call, ()), False, ChoiceCall)
        effects.run(call)
    return ["", take_output()]


def attempt(
    model: Model, index: int, state: State, take_output: TakeOutput
) -> State | Disabled | None:
    """Fire a step, after discarding earlier output. Return None if its handler raises."""
    take_output()
    try:
        return fire(model, model.steps[index], state)
    except Exception as error:
        if not model.semantics.is_failure(error):
            raise
        return None


class Rerun:
    """Collects what the search's own steps print, for a model that cannot run on live objects."""

    def __init__(self, model: Model, take_output: TakeOutput) -> None:
        self.model = model
        self.take_output = take_output

    def start(self, expected: State) -> str:
        """Return the output of reaching an initial state."""
        return ""

    def step(self, index: int, expected: State | Disabled | None) -> str:
        """Return the output of the step just fired. `expected` is its result; None if it raised."""
        return self.take_output()


class LiveRerun(Rerun):
    """Tries the outcomes of each step on live objects, until one has the expected state."""

    def __init__(self, model: Model, take_output: TakeOutput, lockstep: NetworkLockstep) -> None:
        super().__init__(model, take_output)
        self.lockstep = lockstep
        lockstep.keeps_copies = False
        self.executor = lockstep.executor
        self.state: State = ()
        self.kept = ""  # this attempt's output, without what rebuilding an object has printed
        if (objects := self.executor.objects) is not None:
            # To undo a step, an object is rebuilt from its old inputs. Discard what that prints.
            objects.before_rebuild = self.keep_output
            objects.on_rebuild = lambda _: take_output()

    def keep_output(self) -> None:
        self.kept += self.take_output()

    def start(self, expected: State) -> str:
        for _ in range(MAX_STARTS):
            self.take_output()
            self.kept = ""
            self.random_state = self.executor.rng.getstate()  # to repeat this start later
            self.state = self.executor.start()
            self.keep_output()
            output = self.kept
            if self.matches(self.state, expected):
                return output
        raise Unrepeatable

    def step(self, index: int, expected: State | Disabled | None) -> str:
        for after, output in self.outcomes(self.lockstep.counterparts[index]):
            if after is None and expected is None:
                return output
            if not isinstance(after, tuple) or not isinstance(expected, tuple):
                continue
            if self.matches(after, expected):
                self.state = after
                return output
        raise Unrepeatable

    def outcomes(self, index: int) -> Iterator[tuple[State | Disabled | None, str]]:
        for _ in self.executor.choice_source.runs():
            self.kept = ""
            after = attempt(self.executor.model, index, self.state, self.take_output)
            self.keep_output()
            yield after, self.kept

    def matches(self, live: State, expected: State) -> bool:
        try:
            self.lockstep.follow(None, live, [MemoTables.encode(self.lockstep.tables, expected)])
        except Disagrees:
            return False
        return True
