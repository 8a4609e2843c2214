"""Tell how much time each step takes in a model with latencies and timer durations.

Time passes only in special steps, the *ticks*. A *disturbance* is a step whose moment the model
does not bound, such as a fault. Deadlines count from the last disturbance.
"""

from __future__ import annotations

from roamcheck.model.interface import Model, State, Step, fire
from roamcheck.nodes.interface import NodeState
lazy from roamcheck.model.compiler.faults.common_clock import longest_wait, time_passed
lazy from roamcheck.model.compiler.faults.time import next_wait

from .budget import RENEW
from .durations import MICROSECONDS, WAIT, tick_seconds

UNTIMED_ACTIONS = ("notice", "return")  # these steps process work that has no deadline


def seconds_taken(step: Step, before: State) -> float:
    """Return how much time passes in a step from the state `before`."""
    if step.action != WAIT:
        return tick_seconds(step)
    return time_passed(next_wait(before), longest_wait(step)) / MICROSECONDS


def is_tick(step: Step) -> bool:
    """Return whether time passes in the step. A user's move may also be named `tick`."""
    return step.action == WAIT or tick_seconds(step) > 0


def is_disturbance(step: Step) -> bool:
    """Return whether a step may happen at any time, as a move, a fault or a `notice` may."""
    if is_tick(step) or step.action == RENEW:  # no node can tell that a budget was renewed
        return False
    # Repeating moves (`settles`) and connection timeouts are protocol steps, but have no queue or
    # timer (`serves`) that gives them a deadline.
    is_timed = step.kind.is_node_step and step.serves is not None
    return not is_timed or step.action in UNTIMED_ACTIONS


def may_wait_uncounted(model: Model, state: State) -> bool:
    """Return whether any amount of time may pass without a change of the state.

    A model that rounds time to coarse ticks may drop the deadline of a long timer (`latest < 0`).
    If nothing else counts down, a tick then changes nothing.
    """
    clocks = (clock for value in state if isinstance(value, NodeState) for clock in value.clocks)
    has_open_end = any(latest < 0 for _, _, latest in clocks)
    return has_open_end and fire(model, model.steps[-1], state) == state
