"""Build a `Trace` by executing steps with `fire`, from an engine's result or from a file."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial

from roamcheck.checker.core.system.system import System
from roamcheck.checker.core.traces.connection_names import UNNAMED
from roamcheck.checker.core.traces.countdowns import layout_of, without_countdowns
from roamcheck.checker.core.traces.elapsed import is_tick, tick_seconds
from roamcheck.checker.core.traces.recording import RecordedStep, Recording, is_same_violation
from roamcheck.checker.core.traces.trace import Presenter, Trace, TraceSource, TraceStep, with_times
from roamcheck.checker.core.traces.violations import ReferenceSpace, find_violations, is_recurrent
from roamcheck.checker.core.traces.widened import ImpossibleTiming, in_real_time
from roamcheck.checker.core.verdicts.failures import NO_EXCEPTION, summarize
from roamcheck.checker.core.verdicts.verdict import Counterexample
from roamcheck.checker.core.wording.display import display_violation
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.model.compiler.faults.ticks import Scale, model_tick, scale_of
from roamcheck.model.interface import Disabled, Model, State, Step, fire
from roamcheck.nodes.errors import ReplayMismatch
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.values.identity import identity
from roamcheck.nodes.values.snapshot import Snapshot
from roamcheck.nodes.violation import Violation

MAX_STEPS_LISTED = 8


@dataclass(frozen=True, slots=True)
class Execution:
    """A path through a model, as indices into its steps and initial states."""

    steps: tuple[int, ...] = ()
    initial: int = 0


def execute_step(
    presenter: Presenter, model: Model, number: int, index: int, state: State
) -> TraceStep | Disabled:
    """Fire `model.steps[index]` in `state`, as step `number` of a trace.

    An exception in a handler is recorded in the result.
    """
    step = model.steps[index]
    traced = partial(TraceStep, presenter, model, number=number, index=index, before=state)
    try:
        after = fire(model, step, state)
    except Exception as error:
        if not model.semantics.is_failure(error):
            raise
        consumed = presenter.failed_input(step, state, error)
        return traced(consumed=consumed, after=state, error=error)
    if isinstance(after, Disabled):
        return after
    consumed = presenter.message(step, state)
    return traced(consumed=consumed, after=after, events=presenter.events(step, state))


def build_trace(
    system: TraceSource,
    model: Model,
    path: Execution | Counterexample,
    property: str | None = None,
    *,
    engine: str,
    seed: int | None = None,
) -> Trace:
    """Execute `path` and, given a `property`, confirm the violation. Raises ReplayMismatch.

    In a widened model, that is ImpossibleTiming if the exact durations rule the path out.

    `engine` and `seed` record how the path was found. Only a `Counterexample` can have a cycle or
    an expected violation.
    """
    state = model.initial_states[path.initial]
    steps = []
    for number, index in enumerate(path.steps, 1):
        step = execute_step(system.presenter, model, number, index, state)
        if isinstance(step, Disabled):
            reason = f"step {number}, {model.steps[index]}, cannot fire; unmet guard: {step.guard}"
            # The second argument is the number of steps that did replay.
            raise ReplayMismatch(reason, number - 1)
        steps.append(step)
        state = step.after
    trace = Trace(system, model, path.initial, tuple(with_times(steps)), engine=engine, seed=seed)
    if property is None:
        return in_real_time(trace)
    if isinstance(path, Counterexample):
        return with_violation(trace, property, path.loop, path.violation)
    return with_violation(trace, property, loop=None, expected=None)


def has_real_times(system: TraceSource, model: Model, name: str, path: Counterexample) -> bool:
    """Return whether a counterexample to the property `name` satisfies the exact durations."""
    if not system.learned.is_widened:
        return True
    try:
        build_trace(system, model, path, name, engine="")
    except ReplayMismatch:
        return False
    return True


def with_violation(trace: Trace, name: str, loop: int | None, expected: Violation | None) -> Trace:
    """Evaluate property `name` on the trace. Of several violations, `expected` is preferred.

    Return the trace with that violation, or raise ReplayMismatch if it shows none. `loop` is the
    number of steps before the cycle, with every tick, or None for a finite trace.
    """
    trace = trace.unfolded
    prop = next((prop for prop in trace.model.properties if prop.name == name), None)
    error = trace.steps[-1].error if trace.steps else None
    # A string is the reason why there is no violation. NO_EXCEPTION is the built-in property that
    # no handler raises; only a trace's last step can.
    violations: list[Violation] | str
    if name == NO_EXCEPTION and error is not None:
        violations = [Violation(summarize(error))]
    elif prop is not None:
        steps = [step.index for step in trace.steps]
        violations = find_violations(ReferenceSpace(trace.model), prop, steps, trace.vectors, loop)
    else:
        violations = (
            "no step raises an exception"
            if name == NO_EXCEPTION
            else f"the model has no property {name!r}"
        )
    if isinstance(violations, str):
        raise no_violation_error(trace, violations)
    violation = next((v for v in violations if is_same_violation(v, expected)), violations[0])
    return in_real_time(replace(trace, property=name, violation=violation, loop_start=loop))


def no_violation_error(trace: Trace, reason: str) -> ReplayMismatch:
    length = trace.length
    with suppress(ImpossibleTiming):
        length = in_real_time(trace).length
    return ReplayMismatch(f"all {length} steps replay, but {reason}", length)


def replay_recording(system: System, recording: Recording) -> Trace:
    """Execute a trace file, compare every state digest, and re-evaluate the property.

    Raises ReplayMismatch.
    """
    builder = system.builder()
    return builder.with_model(lambda model: replay_in(builder.system, recording, model))


def starts_in(recording: Recording, model: Model) -> bool:
    """Return whether the model has the recorded initial state."""
    header = recording.header
    states = model.initial_states
    return header.initial < len(states) and recording.for_model(model).has_state(
        0, states[header.initial]
    )


def replay_in(system: System, recording: Recording, model: Model) -> Trace:
    """Replay a trace file on `model` and confirm its violation, if any. Raises ReplayMismatch."""
    recording = recording.for_model(model)
    try:
        return replay_as_labelled(system, recording, model)
    except ReplayMismatch:
        if recording.is_followed_portably and starts_in(recording, model):
            for relabelled in relabellings(system.presenter, model, recording):
                with suppress(ReplayMismatch):
                    return replay_as_labelled(system, relabelled, model)
        raise


def relabellings(presenter: Presenter, model: Model, recording: Recording) -> Iterator[Recording]:
    """Yield the recording with the labels of each path that has its actions and states.

    A handler's outcomes and the messages of an unordered channel are numbered by exact digests, so
    another version of Python numbers them differently. Its digests are coarse, so several steps may
    match, and only a later one shows which was meant. Hence this is a depth-first search.
    """
    header = recording.header
    start = model.initial_states[header.initial]
    # Each entry has the steps so far, the state after them, and the state where the cycle began.
    stack: list[tuple[tuple[RecordedStep, ...], State, State | None]] = [((), start, None)]
    seen = set()
    while stack:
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
            if step.action == recorded.kind:
                executed = execute_step(presenter, model, recorded.number, index, state)
                if isinstance(executed, TraceStep) and recording.has_state(
                    recorded.number, executed.after
                ):
                    matches.append(executed)
        # The step that is most like the recorded one goes on top of the stack.
        matches.sort(key=lambda match: len({*match.step.arguments} & {*recorded.arguments}))
        for match in matches:
            relabelled = replace(recorded, arguments=match.step.arguments)
            stack.append(((*steps, relabelled), match.after, cycle_start))


def replay_as_labelled(system: System, recording: Recording, model: Model) -> Trace:
    header = recording.header
    if not starts_in(recording, model):
        raise ReplayMismatch(
            "no step replays: the initial state differs from the recorded one; the model or the"
            " header has changed; --steps-only (steps_only=True) runs the same schedule against"
            " changed code"
        )
    # `replay_steps` adds a warning here if a later bug fix has changed a recorded step.
    corrections: list[str] = []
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
    return replace(trace, warnings=tuple(corrections))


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
        if not is_recorded(recording, step):  # an old label may stand for several steps
            others = [
                execute_step(presenter, model, recorded.number, other, state)
                for other in recording.steps_with_legacy_label(model, recorded)
            ]
            possible = [other for other in (step, *others) if isinstance(other, TraceStep)]
            step = max(possible, key=partial(is_recorded, recording), default=step)
        if isinstance(step, Disabled) and corrections and recorded.kind == "relink":
            continue  # it served a request that is now dropped
        if isinstance(step, Disabled):
            raise mismatch(f"{recorded} cannot fire; unmet guard: {step.guard}")
        # A trace of an exception must raise in its last step, and nowhere else.
        should_raise = header.property == NO_EXCEPTION and recorded.number == header.length
        if step.error is not None and not should_raise:
            raise mismatch(f"{recorded} raises {summarize(step.error)}")
        if not recording.has_message(step):
            raise mismatch(f"{recorded} consumes a different message from the recorded one")
        if not corrections and not recording.has_state(recorded.number, step.after):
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
    """Execute the ticks that a file has folded into a step."""
    ticks: list[TraceStep] = []
    while len(ticks) < recorded.ticks:
        if (tick := next_tick(presenter, model, state)) is None:
            return Disabled(why_disabled(model, model.steps[-1], state) or "the model is timed")
        ticks.append(tick)
        state = tick.after
    return tuple(ticks)


def next_tick(presenter: Presenter, model: Model, state: State) -> TraceStep | None:
    """Return the tick from `state`, without a number. None if it is disabled or changes nothing."""
    if not is_tick(model.steps[-1]):
        return None
    tick = execute_step(presenter, model, 0, len(model.steps) - 1, state)
    return tick if isinstance(tick, TraceStep) and tick.after != state else None


def is_recorded(recording: Recording, step: TraceStep | Disabled) -> bool:
    """Return whether the step reaches the recorded state, or did so before a known bug fix."""
    return isinstance(step, TraceStep) and (
        recording.has_state(step.number, step.after) or recording.correction(step) is not None
    )


def step_mismatch(model: Model, state: State, number: int, reason: str) -> ReplayMismatch:
    """Return the error for step `number`, with the steps that are enabled instead.

    If the step is missing only because the network has too few branches so far, listing the
    enabled steps raises RebuildModel, and the replay starts again.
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


