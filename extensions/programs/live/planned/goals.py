"""Judge the liveness properties of a run with planned delays and faults that never ends by itself.

A property passes if it was true for the latter half of the steps since the last deviation.
Otherwise the run gets a long, fault-free extension (`FaultFreePhase`). A property that is still
unmet then is suspected to fail.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from roamcheck.model.interface import Property
from roamcheck.programs.live.ending import LAST_QUARTER
from roamcheck.programs.live.fault_free import FaultFreePhase, PhaseLength, lengthen, unmet
from roamcheck.programs.live.schedule import Schedule


class Goals:
    def __init__(self, schedule: Schedule, properties: Sequence[Property]) -> None:
        self.schedule = schedule
        self.properties = properties
        self.start = 0  # the length of the run after its latest deviation
        # For each property, the latest range of steps during which it was unmet.
        self.unmet: dict[str, range] = {}
        self.suspected: dict[str, PhaseLength] = {}
        self.unjudged: list[str] = []  # unmet at the end of a run too short to judge them

    def restart(self) -> None:
        self.start = len(self.schedule.run.taken)
        self.unmet = {}

    def watch(self) -> None:
        run = self.schedule.run
        length = len(run.taken)
        awaited = {name for name, _ in run.observer.awaiting}
        for prop in self.properties:
            if prop.name in awaited or unmet(prop, run):
                stretch = self.unmet.get(prop.name)
                since = stretch.start if stretch and stretch.stop >= length else length
                self.unmet[prop.name] = range(since, length + 1)

    def unmet_since(self, length: int) -> list[Property]:
        return [p for p in self.properties if self.unmet.get(p.name, range(0)).stop > length]

    def doubtful(self) -> list[Property]:
        return self.unmet_since((self.start + len(self.schedule.run.taken)) // 2)

    def suspect_at_end(self, name: str) -> None:
        """Record the property `name` as suspected, because it fails if the run ends here."""
        length = len(self.schedule.run.taken)
        self.unmet[name] = range(length, length + 1)
        self.suspected[name] = PhaseLength(steps=0, seconds=0, awaited_seconds=0)

    def settle(self, on_step: Callable[[int], None]) -> None:
        """Continue the run for as long as a property is in doubt."""
        run = self.schedule.run
        if doubtful := self.doubtful():
            phase = FaultFreePhase(run, doubtful, on_step, self.schedule)
            self.suspected = dict.fromkeys(lengthen(phase), PhaseLength.of(phase))
            self.unjudged = [n for n in phase.unsettled(LAST_QUARTER) if n not in self.suspected]
            if run.failures:  # another property has ended the phase
                self.unjudged = [prop.name for prop in doubtful if prop.name not in run.failures]
