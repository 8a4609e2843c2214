"""Write the lines below a printed trace that say which property is violated, and why."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

from roamcheck.checker.counterexamples.wording.display import display_violation
from roamcheck.checker.counterexamples.wording.readable import fold
from roamcheck.checker.support.text import escape_controls
from roamcheck.checker.verdicts.failures import INDENT, NO_EXCEPTION, chain_lines, user_frames
from roamcheck.model.interface import Property, PropertyKind
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.violation import Violation
lazy from roamcheck.checker.counterexamples.wording.paths import excerpt

from .elapsed import format_seconds
from .histories import history_slots
from .marks import marked_lines
from .offending import earlier_texts, offending_lines, readable_values
from .printing import for_nodes, note_lines
from .spaces import ReferenceSpace
from .trace import Trace, numbers_of
lazy from .call_tables import call_table
lazy from .lassos import culprits
lazy from .reasons import Because, find_reasons, returned_message

# How a lasso violates each kind of property, for display. The text in the trace file says only that
# the execution never ends.
CYCLE_FAILURES = {
    PropertyKind.EVENTUALLY_ALWAYS: "it is false",
    PropertyKind.LEADS_TO: "the goal is never reached",
}


def displayed_violation(trace: Trace) -> Violation | None:
    """Return the violation with readable values, and with the nodes for which it occurs.

    A lasso gets the reason why its cycle violates the property.
    """
    if trace.violation is None:
        return None
    is_hidden = trace.system.presenter.is_hidden
    histories = history_slots(trace.model)  # a table of calls replaces their values
    shown = display_violation(trace.violation)
    kept = ((k, v) for k, v in shown.values if k not in histories and not is_hidden(k))
    shown = replace(shown, values=tuple(kept))
    text = shown.conjunct
    nodes = trace.system.presenter.nodes(trace.model, trace.vectors[-1])
    names = [name for name, _ in shown.values if name in nodes]
    prop = trace.prop
    with trace.system.imports():
        # A step property also shows a node as it was before the last step.
        before = trace.system.presenter.nodes(trace.model, trace.vectors[-2:][0])
        values = readable_values(shown, [before, nodes])
        is_lasso = trace.loop_start is not None
        is_late = prop and prop.deadline is not None and not shown.describes_failure
        repeats_name = text.replace(" ", "_") == trace.property  # the text would add nothing
        liveness_kinds = CYCLE_FAILURES if is_lasso else [PropertyKind.LEADS_TO]
        if prop and prop.kind in liveness_kinds:
            start = trace.length if trace.loop_start is None else trace.loop_start
            blamed = culprits(trace.model, prop, trace.vectors, start)
            names = [name for name in blamed if name in nodes and not is_hidden(name)]
            failure = CYCLE_FAILURES[prop.kind] + for_nodes(names)
            if is_lasso:
                text = f"{failure} in a cycle that can repeat forever"
                if message := message_in_cycle(trace, prop):
                    text += f": {message}"
                if trace.has_plain_clock:
                    # Drop the violation's values. They only list the cycle's first steps, which are
                    # alike in every iteration.
                    values = ()
            else:
                text += f", and {failure}"
        elif names and (is_late or repeats_name):
            text = f"it is false{for_nodes(names)}"
        elif not (
            trace.is_witness or trace.violation.describes_failure or trace.property == NO_EXCEPTION
        ):
            # Alone, the condition would read as a success.
            text = f'it is not true that "{text.strip().removesuffix(".")}"'
    if cause := trace.exit_cause:
        text += f", after {cause.summary}"
    return Violation(text, values)


def message_in_cycle(trace: Trace, prop: Property) -> str:
    """Return the text that a user's property returns in place of False in the trace's cycle.

    Trace files do not store that text, so the property is evaluated again.
    """
    if trace.violation is None or trace.model.is_scenario:
        return ""
    path = trace.unfolded
    return returned_message(trace.model, prop, trace.violation, path.vectors, path.loop_start)


def unsettled_lines(trace: Trace) -> list[str]:
    """Return lines on what is unfinished at the end of a run.

    They list either the `eventually_always` properties that are still false, or the waiting tasks.
    """
    if trace.time is None or not trace.has_plain_clock:  # only asyncio programs have tasks
        return trace.system.presenter.waiting_lines(trace)
    space = ReferenceSpace(trace.model)
    lines = []
    for prop in trace.model.properties:
        if prop.kind is not PropertyKind.EVENTUALLY_ALWAYS:
            continue
        violations = []
        with suppress(Exception), trace.system.imports():  # the trace must print in any case
            violations = space.failing(prop, trace.vectors[-1])
        for violation in violations[:1]:
            nodes = trace.system.presenter.participants(trace)
            names = [name for name, _ in violation.values if name in nodes]
            time = format_seconds(trace.time)
            line = f"{trace.shown_name} is false{for_nodes(names)} at t = {time}"
            if violation.describes_failure:
                line += f": {violation.conjunct}"
            reasons = reason_lines(replace(trace, property=prop.name, violation=violation))
            lines += [line, *(f"     {reason}" for reason in reasons)]
    return lines


def earlier_node_texts(trace: Trace, name: str) -> list[str]:
    """Return a node's text at the start of the trace and before its last change."""
    states = (trace.system.presenter.nodes(trace.model, state) for state in trace.vectors)
    with trace.system.imports():
        return earlier_texts([nodes.get(name) for nodes in states])