def enabled_steps(model: Model, state: State) -> list[Step]:
    """Return the steps that can fire in `state`, in the model's order."""
    return [step for step in model.steps if why_disabled(model, step, state) is None]


def why_disabled(model: Model, step: Step, state: State) -> str | None:
    """Return the guard that is false, or None if the step can fire."""
    try:
        after = fire(model, step, state)
    except Exception as error:
        if not model.semantics.is_failure(error):
            raise
        # A step whose handler raises counts as disabled here.
        return f"it does not raise {summarize(error)}"
    # A tick that changes nothing is not offered. Each text states the condition that is unmet.
    if is_tick(step) and after == state:
        return "a timer or message is counting down"
    return after.guard if isinstance(after, Disabled) else None


def path_in(model: Model, trace: Trace) -> Execution:
    """Return the trace's path in another build of its model, where indices may differ."""
    if is_rescaled(model, trace) and (path := path_by_times(model, trace)):
        return path
    trace = trace.unfolded
    # Builds that merge different dict orders number a handler's outcomes differently, so steps are
    # then matched by their effects rather than their labels.
    if merged_nodes(model.initial_states[0]) != merged_nodes(trace.vectors[0]):
        with suppress(StopIteration):
            return path_by_content(model, trace)
    return Execution(indices_in(model, (step.step for step in trace.steps)), trace.initial_index)


