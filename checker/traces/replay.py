"""Re-executes a trace through the pure steps.

Whatever does not reproduce, to the letter, is refused with the step that differs.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from roamcheck.checker.lines.margins import Lines, printed_lines
from roamcheck.model.encoding import digest, to_data
from roamcheck.model.interface import Disabled, Model, State, Step, fire
from roamcheck.spec.messages import Message
from roamcheck.spec.protocols import KNOWN_PROTOCOLS

from .breaches import why_not
from .changes import Change, changes
from .migration import find_correction, legacy_value, with_legacy_keys
from .trace import Header, Trace, TraceStep, taken


class ReplayMismatch(Exception):
    """A trace that does not replay: one line with the step, what differs, how
    far it does replay, and what was enabled there.
    """

    def __init__(self, message: str, executed: int = 0) -> None:
        super().__init__(message)
        self.executed = executed  # the number of steps that did replay


@dataclass(frozen=True, slots=True)
class Replayed:
    """One step, re-executed."""

    number: int  # from 1
    step: Step
    message: Message | None
    before: State
    after: State
    changes: tuple[Change, ...]
    lines: tuple[Lines, ...]  # the printed lines that ran


@dataclass(frozen=True, slots=True)
class Replay:
    """A trace that reproduces."""

    header: Header
    model: Model
    steps: tuple[Replayed, ...]
    divergence: str | None = None  # where and why a legacy trace left its recorded states

    @property
    def initial(self) -> State:
        """The state in which the run starts."""
        return self.model.initial_states[self.header.initial]

    def state(self, number: int) -> State:
        """The state after `number` steps."""
        return self.steps[number - 1].after if number else self.initial


def replay(trace: Trace) -> Replay:
    """Execute the trace and verify its messages, state digests and violation.

    If a known correction changes a state of a legacy trace, the digests no longer apply from that
    step on; the steps, messages and violation are still verified. Raises ReplayMismatch.
    """
    header = trace.header
    model = header.question().model()
    if (
        header.initial >= len(model.initial_states)
        or digest(as_recorded(header, model.initial_states[header.initial])) != header.digest
    ):
        raise ReplayMismatch(
            "no step replays: the initial state differs from the recorded one; the header was"
            " edited, or roamcheck has changed"
        )
    margin = KNOWN_PROTOCOLS[header.protocol].margin
    by_name = {(step.action, step.arguments): step for step in model.steps}
    state, done, divergence = model.initial_states[header.initial], [], None
    try:
        for recorded in trace.steps:
            step = by_name.get((recorded.kind, recorded.arguments))
            if step is None:
                raise mismatch(model, state, recorded, f"the scenario has no step {recorded}")
            message, after = taken(step, state), execute(model, step, state, recorded)
            if as_recorded(header, message) != as_recorded(header, recorded.message):
                why = f"{recorded} takes another message than the recorded one"
                raise mismatch(model, state, recorded, why)
            if divergence is None and digest(as_recorded(header, after)) != recorded.digest:
                correction = header.is_legacy and find_correction(header.assume, step, message)
                if not correction:
                    why = f"the state after {recorded} differs from the recorded one"
                    raise mismatch(model, state, recorded, why)
                divergence = (
                    f"the trace predates a correction that changes the effect of step"
                    f" {recorded.number}, {recorded}: {correction}"
                )
            done.append(told(model, margin, recorded.number, step, state, after))
            state = after
        result = Replay(header, model, tuple(done), divergence)
        if header.property is not None:
            hold_to_breach(result)
    except ReplayMismatch as error:
        if divergence is None:
            raise
        raise ReplayMismatch(f"{error}; {divergence}", error.executed) from error
    return result


def as_recorded(header: Header, value: Any) -> Any:
    """Return a state or message as the release that wrote the trace represented it."""
    return legacy_value(value) if header.is_legacy else value


def execute(model: Model, step: Step, state: State, recorded: TraceStep) -> State:
    """Return the state after `step`. Raises ReplayMismatch if the step is disabled or raises."""
    try:
        after = fire(model, step, state)
    except Exception as error:  # a defect of the model, not of the trace
        why = f"{recorded} raises {type(error).__name__}: {' '.join(str(error).split())}"
        raise mismatch(model, state, recorded, why) from error
    if isinstance(after, Disabled):
        why = f"{recorded} cannot fire, since this does not hold: {after.guard}"
        raise mismatch(model, state, recorded, why)
    return after


def told(
    model: Model, margin: str, number: int, step: Step, before: State, after: State
) -> Replayed:
    """A step that has fired, with what there is to say of it."""
    lines = printed_lines(step, before, margin)
    changed = changes(model, before, after)
    return Replayed(number, step, taken(step, before), before, after, changed, lines)


def walk(trace: Trace, model: Model, steps: Sequence[int]) -> Replay:
    """A run that was recorded of this very model just now, by the numbers of its steps."""
    margin, state = (
        KNOWN_PROTOCOLS[trace.header.protocol].margin,
        model.initial_states[trace.header.initial],
    )
    done = []
    for number, index in enumerate(steps, 1):
        after = fire(model, model.steps[index], state)
        assert not isinstance(after, Disabled)
        done.append(told(model, margin, number, model.steps[index], state, after))
        state = after
    return Replay(trace.header, model, tuple(done))


def mismatch(model: Model, state: State, recorded: TraceStep, why: str) -> ReplayMismatch:
    """The refusal of one step."""
    names = [str(step) for step in enabled(model, state)]
    shown = ", ".join(names[:8]) + (f" and {len(names) - 8} more" if len(names) > 8 else "")
    reached = recorded.number - 1
    prefix = (
        "no step replays"
        if reached == 0
        else f"the first {reached} step{'s replay' if reached > 1 else ' replays'}"
    )
    return ReplayMismatch(
        f"step {recorded.number}: {why}; {prefix}; enabled there: {shown or 'nothing'}", reached
    )


def enabled(model: Model, state: State) -> list[Step]:
    """The steps that can fire in a state, in the model's order."""
    return [step for step in model.steps if why_disabled(model, step, state) is None]