def violation_line(trace: Trace) -> str:
    """Return the violation on one short line, for a table."""
    if (violation := displayed_violation(trace)) is None:
        return ""
    if sentence := trace.system.presenter.violation_sentence(trace):
        return sentence
    first, _, rest = violation.conjunct.strip().partition("\n")
    values = tuple((name, excerpt(text)) for name, text in violation.values)
    return f"{first} …" if rest else str(Violation(first, values))


def violation_statement(trace: Trace) -> str:
    """Return the sentence that follows `trace.outcome`, without values, tables or a traceback."""
    if (violation := displayed_violation(trace)) is None:
        return ""
    sentence = trace.system.presenter.violation_sentence(trace)
    return sentence or violation.conjunct.strip().partition("\n")[0]


def reason_lines(trace: Trace) -> list[str]:
    """Return lines on the element or subcondition that makes the property false, if known."""
    return [line for reason in false_parts(trace) for line in reason.lines()]


def false_parts(trace: Trace, may_be_whole: bool = False) -> list[Because]:
    """Return the elements or parts of the property that make it false."""
    if trace.prop is None or trace.violation is None or trace.has_hidden_property:
        return []
    states = trace.unfolded.vectors
    loop = trace.unfolded.loop_start
    # `suppress` must enclose `imports()`, which raises its errors about user code only on exit.
    with suppress(ModelError), trace.system.imports():
        return find_reasons(trace.model, trace.prop, trace.violation, states, loop, may_be_whole)
    return []


def table_lines(trace: Trace) -> list[str]:
    """Return the tables of client calls for the violation, then the tasks that are left waiting."""
    return [*call_lines(trace), *trace.system.presenter.waiting_lines(trace)]


def call_lines(trace: Trace) -> list[str]:
    """Return the table of calls of each `History` that the violation names."""
    named = dict(trace.violation.values) if trace.violation else {}
    slots = [s for name, s in history_slots(trace.model).items() if name in named]
    if not slots:
        return []
    return [line for slot in slots for line in call_table(slot, trace.vectors, trace.steps)]


def conclusion(trace: Trace, clip: Callable[[str], str] | None = None) -> list[str]:
    """Return the lines that state the violation, with its values or traceback.

    `clip` shortens a long line. Abridged traces pass it, so that a large value does not dwarf their
    steps.
    """
    if (violation := displayed_violation(trace)) is None:
        return [f"   {line}" for line in unsettled_lines(trace)]
    reasons = [*violation.conjunct.rstrip("\n").split("\n"), *reason_lines(trace)]
    values = [f"{name} = {text}" for name, text in violation.values]
    if trace.shortens_state:
        statement = [*map(clip or str, reasons)]
        find = partial(false_parts, trace, may_be_whole=True)
        earlier = partial(earlier_node_texts, trace)
        first, *rest = offending_lines(violation, statement, find, earlier)
    elif clip:
        first, *rest = map(clip, [*reasons, *values])
    else:
        first, *rest = *reasons, *(line for value in values for line in fold(value))
    traceback = []
    if (error := trace.error) is not None:
        cause = trace.exit_cause
        traceback = [*user_frames(error), *(cause.lines() if cause else chain_lines(error))]
    return [
        f"   {trace.outcome}: {first}".rstrip(),
        *(INDENT + line for line in (*rest, *table_lines(trace))),
        *traceback,
        *([INDENT + remark] if (remark := trace.system.presenter.recurrence(trace)) else ()),
        *(line for note in trace.notes for line in note_lines(note)),
    ]


def joined(trace: Trace, steps: Iterable[Iterable[str]], ending: Sequence[str] = ()) -> str:
    """Join the text of each step, and add the cycle marker and the conclusion.

    `steps` has the lines of each of `trace.merged_steps`, in which one entry may stand for `count`
    ticks. An `ending` takes the place of the trace's own conclusion.
    """
    lines: list[str] = []
    cycle_row = trace.cycle_row
    for row, (step, step_lines) in enumerate(zip(trace.merged_steps, steps, strict=False)):
        if row == cycle_row:
            lines.append(f"     ---- cycle: {trace.repetition} ----")
        if trace.marked_step in numbers_of([step]):
            step_lines = marked_lines(step.number, [*step_lines], trace.marked_clues)
        lines += step_lines
    return "\n".join(map(escape_controls, [*lines, *(ending or conclusion(trace))]))
