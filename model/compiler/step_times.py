"""Which steps of a timed model take time, and for which it sets no time at all."""

from __future__ import annotations

from roamcheck.model.interface import Model, State, Step, fire
from roamcheck.nodes.interface import NodeState

from .budget import RENEW
from .durations import MICROSECONDS, WAIT

UNTIMED_ACTIONS = ("notice", "return")  # they serve a slot that does not count down


def tick_seconds(step: Step) -> float:
    """Return the length of a tick that has a fixed one, and 0 for any other step."""
    return float(dict(step.arguments).get("seconds", 0)) if step.action == "tick" else 0


def seconds_taken(step: Step, before: State) -> float:
    """Return how much time passes in a step from the state `before`."""
    if step.action != WAIT:
        return tick_seconds(step)
    # Few checks need it.
    from roamcheck.model.compiler.faults.common_clock import longest_wait, time_passed
    from roamcheck.model.compiler.faults.time import next_wait

    return time_passed(next_wait(before), longest_wait(step)) / MICROSECONDS


def is_tick(step: Step) -> bool:
    """Return whether time passes in the step. A user's move may also be named `tick`."""
    return step.action == WAIT or tick_seconds(step) > 0


def is_disturbance(step: Step) -> bool:
    """Return whether the model sets no time for a step, as for a move, a fault or a `notice`."""
    if is_tick(step) or step.action == RENEW:  # no node can tell that a budget was renewed
        return False
    # An entry of `settles` and a connection's timeout are protocol steps that serve no slot.
    is_timed = step.kind.is_node_step and step.serves is not None
    return not is_timed or step.action in UNTIMED_ACTIONS


def may_wait_uncounted(model: Model, state: State) -> bool:
    """Return whether only timers are running whose ends a widened model does not count."""
    clocks = (clock for value in state if isinstance(value, NodeState) for clock in value.clocks)
    has_open_end = any(latest < 0 for _, _, latest in clocks)
    return has_open_end and fire(model, model.steps[-1], state) == state
