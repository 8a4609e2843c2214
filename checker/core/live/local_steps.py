"""Take a plain delivery or timeout in place, which is nearly every step of a hunt.

The compiler's step treats the state as a value, so it copies a slot for each node and busy channel.
Here only the handler's own slots are touched. This module decides no outcome: `StepExecution`
routes the sends, and the clock starts the timers. Wherever a fault could have a say, the compiler's
step is taken instead, and is given the handler's answer if there is one already.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from roamcheck.model.compiler.channels import payload
from roamcheck.model.compiler.execution import StepExecution
from roamcheck.model.compiler.faults.renewal import Renewal
from roamcheck.model.compiler.faults.rest import RestMove
from roamcheck.model.compiler.layout import HALF_OPEN
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.sends import IN_RANGE, ResetTimer

from .direct import CHANNEL_FLAGS, PASSIVE_FAULTS
from .live_nodes import LiveState
from .sparse import SparseAction, SparseLayout
from .sparse_slots import SparseState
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
    """As `transitions.fire`, but the result may be `state` itself, changed."""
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
    if layout.clock is not None:  # this may raise, so the state is still untouched
        after = layout.clock.with_timers(name, before, after, execution.events)
    state[name] = after
    transitions.move_messages(state, action.takes, execution.appended)
    return state


def plain_call(layout: SparseLayout, step: StepName, state: SparseState) -> HandlerCall | None:
    """Return the call that a step makes, if nothing could hold it back."""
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
    """Return whether they only restart timers, and send over links that work."""
    links = state[name].links
    for send in sends:
        if type(send) is tuple:
            for peer in links if send[0] == IN_RANGE else send[:1]:
                if peer not in links or (HALF_OPEN, name, peer) in state:
                    return False
        elif type(send) is not ResetTimer:
            return False
    return True