def is_rescaled(model: Model, trace: Trace) -> bool:
    """Return whether the model's ticks are no mere subdivision of those of the trace."""
    if model is trace.model or model_tick(model) is None:
        return False
    scale = model_scale(model)
    return scale != model_scale(trace.model) and (scale.is_widened or trace.is_widened)


def model_scale(model: Model) -> Scale:
    layout = layout_of(model)
    return scale_of(layout.net, layout.learned)


def path_by_times(model: Model, trace: Trace) -> Execution | None:
    """Find a timed trace in a model on another scale; None if it has no counterpart there.

    Rounding every time down to a tick keeps each duration within its widened bounds.
    """
    presenter = trace.system.presenter
    tick = model_scale(model).tick
    # Equal messages may differ in age, so several states can match.
    paths: dict[State, tuple[int, ...]] = {model.initial_states[trace.initial_index]: ()}
    now = 0
    for step in trace.steps:
        time = round((step.time or 0) * MICROSECONDS) // tick
        expected = without_countdowns(trace.model, step.after).items()
        similar = [i for i, each in enumerate(model.steps) if each.action == step.action]
        found = {}
        for start, path in paths.items():
            state = start
            count = 0
            while count < time - now and (waited := next_tick(presenter, model, state)):
                state = waited.after
                count += 1
            prefix = path + (len(model.steps) - 1,) * count
            if is_tick(step.step):
                found[state] = prefix
                continue
            for index in similar:
                taken = execute_step(presenter, model, 0, index, state)
                if isinstance(taken, TraceStep) and bool(taken.error) == bool(step.error):
                    content = without_countdowns(model, taken.after)
                    if all(content.get(name) == value for name, value in expected):
                        found.setdefault(taken.after, (*prefix, index))
        paths = found
        now = time
    return next((Execution(path, trace.initial_index) for path in paths.values()), None)