def why_disabled(model: Model, step: Step, state: State) -> str | None:
    """The guard that keeps the step from firing; None when it can fire."""
    try:
        after = fire(model, step, state)
    except Exception as error:  # seen from here it only cannot be taken; whoever takes it is told
        return f"it does not raise {type(error).__name__}"
    return after.guard if isinstance(after, Disabled) else None


# ---- the recorded breach -------------------------------------------------------------------------


def hold_to_breach(found: Replay) -> None:
    """The recorded breach is the one that the run ends in.  Raises ReplayMismatch."""
    header, steps = found.header, [replayed.step for replayed in found.steps]
    asked = next(p for p in found.model.properties if p.name == header.property)
    states = [found.initial, *(replayed.after for replayed in found.steps)]
    why = why_not(found.model, asked, header.breach, header.loop, steps, states)
    if why is not None:
        raise ReplayMismatch(f"all {header.length} steps replay, but {why}", header.length)


def described(replayed: Replayed) -> dict[str, object]:
    """The step as `replay --json` prints it."""
    step = replayed.step
    return {
        **step_record(replayed.number, step.action, dict(step.arguments), replayed.message),
        "changes": [{"slot": change.slot, "what": change.what} for change in replayed.changes],
    }


def step_record(
    number: int, kind: str, arguments: dict[str, str], message: Message | None
) -> dict[str, object]:
    """Return the JSON keys of a step that are known without executing it."""
    actor = next(
        (
            arguments[key]
            for key in ("from", "broker", "subscriber", "publisher")
            if key in arguments
        ),
        None,
    )
    return {
        "step": number,
        "kind": kind,
        "from": arguments["link"].split("–")[0] if "link" in arguments else actor,
        "to": arguments["link"].split("–")[1] if "link" in arguments else arguments.get("to"),
        "message": None if message is None else with_legacy_keys(to_data(message)),
    }
