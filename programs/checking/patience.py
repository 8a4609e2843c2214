"""When the clock of a `patient` program may advance, in a network without a `latency`.

Without time, any timeout may beat any answer, which is often not what the user wants to check. So
such a program names its timer `PATIENT_CLOCK`, and that waits until nothing is underway anywhere.
An *early* step, paid for by `early_timeouts`, fires it in the opposite case.
"""

from __future__ import annotations

from collections.abc import Callable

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
        super().__init__(factory, node, on_busy, is_early)
        layout = self.layout
        self.channels[PATIENT_CLOCK] = [(u, v) for u, v in layout.channels if u != v]
        self.loopbacks = [(u, v) for u, v in layout.channels if u == v]
        self.programs = [name for name in layout.nodes if layout.has_handler(name, ELAPSE)]

    def accesses(self, *timers: str) -> Accesses:
        """Return the slots that a timeout reads and appends to, while these timers are active."""
        reads, appends = super().accesses(*timers)
        underway: list[SlotName] = (
            [*self.programs, *self.loopbacks] if PATIENT_CLOCK in timers else []
        )
        return [*reads, *underway], appends

    def sees_traffic(self, slots: SlotValues, timer: str) -> bool:
        """Return whether a message, a paused loop or an executor's job keeps the timer waiting."""
        if timer != PATIENT_CLOCK:
            return super().sees_traffic(slots, timer)
        timers = (name for node in self.programs for name in self.layout.timers(slots[node]))
        return (
            super().sees_traffic(slots, timer)
            or any(name.startswith((PAUSED, JOB)) for name in timers)
            or any(slots[loopback] for loopback in self.loopbacks)
        )

    def unmet_condition(self, *timers: str) -> Disabled:
        """Return what would have to be true for one of these active timers to fire."""
        if PATIENT_CLOCK in timers:
            return Disabled(f"{'a' if self.is_early else 'no'} message is in flight")
        return super().unmet_condition(*timers)
