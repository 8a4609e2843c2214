"""Confirm a counterexample by repeating it with real ints in place of symbolic counters.

The symbolic model has finitely many states, but may allow impossible paths.

A path is a list of indices into `model.steps`. One *action*, such as "deliver from a to b", has a
step for each message that it can pick and each result that the handler can give. Messages and
results are sorted by value, so their order may differ between the two models. We therefore try the
symbolic model's index first, and then the other steps of the same action.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from roamcheck.checker.counterexamples.traces.spaces import ReferenceSpace
from roamcheck.checker.counterexamples.traces.violations import find_violations
from roamcheck.checker.verdicts.verdict import Counterexample, StepFailed
from roamcheck.model.compiler.steps import action_of
from roamcheck.model.interface import Disabled, Model, Property, State, StepKey, fire
from roamcheck.nodes.errors import HandlerError

# How often to repeat a cycle. The real counters may need a few iterations to get as far apart as
# the symbolic ones.
ITERATIONS = 6
MAX_DETOURS = 5_000  # the most states tried off the path; beyond that the verdict is unknown
MAX_JUDGED_CYCLES = 100  # the most real cycles that are tested for the violation


def real_runs(
    model: Model, initial: int, wanted: Sequence[int]
) -> Iterator[tuple[int, list[int], list[State]]]:
    """Yield (initial index, steps, states) for each run that takes a prefix of the steps `wanted`.

    The search is depth first. It reuses the two lists, so a caller must copy them to keep them.
    """
    alike = defaultdict[StepKey, list[int]](list)
    for index, step in enumerate(model.steps):
        alike[action_of(step)].append(index)
    seen: set[tuple[int, State]] = set()
    for start in sorted(range(len(model.initial_states)), key=initial.__ne__):
        steps: list[int] = []
        states = [model.initial_states[start]]
        if not model.satisfies_constraints(states[0]):
            continue
        untried: list[tuple[int, int]] = []  # a position, and a step for it
        while len(seen) <= len(wanted) + MAX_DETOURS:
            if (len(steps), states[-1]) not in seen:
                seen.add((len(steps), states[-1]))
                yield start, steps, states
                if len(steps) < len(wanted):
                    best = wanted[len(steps)]
                    others = sorted(alike[action_of(model.steps[best])], key=best.__eq__)
                    untried += [(len(steps), index) for index in others]
            if not untried:
                break
            position, index = untried.pop()
            del steps[position:], states[position + 1 :]
            try:
                after = fire(model, model.steps[index], states[-1])
            except HandlerError:  # the main search finds this exception anyway
                continue
            if not isinstance(after, Disabled) and model.satisfies_constraints(after):
                steps.append(index)
                states.append(after)


def real_path(model: Model, prop: Property, path: Counterexample) -> Counterexample | None:
    """Return a counterexample or witness in `model` with the actions of the symbolic `path`."""
    cycle = () if path.loop is None else path.steps[path.loop :]
    space = ReferenceSpace(model)
    judged = 0
    for start, steps, states in real_runs(model, path.initial, path.steps + cycle * ITERATIONS):
        extra = len(steps) - path.length
        if extra < 0 or (cycle and extra % len(cycle)):
            continue
        loop = len(steps) - len(cycle) if cycle else None
        violations = find_violations(space, prop, steps, states, loop)
        if not isinstance(violations, str):
            return Counterexample(start, tuple(steps), loop, violations[0])
        if cycle and (judged := judged + 1) == MAX_JUDGED_CYCLES:
            break
    return None


def real_failure(model: Model, failed: StepFailed) -> StepFailed | None:
    """Return an exception that `model` raises after the same actions as its symbolic model."""
    for start, steps, states in real_runs(model, failed.initial, failed.steps):
        if len(steps) < len(failed.steps):
            continue
        for index, step in enumerate(model.steps):
            if action_of(step) == action_of(failed.step):
                try:
                    fire(model, step, states[-1])
                except HandlerError as error:
                    return StepFailed(step, index, start, tuple(steps), error)
    return None
