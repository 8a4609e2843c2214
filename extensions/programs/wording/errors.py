"""Show in a trace the exceptions that pass through the user's code and are then caught.

A retry that always fails changes no state, so its trace would otherwise show only a timer that
fires forever. The errors are collected when a step is rerun for display. A search never looks for
them, and a stored trace does not have them.

Each line says where an error arose, and not where it is caught. The catch may be in a library's
retry decorator, or happen several steps later, after the exit of an `async with` has waited.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.checker.counterexamples.wording.changes import SlotChange
from roamcheck.checker.support.text import plural
from roamcheck.checker.verdicts.failures import original, tested_frames
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.outcomes import HandlerCall

from .causes import Raised
from .folding import final_steps
from .lines import causes_in, failure_causes
from .steps import programs_in

MAX_ERRORS = 3  # of one program in one step
MAX_SUMMARY = 100  # characters; a message may quote a whole response


def error_lines(node: str, errors: Sequence[Raised]) -> Iterator[SlotChange]:
    """Yield a line for each error, up to MAX_ERRORS. Later errors often just wrap earlier ones."""
    distinct = [*{error.site: error for error in errors}.values()]
    for error in distinct[:MAX_ERRORS]:
        summary = error.summary
        if len(summary) > MAX_SUMMARY:
            summary = f"{summary[:MAX_SUMMARY]}…"
        yield SlotChange(node, f"error in {error.function}: {summary}", lines=(error.line,))
    if len(distinct) > MAX_ERRORS:
        yield SlotChange(node, plural(len(distinct) - MAX_ERRORS, "more error"))


def caught_errors(step: TraceStep, trace: Trace | None) -> Iterator[SlotChange]:
    """Yield the lines on the caught errors of a step that does not fail.

    Some code raises routinely, such as a parser at the end of its buffer. So a repeated error is
    shown only if the program does nothing else, or in the trace's last step or final cycle.
    """
    is_final = trace is None or step.number in final_steps(trace)
    for node in programs_in(step.model, step.after):
        causes = causes_in(step, node)
        errors = causes.caught
        if not is_final and (causes.changes or causes.effects):
            errors = [error for error in errors if not is_repeat(error, step, node)]
        yield from error_lines(node, errors)


def is_repeat(error: Raised, step: TraceStep, node: str) -> bool:
    while step.previous is not None:
        step = step.previous
        if any(each.site == error.site for each in causes_in(step, node).caught):
            return True
    return False


def errors_before_failure(step: TraceStep) -> Iterator[SlotChange]:
    """Yield a line for the errors that a failing step raises before its fatal error.

    They are found by a rerun, which cannot repeat choices made within the step. So nothing is
    yielded if the step made choices, or if the rerun does not meet the same failure.
    """
    failure = step.error
    if not isinstance(failure, HandlerError) or not isinstance(failure.source, HandlerCall):
        return
    if step.presenter.choices(step):
        return
    kind = type(original(failure)).__name__
    passed = {(frame.filename, frame.lineno) for frame in tested_frames(failure)}
    errors = failure_causes(step, failure).errors
    for index, error in reversed([*enumerate(errors)]):
        if error.kind == kind and error.line in passed:
            yield from error_lines(failure.source.name, errors[:index])
            return
