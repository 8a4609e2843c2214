"""The events and exceeded bounds that a search records, from which its warnings are derived.

Spark tasks report these observations and checkpoints store them, so that the result does not depend
on which process ran a handler.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from roamcheck.checker.loading.networks import NetworkSystem
from roamcheck.checker.system import System
from roamcheck.model.interface import Model

Observation = tuple[str, ...]  # a kind, a node or constraint, and an event, timer, warning or place


class Observations:
    """This process's observations on `model`, which is the latest one built from `system`."""

    def __init__(self, model: Model, system: System | None) -> None:
        self.model = model
        self.system = system if isinstance(system, NetworkSystem) else None
        self.compiler = None if self.system is None else self.system.compilers[0]

    def collect(self) -> list[Observation]:
        """Return them all. Raises ModelError if a class node has changed state outside itself."""
        if self.system is None or self.compiler is None:
            return []
        result: list[Observation] = [("event", *seen) for seen in sorted(self.compiler.events_seen)]
        result += [("timer", *timer) for timer in self.compiler.deferred_timers.items()]
        for name, places in self.model.exceeded_bounds.items():
            result += [("bound", name, place) for place in sorted(places)]
        if (lowering := self.system.lowering) is not None:
            with self.system.imports():
                result += [("warning", "", text) for text in lowering.verified_warnings()]
        return result

    def merge(self, observations: Iterable[Sequence[str]]) -> None:
        """Add the observations of another process."""
        for kind, subject, detail in observations:
            assert self.system is not None
            assert self.compiler is not None
            if kind == "event":
                self.compiler.events_seen.add((subject, detail))
            elif kind == "timer":
                self.compiler.deferred_timers.setdefault(subject, detail)
            elif kind == "bound":
                self.model.exceeded_bounds.setdefault(subject, set()).add(detail)
            else:
                assert self.system.lowering is not None
                self.system.lowering.nodes.findings.add_warnings([detail])
