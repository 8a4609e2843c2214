"""Decide where a program's event loop may pause in mid-work, so that another input can arrive.

Normally a step gives a program one input, such as data or a timer, and runs its loop until nothing
is left to do. An input that arrives during a pause is an overlap. Each program has a budget of
overlaps, and a pause costs one.

Most steps may pause before any iteration. A program's first step is special, because each possible
pause multiplies the network's initial states. It may pause only at the first moment at which an
input could come. If no input then comes, the pause costs nothing, and the program may pause later
instead.
"""

from __future__ import annotations

import socket
from collections.abc import Container

from roamcheck.nodes.class_node import Effects
from roamcheck.programs.segments import Segment

from .loop import Loop
from .sockets.kernel import Kernel

BUDGET_SPENT = "no more inputs reach the busy loop of {} than overlaps allows"
MAX_PAUSED_STARTS = (
    8  # how many programs may pause at their start; each may double the initial states
)


class Pauses:
    """Decides whether the loop pauses within one step. `budget` is how many overlaps are left."""

    def __init__(self, loop: Loop, effects: Effects, budget: float, has_input: bool) -> None:
        self.loop = loop
        self.effects = effects
        self.budget = budget
        self.is_first_step = effects.event == "start"
        # Remove `start_up`, so that it stays in the state only if this step pauses again.
        self.earlier_pause = loop.__dict__.pop("start_up", None)
        # If no input came during the first step's pause, refund it, and allow a later pause
        # instead.
        self.is_moving_pause = self.earlier_pause == "first pause" and not has_input
        if self.is_moving_pause:
            self.budget += 1
        self.may_pause = has_input  # without new input, a pause here would repeat the last one
        self.serving: set[int] = set()  # the descriptors that the loop watched an iteration ago

    def choose(self) -> bool:
        """Return whether to pause now. Where a pause is allowed, the search tries both answers."""
        if not self.is_at_pause_point():
            return False
        if not self.budget:
            note_spent_budget(self.loop)
            return False
        # A pause at each read of a long transfer would multiply the states.
        if self.loop.kernel.is_reading_bulk() or not self.effects.pick_overlap():
            return False
        self.budget -= 1
        # Tell the next step that the program is still starting.
        if self.is_first_step:
            self.loop.start_up = "first pause"
        elif self.earlier_pause:
            self.loop.start_up = "later pause"
        return True

    def is_at_pause_point(self) -> bool:
        """Return whether the loop may pause before this iteration. Call this once per iteration.

        A step with an input may always pause. The first step may pause only once, as soon as an
        input could come, and only in the first `MAX_PAUSED_STARTS` programs.
        """
        if not self.may_pause:
            self.may_pause = self.is_moving_pause  # allow the postponed pause after one iteration
            return False
        if not self.is_first_step:
            return True
        kernel = self.loop.kernel
        if not awaits_input(self.loop, self.serving):
            # A listening socket counts only from the next iteration on. That lets `start_server`
            # return first, so a server that does nothing else never pauses.
            self.serving = {*kernel._fd_to_key}
            return False
        self.may_pause = False
        if self.budget and kernel.name in [*kernel.resolver.addresses][MAX_PAUSED_STARTS:]:
            kernel.assume("no input overlaps the first step of {}")
            return False
        return True


def awaits_input(loop: Loop, serving: Container[int]) -> bool:
    """Return whether an input could come: an executor job's end, a timer, or a network packet.

    A listening or UDP socket counts only if its descriptor is in `serving`.
    """
    if loop.jobs or any(not timer.handle.cancelled() for timer in loop.clock.timers.pending):
        return True
    has_peers = len(loop.kernel.resolver.addresses) > 1
    for sock in loop.kernel.sockets.values():
        # The socket is connected to another node, or awaits a reset, a timeout or a `connect`.
        if sock.connection or sock.awaits or sock.state == "connecting":
            return True
        is_public = sock.state == "listening" or sock.type == socket.SOCK_DGRAM
        if has_peers and is_public and sock.fd in serving:
            return True
    return False


def note_spent_budget(loop: Loop) -> None:
    """Have the verdict say that the budget of overlaps ran out, if an input could come now."""
    clock = loop.clock
    is_noted = clock.name in clock.precision.assumed.get(BUDGET_SPENT, ())
    # With the setting `tick`, a move of the clock is an input too.
    if not is_noted and (clock.is_ticking() or awaits_input(loop, loop.kernel.sockets)):
        clock.precision.assume(clock.name, BUDGET_SPENT)


def finds_port_closed(kernel: Kernel, segment: object) -> bool:
    """Return whether `segment` is a connection request or datagram for a closed port."""
    if not isinstance(segment, Segment):
        return False
    if segment.kind == "connect":
        streams = kernel.bound(socket.SOCK_STREAM, segment.target)
        # A "new" socket is bound, but does not listen yet.
        return not streams or any(each.state == "new" for each in streams)
    is_datagram = segment.kind in ("datagram", "connected datagram")
    return is_datagram and not kernel.expects(segment)
