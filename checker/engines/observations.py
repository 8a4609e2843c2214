"""The events and exceeded bounds that a search records, from which its warnings are derived.

Spark tasks report these observations and checkpoints store them, so that the result does not depend
on which process ran a handler.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from roamcheck.checker.loading.network_builder import NetworkBuilder
from roamcheck.checker.system import ModelBuilder
from roamcheck.model.interface import Model

Observation = tuple[str, ...]  # a kind, a node or constraint, and an event, timer, warning or place


class Observations:
    """This process's observations on `model`, which is the latest one of `builder`."""

    def __init__(self, model: Model, builder: ModelBuilder | None) -> None:
        """Only a user's network makes observations, so any other `builder` is ignored."""
        self.model = model
        self.builder = builder if isinstance(builder, NetworkBuilder) else None
        self.compiler = None if self.builder is None else self.builder.compiler

    def collect(self) -> list[Observation]:
        """Return them all. Raises ModelError if the user's code has a hidden dependency."""
        if self.builder is None or self.compiler is None:
            return []
        result: list[Observation] = [("event", *seen) for seen in sorted(self.compiler.events_seen)]
        result += [("timer", *timer) for timer in self.compiler.deferred_timers.items()]
        for name, places in self.model.exceeded_bounds.items():
            result += [("bound", name, place) for place in sorted(places)]
        with self.builder.system.imports():
            self.builder.guards.verify()
            result += [("doubt", "", text) for text in self.builder.guards.warnings()]
            if (lowering := self.builder.lowering) is not None:
                result += [("warning", "", text) for text in lowering.verified_warnings()]
        return result

    def merge(self, observations: Iterable[Sequence[str]]) -> None:
        """Add the observations of another process: facts for warnings, which its search noted.

        Each is (kind, subject, detail): an "event" that occurred, a "timer" of a node that was
        deferred for a peer, a "bound" and the place that exceeded it, or the text of a "warning"
        about class nodes or a "doubt" about other code.
        """
        for kind, subject, detail in observations:
            assert self.builder is not None
            assert self.compiler is not None
            if kind == "doubt":
                self.builder.guards.notes[detail] = None
            elif kind == "event":
                self.compiler.events_seen.add((subject, detail))
            elif kind == "timer":
                self.compiler.deferred_timers.setdefault(subject, detail)
            elif kind == "bound":
                self.model.exceeded_bounds.setdefault(subject, set()).add(detail)
            else:
                assert self.builder.lowering is not None
                self.builder.lowering.nodes.findings.add_warnings([detail])
