"""Replay a stored trace file on the current model, and confirm that it behaves the same.

For each step, the file has the action with its arguments, and a digest of the resulting state. The
replay runs the step with that action and those arguments, and compares the digests. A file from an
older release may differ because of a known bug fix in roamcheck, a *correction*, which only causes
a warning.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial

from roamcheck.checker.core.system import System
from roamcheck.checker.counterexamples.traces.execution import execute_step
from roamcheck.checker.counterexamples.traces.lassos import is_recurrent
from roamcheck.checker.counterexamples.traces.stored.recording import RecordedStep, Recording
from roamcheck.checker.counterexamples.traces.trace import Presenter, Trace, TraceStep, with_times
from roamcheck.checker.counterexamples.traces.widened import in_real_time
from roamcheck.checker.counterexamples.wording.display import display_violation
from roamcheck.checker.verdicts.failures import NO_EXCEPTION, summarize
from roamcheck.model.interface import Disabled, Model, State
from roamcheck.nodes.errors import ReplayMismatch
from roamcheck.nodes.values.identity import identity

from .replay import (
    enabled_steps,
    next_tick,
    no_violation_error,
    why_disabled,
    with_violation,
)

MAX_STEPS_LISTED = 8
# The most extra states that `relabellings` visits when it cannot compare every digest.
MAX_DETOURS = 20_000


def replay_recording(system: System, recording: Recording) -> Trace:
    """Execute a trace file, compare every state digest, and re-evaluate the property.

    Raises ReplayMismatch.
    """
    builder = system.builder()
    return builder.with_model(lambda model: replay_in(builder.system, recording, model))


def starts_in(recording: Recording, model: Model) -> bool:
    """Return whether the model has the recorded initial state."""
    return bool(matching_starts(recording.for_model(model), model))


def matching_starts(recording: Recording, model: Model) -> list[int]:
    """Return the indices of the initial states that may be the recorded one, likeliest first."""
    stored = recording.header.initial
    states = model.initial_states
    indices = sorted(range(len(states)), key=lambda index: index != stored)
    candidates = [i for i in indices if i == stored or not recording.has_fixed_start]
    return [index for index in candidates if recording.has_state(0, states[index])]


def replay_in(system: System, recording: Recording, model: Model) -> Trace:
    """Replay a trace file on `model` and confirm its violation, if any. Raises ReplayMismatch."""
    recording = recording.for_model(model)
    try:
        return replay_as_labelled(system, recording, model)
    except ReplayMismatch as error:
        attempts = [(recording, "")]
        if corrected := recording.general_correction():
            attempts.append(corrected)
        for attempt, correction in attempts:
            for start in matching_starts(attempt, model):
                moved = replace(attempt, header=replace(attempt.header, initial=start))
                for relabelled in relabellings(system.presenter, model, moved, bool(correction)):
                    with suppress(ReplayMismatch):
                        return replay_as_labelled(system, relabelled, model, correction)
        if caveat := recording.hash_seed_caveat():
            raise ReplayMismatch(f"{caveat}; {error}", error.executed) from None
        raise


def relabellings(
    presenter: Presenter, model: Model, recording: Recording, is_lenient: bool
) -> Iterator[Recording]:
    """Yield copies of the recording with their step labels renumbered to fit `model`.

    In a label, `way` numbers a handler's outcomes, and `which` an unordered channel's messages.
    These numbers depend on the Python version, and on which orders of sets the release explores. So
    a depth-first search finds each path with the recorded actions and digests.
    Several steps may match one digest, so the search backtracks.

    `is_lenient` means that some digests are not compared. The search is then bounded, and changes
    only `way` and `which`.
    """
    header = recording.header
    start = model.initial_states[header.initial]
    # Each entry has the steps so far, the state after them, and the state where the cycle began.
    stack: list[tuple[tuple[RecordedStep, ...], State, State | None]] = [((), start, None)]
    seen: set[tuple[int, str, str]] = set()
    while stack and not (is_lenient and len(seen) > header.length + MAX_DETOURS):
        steps, state, cycle_start = stack.pop()
        if len(steps) == header.length:
            yield replace(recording, steps=steps)
            continue
        if (key := (len(steps), identity(state), identity(cycle_start))) in seen:
            continue
        seen.add(key)
        if len(steps) == header.loop:
            cycle_start = state
        recorded = recording.steps[len(steps)]
        ticks = execute_ticks(presenter, model, recorded, state)
        if isinstance(ticks, Disabled):
            continue
        state = ticks[-1].after if ticks else state
        matches = []
        for index, step in enumerate(model.steps):
            differing = recording.differing_arguments(recorded, step)
            may_match = recording.is_followed_portably or differing <= {"way"}
            if is_lenient:
                may_match = differing <= {"way", "which"}
            if step.action == recorded.kind and may_match:
                executed = execute_step(presenter, model, recorded.number, index, state)
                if isinstance(executed, TraceStep) and is_recorded(recording, executed):
                    matches.append(executed)
        # The step that is most like the recorded one goes on top of the stack.
        matches.sort(key=lambda match: len({*match.step.arguments} & {*recorded.arguments}))
        for match in matches:
            relabelled = replace(recorded, arguments=match.step.arguments)
            stack.append(((*steps, relabelled), match.after, cycle_start))


def replay_as_labelled(
    system: System, recording: Recording, model: Model, correction: str = ""
) -> Trace:
    header = recording.header
    if header.initial not in matching_starts(recording, model):
        unless = "if the seed is not the cause, " if recording.hash_seed_caveat() else ""
        raise ReplayMismatch(
            f"no step replays: the initial state differs from the recorded one; {unless}the model"
            " or the header has changed; --steps-only (steps_only=True) runs the same schedule"
            " against changed code"
        )
    # `replay_steps` adds a warning here if a later bug fix has changed a recorded step.
    corrections = [correction] if correction else []
    try:
        steps = replay_steps(system.presenter, model, recording, corrections)
        # A correction may drop steps, so the rest and the start of the cycle are renumbered.
        loop = header.loop and sum(len(s.ticks) + 1 for s in steps if s.number <= header.loop)
        steps = tuple(
            replace(step, number=number) for number, step in enumerate(with_times(steps), 1)
        )
        trace = Trace(system, model, header.initial, steps, engine=header.engine, seed=header.seed)
        if header.property is None:
            trace = in_real_time(trace)
        else:
            trace = with_violation(trace, header.property, loop, header.violation)
            if not recording.has_violation(trace.violation):
                actual = trace.violation and display_violation(trace.violation)
                raise no_violation_error(trace, f"they show another violation: {actual}")
            for prop in model.properties:
                if prop.name == header.property and not is_recurrent(
                    model, prop, trace.unfolded.vectors
                ):
                    raise no_violation_error(trace, "the last state is not on a cycle")
    except ReplayMismatch as error:
        raise ReplayMismatch("; ".join([str(error), *corrections]), error.executed) from None
    return replace(trace, warnings=tuple(corrections), deviations=header.deviations)


def replay_steps(
    presenter: Presenter, model: Model, recording: Recording, corrections: list[str]
) -> tuple[TraceStep, ...]:
    """Execute the recorded steps and compare each state with its digest. Raises ReplayMismatch.

    If a bug fix made since the recording explains a difference, a warning is added to
    `corrections`, and from there on only steps and messages are compared.
    """
    header = recording.header
    indices = {(s.action, frozenset(s.arguments)): i for i, s in enumerate(model.steps)}
    state = model.initial_states[header.initial]
    steps = []
    for recorded in recording.steps:
        ticks = execute_ticks(presenter, model, recorded, state)
        if isinstance(ticks, Disabled):
            reason = f"time cannot pass before {recorded}; unmet guard: {ticks.guard}"
            raise step_mismatch(model, state, recorded.number, reason)
        state = ticks[-1].after if ticks else state
        mismatch = partial(step_mismatch, model, state, recorded.number)
        index = indices.get((recorded.kind, frozenset(recorded.arguments)))
        if index is None:
            index = next(iter(recording.steps_with_legacy_label(model, recorded)), None)
        if index is None:
            raise mismatch(f"the model has no step {recorded}")
        step = execute_step(presenter, model, recorded.number, index, state)
        matches = isinstance(step, TraceStep) and recording.has_state(step.number, step.after)
        # Older releases gave several steps the same label, so try the others too.
        if not matches and not is_recorded(recording, step):
            others = [
                execute_step(presenter, model, recorded.number, other, state)
                for other in recording.steps_with_legacy_label(model, recorded)
            ]
            possible = [other for other in (step, *others) if isinstance(other, TraceStep)]
            step = max(possible, key=partial(is_recorded, recording), default=step)
        if isinstance(step, Disabled) and corrections and recorded.kind == "relink":
            continue  # the step served a link request that the corrected model drops
        if isinstance(step, Disabled):
            raise mismatch(f"{recorded} cannot fire; unmet guard: {step.guard}")
        # A trace of an exception must raise in its last step, and nowhere else.
        should_raise = header.property == NO_EXCEPTION and recorded.number == header.length
        if step.error is not None and not should_raise:
            raise mismatch(f"{recorded} raises {summarize(step.error)}")
        if not recording.has_message(step):
            raise mismatch(f"{recorded} consumes a different message from the recorded one")
        if not (matches or corrections or recording.has_state(recorded.number, step.after)):
            if should_raise and step.error is None:
                raise mismatch(f"{recorded} no longer raises an exception")
            if (correction := recording.correction(step)) is None:
                raise mismatch(f"the state after {recorded} differs from the recorded one")
            corrections.append(
                "the trace predates a correction that changes the effect of step"
                f" {recorded.number}, {recorded}: {correction}"
            )
        steps.append(replace(step, ticks=ticks))
        state = step.after
    return tuple(steps)


def execute_ticks(
    presenter: Presenter, model: Model, recorded: RecordedStep, state: State
) -> tuple[TraceStep, ...] | Disabled:
    """Execute the clock ticks that precede a recorded step, which the file stores as a count."""
    ticks: list[TraceStep] = []
    while len(ticks) < recorded.ticks:
        if (tick := next_tick(presenter, model, state)) is None:
            return Disabled(why_disabled(model, model.steps[-1], state) or "the model is timed")
        ticks.append(tick)
        state = tick.after
    return tuple(ticks)


def is_recorded(recording: Recording, step: TraceStep | Disabled) -> bool:
    """Return whether the step reaches the recorded state, or did so before a known bug fix."""
    return isinstance(step, TraceStep) and (
        recording.has_state(step.number, step.after) or recording.correction(step) is not None
    )


def step_mismatch(model: Model, state: State, number: int, reason: str) -> ReplayMismatch:
    """Return the error for step `number`, with the steps that are enabled instead.

    The step may be missing only because the model has yet to learn that a handler has more
    outcomes. Listing the enabled steps then raises RebuildModel, and the replay starts again.
    """
    names = [str(step) for step in enabled_steps(model, state)]
    listed = ", ".join(names[:MAX_STEPS_LISTED]) or "nothing"
    if len(names) > MAX_STEPS_LISTED:
        listed += f" and {len(names) - MAX_STEPS_LISTED} more"
    replayed = number - 1
    if replayed > 1:
        prefix = f"the first {replayed} steps replay"
    else:
        prefix = "the first 1 step replays" if replayed else "no step replays"
    return ReplayMismatch(f"step {number}: {reason}; {prefix}; enabled there: {listed}", replayed)
