"""Make the timers of a program with `patient = True` wait until the network is quiet.

In a model without a `latency`, any timeout may beat any answer, which is often not what the user
wants to check. So a patient program names its timer `PATIENT_CLOCK`. That timer fires only when no
message or work is pending anywhere. A separate step fires it early, while something is pending, and
uses up the budget `early_timeouts`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import override

from roamcheck.model.compiler.layout import Accesses, SlotName
from roamcheck.model.compiler.steps import SlotValues, StepFactory
from roamcheck.model.compiler.timers import UntimedTimeouts
from roamcheck.model.interface import Disabled
from roamcheck.nodes.runtime import ELAPSE
from roamcheck.programs.timing import JOB, PATIENT_CLOCK, PAUSED


class PatientTimeouts(UntimedTimeouts):
    def __init__(
        self, factory: StepFactory, node: str, on_busy: Callable[[str, str], None], is_early: bool
    ) -> None:
        """Prepare the timeout steps of `node`.

        `on_busy` is called if a timer finds messages in flight, or a program with unfinished work.
        """
        super().__init__(factory, node, on_busy, is_early)
        layout = self.layout
        # By timer, the channels that the base class requires to be empty.
        self.channels[PATIENT_CLOCK] = [(u, v) for u, v in layout.channels if u != v]
        # What a node sends to itself is tested apart, in `sees_traffic`.
        self.loopbacks = [(u, v) for u, v in layout.channels if u == v]
        # Only programs have a handler for the passing of time.
        self.programs = [name for name in layout.nodes if layout.has_handler(name, ELAPSE)]

    @override
    def accesses(self, *timers: str) -> Accesses:
        """Return the slots that a timeout reads and appends to, while these timers are active.

        The base class covers the channels between nodes. For a patient clock, `sees_traffic` also
        reads every program, and what each node has sent to itself.
        """
        reads, appends = super().accesses(*timers)
        underway: list[SlotName] = (
            [*self.programs, *self.loopbacks] if PATIENT_CLOCK in timers else []
        )
        return [*reads, *underway], appends

    @override
    def sees_traffic(self, slots: SlotValues, timer: str) -> bool:
        """Return whether a message, a paused loop or an executor's job keeps the timer waiting.

        The base class tests the channels between nodes. A program shows its unfinished work to the
        model as timers, whose names begin with PAUSED or JOB.
        """
        if timer != PATIENT_CLOCK:
            return super().sees_traffic(slots, timer)
        timers = (name for node in self.programs for name in self.layout.timers(slots[node]))
        return (
            super().sees_traffic(slots, timer)
            or any(name.startswith((PAUSED, JOB)) for name in timers)
            or any(slots[loopback] for loopback in self.loopbacks)
        )

    @override
    def unmet_condition(self, *timers: str) -> Disabled:
        """Return what would have to be true for one of these active timers to fire.

        A patient clock needs a quiet network, and its early step needs the opposite.
        """
        if PATIENT_CLOCK in timers:
            return Disabled(f"{'a' if self.is_early else 'no'} message is in flight")
        return super().unmet_condition(*timers)
