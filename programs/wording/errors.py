"""Name the exceptions that pass through the user's code without ending a task.

A retry that always fails leaves no mark on the state, so its trace would show only a timer that
fires for ever. The errors come from the rerun that words a step: a search never looks for them, and
a stored trace does not have them.

A line says where an error arose, and not who catches it. That may be a library's retry decorator,
or happen steps later, after the exit of an `async with` has waited.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from roamcheck.checker.core.traces.trace import Trace, TraceStep
from roamcheck.checker.core.wording.changes import SlotChange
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
    """Yield a line for each of the first errors, since later ones often just wrap those."""
    distinct = [*{error.site: error for error in errors}.values()]
    for error in distinct[:MAX_ERRORS]:
        summary = error.summary
        if len(summary) > MAX_SUMMARY:
            summary = f"{summary[:MAX_SUMMARY]}…"
        yield SlotChange(node, f"error in {error.function}: {summary}", lines=(error.line,))
    if len(distinct) > MAX_ERRORS:
        yield SlotChange(node, plural(len(distinct) - MAX_ERRORS, "more error"))


def caught_errors(step: TraceStep, trace: Trace | None) -> Iterator[SlotChange]:
    """Yield the errors of a step that does not fail.

    Some code raises as a matter of course, such as a parser at the end of its buffer. So an error
    is named again only if the program does nothing else, or in the last step or the cycle.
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
    """Yield the errors that precede the one with which a step fails.

    The rerun of such a step lacks its choices. So it counts only if there were none, and if it
    meets the same failure.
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
