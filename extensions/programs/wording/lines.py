"""Find the source lines that a trace shows beside a program's sends and errors.

They come from `Causes`, which records the user's lines that ran when a step was repeated.
"""

from __future__ import annotations

from traceback import walk_tb
from weakref import WeakKeyDictionary

from roamcheck.checker.counterexamples.traces.trace import TraceStep
from roamcheck.checker.counterexamples.wording.changes import SlotChange
from roamcheck.checker.verdicts.failures import Cause, original, summarize
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.programs.runtime.frames import is_users
from roamcheck.programs.segments import Segment

from .causes import Causes
from .steps import logs_around

# Caches the `Causes` of a failing step, keyed by its error. A report asks several times, and each
# miss reruns the program.
FAILURE_CAUSES: WeakKeyDictionary[Exception, Causes] = WeakKeyDictionary()


def causes_in(step: TraceStep, node: str) -> Causes:
    """Return the `Causes` of `node` in a step. They are empty unless it is a program that ran."""
    before, after = logs_around(step)
    return Causes() if after.get(node) is before.get(node) else after[node].causes


def with_sending_lines(step: TraceStep, change: SlotChange) -> SlotChange:
    if change.sent is None:
        return change
    sender, receiver, message = change.sent
    if not isinstance(message, Segment) or not isinstance(message.data, bytes):
        return change
    return change.made_by(causes_in(step, sender).of_send(receiver, message.data))


def exit_cause(step: TraceStep) -> Cause | None:
    """Return the exception that probably made a step call `sys.exit`, or None.

    That is the exception being handled, or else the last one seen in the user's code. A server may
    log an error of its start-up hook and then exit, so only their order links the two.
    """
    error = step.error
    if not isinstance(error, HandlerError) or not isinstance(original(error), SystemExit):
        return None
    if (handled := original(error).__context__) is not None:
        passed = [*walk_tb(handled.__traceback__)]
        for frame, number in ([each for each in passed if is_users(each[0])] or passed[:1])[-1:]:
            return Cause(summarize(handled), frame.f_code.co_name, frame.f_code.co_filename, number)
    errors = failure_causes(step, error).errors
    return Cause(errors[-1].summary, errors[-1].function, *errors[-1].line) if errors else None


def failure_causes(step: TraceStep, error: HandlerError) -> Causes:
    """Return the `Causes` of the step that raises `error`, by rerunning the program."""
    call = error.source
    if not isinstance(call, HandlerCall) or (log := logs_around(step)[0].get(call.name)) is None:
        return Causes()
    if error not in FAILURE_CAUSES:
        FAILURE_CAUSES[error] = log.failing(call).causes
    return FAILURE_CAUSES[error]
