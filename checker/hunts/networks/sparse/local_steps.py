"""Speed up random runs by applying ordinary deliveries and timeouts to the state in place.

These are nearly all steps of a run. The general path, `transitions.fire`, copies the state of every
node and busy channel. Here only the handler's own node and channels are touched, but the same code
routes the sends and starts the timers.

If a fault could affect the step, the general path is taken. It reuses the handler's result if the
handler has already run.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from roamcheck.checker.core.live.direct import CHANNEL_FLAGS, PASSIVE_FAULTS
from roamcheck.checker.core.live.live_nodes import LiveState
from roamcheck.model.compiler.channels import payload
from roamcheck.model.compiler.execution import StepExecution
from roamcheck.model.compiler.faults.renewal import Renewal
from roamcheck.model.compiler.faults.rest import RestMove
from roamcheck.model.compiler.layout import HALF_OPEN
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.sends import IN_RANGE, ResetTimer

from .layout import SparseAction, SparseLayout
from .slots import SparseState
from .tagged_clock import TaggedClock
from .transitions import Transitions

StepName = tuple[str, tuple[str, ...], str]  # the action, its nodes, and a timer's name


def has_local_steps(layout: SparseLayout) -> bool:
    known = *PASSIVE_FAULTS, Renewal, RestMove, TaggedClock
    is_passive = all(isinstance(fault, known) for fault in layout.faults)
    return is_passive and layout.policy.is_fifo and not layout.monitors


def fire_in_place(
    transitions: Transitions, step: StepName, action: SparseAction, state: SparseState
) -> SparseState | None:
    """Take a step, and return the next state, or None if disabled. This may modify `state`."""
    layout = transitions.layout
    if (call := plain_call(layout, step, state)) is None:
        return transitions.fire(action, state)
    name = call.name
    before = state[name]
    if layout.objects.has_clock:
        call.time = layout.moment(name)
    if not (outcomes := layout.handler_calls.call_live(call, before.node)):
        return None
    ((node, sends),) = outcomes
    if sends and not are_plain(sends, name, state):
        layout.answered = call, outcomes
        return transitions.fire(action, state)
    layout.handler_calls.count(name, call.event, call.arguments)
    after = NodeState(node, before.links)
    execution = StepExecution(layout, {name: after})
    execution.record(name, call.event, call.arguments, None)
    if sends:
        execution.send(name, sends)
    if layout.clock is not None:  # this may raise, so it comes before `state` is changed
        after = layout.clock.with_timers(name, before, after, execution.events)
    state[name] = after
    transitions.move_messages(state, action.takes, execution.appended)
    return state


def plain_call(layout: SparseLayout, step: StepName, state: SparseState) -> HandlerCall | None:
    """Return the handler call of a delivery or timeout, or None if it needs the general path."""
    action, ends, timer = step
    name = ends[-1]
    own = state[name]
    if type(own.node) is not LiveState or not own.up:
        return None
    if action == "timeout":
        may_await_peer = layout.clock is None and timer in layout.nodes
        return None if may_await_peer else HandlerCall(name, action, (timer,))
    if action != "deliver" or ends not in state:
        return None
    sender = ends[0]
    for flag in CHANNEL_FLAGS:
        if (flag, sender, name) in state:
            return None
    return HandlerCall(name, "receive", (sender, payload(state[ends][0])))


def are_plain(sends: Sequence[Any], name: str, state: SparseState) -> bool:
    """Return whether each item of `sends` is a timer reset, or a message over a working link."""
    links = state[name].links
    for send in sends:
        if type(send) is tuple:
            for peer in links if send[0] == IN_RANGE else send[:1]:
                if peer not in links or (HALF_OPEN, name, peer) in state:
                    return False
        elif type(send) is not ResetTimer:
            return False
    return True
