"""Execute one step of a model, and record it as a step of a trace."""

from __future__ import annotations

from functools import partial

from roamcheck.model.interface import Disabled, Model, State, fire

from .trace import Presenter, TraceStep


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
