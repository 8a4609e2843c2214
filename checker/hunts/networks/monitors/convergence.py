"""Track when the `eventually_always` properties were false in a timed run, to judge convergence."""

from __future__ import annotations

from collections.abc import Sequence

from roamcheck.checker.families.findings import Failure
from roamcheck.checker.hunts.networks.sparse.slots import SparseState

from .properties import Part, WatchedProperty


class Lapses:
    """The lapses since the latest disturbance, such as a move or a fault."""

    def __init__(self, properties: Sequence[WatchedProperty]) -> None:
        self.properties = properties
        self.is_costly = any(prop.is_costly for prop in properties)
        self.current: dict[str, Failure] = {}
        self.unseen: set[Part] = set()  # what has changed since the properties were called
        self.called_at = 0  # the position at which they were last called
        self.restart(0, 0)

    def restart(self, time: int, position: int) -> None:
        self.fault_free_time = self.good_time = time  # all have held since `good_time`
        self.fault_free_position = self.good_position = position
        self.times: dict[str, int] = {}  # by property, the last time at which it was false
        # Each property's last failure, with its position.
        self.latest: dict[str, tuple[int, Failure]] = {}
        self.respites: dict[str, int] = {}  # by property, the longest time it held before a lapse

    def update(self, state: SparseState, time: int, position: int) -> None:
        for prop in self.properties:
            name = prop.name
            if name in self.current and prop.stays_flagged(self.unseen):
                failure = self.current[name]
            elif flag := prop.flag(state, self.unseen):
                failure = self.current[name] = flag
            else:
                self.current.pop(name, None)
                continue
            self.latest[name] = position, failure
            respite = time - self.times.get(name, self.fault_free_time)
            self.respites[name] = max(respite, self.respites.get(name, 0))
        if self.current:
            self.prolong(time, position)
        self.unseen = set()
        self.called_at = position

    def prolong(self, time: int, position: int) -> None:
        """Note that the current lapses last until this time."""
        for name in self.current:
            self.times[name] = self.good_time = time
            self.good_position = position

    def after(self, position: int) -> list[Failure]:
        return [failure for at, failure in self.latest.values() if at > position]