def indices_in(model: Model, steps: Iterable[Step]) -> tuple[int, ...]:
    """Return the indices of steps of an earlier build of the model. Raises KeyError."""
    indices = {(s.action, s.arguments): i for i, s in enumerate(model.steps)}
    return tuple(indices[s.action, s.arguments] for step in steps for s in refined(model, step))


def refined(model: Model, step: Step) -> list[Step]:
    """Return the steps that replace one in a later build of its model, whose tick may be finer."""
    if not is_tick(step):
        return [step]
    # Search from the end for the model's tick, and repeat it to cover the same time.
    tick = next(filter(is_tick, reversed(model.steps)))
    return [tick] * round(tick_seconds(step) / tick_seconds(tick))


def position_in(model: Model, trace: Trace, position: int) -> int:
    """Return how many steps of a later build of the model the first steps of the trace become."""
    prefix = replace(trace, steps=trace.steps[:position], loop_start=None)
    if is_rescaled(model, trace) and (moved := path_by_times(model, prefix)):
        return len(moved.steps)
    path = (each for step in prefix.steps for each in (*step.ticks, step))
    return sum(len(refined(model, step.step)) for step in path)


def merged_nodes(state: State) -> list[bool]:
    """Return for each class node whether its dict orders are merged."""
    nodes = (value.node for value in state if isinstance(value, NodeState))
    return [node.is_merged for node in nodes if isinstance(node, Snapshot)]


def path_by_content(model: Model, trace: Trace) -> Execution:
    """Find the trace in a model that merges other dict orders, and so numbers outcomes differently.

    Raises StopIteration if some state has no counterpart with the same attribute paths.
    """

    def content(state: State) -> list[object]:
        return [
            (v.node.paths(), v.links, v.up, v.clocks)
            if isinstance(v, NodeState) and isinstance(v.node, Snapshot)
            else v
            for v in state
        ]

    def effect(step: TraceStep) -> tuple[object, ...]:
        # The candidate steps have no elapsed time and no names, so the comparison omits both.
        headline = str(replace(step, time=None, elapsed=None, names_before=UNNAMED, previous=None))
        return headline, step.error and summarize(step.error), content(step.after)

    start = content(trace.vectors[0])
    indices = []
    initial, state = next((i, s) for i, s in enumerate(model.initial_states) if content(s) == start)
    for recorded in trace.steps:
        candidates = (
            execute_step(recorded.presenter, model, recorded.number, index, state)
            for index, step in enumerate(model.steps)
            if step.action == recorded.action
        )
        expected = effect(recorded)
        taken = next(s for s in candidates if isinstance(s, TraceStep) and effect(s) == expected)
        indices.append(taken.index)
        state = taken.after
    return Execution(tuple(indices), initial)
