"""Pass what a search has observed, such as the executed lines, from one process to another.

A result's warnings and its list of unreached code come from these observations. Spark tasks report
them and checkpoints store them, so the result does not depend on which process ran a handler.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from roamcheck.checker.core.system import ModelBuilder
from roamcheck.model.compiler.budget import CallKind
from roamcheck.model.interface import Model
from roamcheck.nodes.recording import recorded
from roamcheck.nodes.warning_codes import CodedWarning

from .builder import NetworkBuilder

Observation = tuple[str, ...]  # a kind and its details; see `Observations.merge`


class Observations:
    """What this process has observed of `model`, the latest model that `builder` has built."""

    def __init__(self, model: Model, builder: ModelBuilder | None) -> None:
        """Wrap `builder`. Unless it is a `NetworkBuilder`, calls are simply forwarded to it."""
        self.model = model
        self.other_builder = None if isinstance(builder, NetworkBuilder) else builder
        self.builder = builder if isinstance(builder, NetworkBuilder) else None
        self.compiler = None if self.builder is None else self.builder.compiler

    def collect(self) -> list[Observation]:
        """Return all observations. Raises ModelError if user code has a hidden dependency."""
        if self.other_builder is not None:
            return self.other_builder.observations()
        if self.builder is None or self.compiler is None:
            return []
        result: list[Observation] = [("event", *seen) for seen in sorted(self.compiler.events_seen)]
        result += [("timer", *timer) for timer in self.compiler.deferred_timers.items()]
        result += [("text", *entry) for entry in self.builder.guards.texts.items()]
        for name, places in self.model.exceeded_bounds.items():
            result += [("bound", name, place) for place in sorted(places)]
        recorder = self.builder.recorder
        with self.builder.system.imports():
            self.builder.guards.verify()
            result += [("doubt", text.label, str(text)) for text in self.builder.guards.warnings()]
            if (lowering := self.builder.lowering) is not None:
                warnings = recorded(recorder, lowering.verified_warnings)  # it may run handlers
                result += [("warning", text.label, str(text)) for text in warnings]
                result += [("stub", path) for path in sorted(lowering.nodes.called_stubs())]
        if recorder is not None:
            result += [("line", key, str(line)) for key, line in sorted(recorder.lines)]
            result += [("disturbed", *message) for message in sorted(recorder.disturbed)]
            result += [("gaps",)] if recorder.has_gaps else []
            result += self.builder.gauge.observations() if self.builder.gauge else []
        if (cut_offs := self.compiler.cut_offs) is not None:
            result += [("made", *call) for call in sorted(cut_offs.made)]
            result += [("inside", *call) for call in sorted(cut_offs.inside)]
        return result

    def merge(self, observations: Iterable[Sequence[str]]) -> None:
        """Add what `collect` has returned in another process."""
        if self.other_builder is not None:
            self.other_builder.merge(observations)
        builder = self.builder
        compiler = self.compiler
        if builder is None or compiler is None:
            return
        recorder = builder.recorder
        cut_offs = compiler.cut_offs
        for observation in observations:
            match observation:
                case "event", node, event:
                    compiler.events_seen.add((node, event))
                case "timer", node, peer:
                    compiler.deferred_timers.setdefault(node, peer)
                case "text", function, text:
                    builder.guards.texts.setdefault(function, text)
                case "bound", name, place:
                    self.model.exceeded_bounds.setdefault(name, set()).add(place)
                case "doubt", label, text:
                    builder.guards.notes[CodedWarning.stored(label, text)] = None
                case "warning", label, text if builder.lowering:
                    builder.lowering.nodes.findings.add_warnings([CodedWarning.stored(label, text)])
                case "stub", path if builder.lowering:
                    for stubs in builder.lowering.nodes.stubs.values():
                        stubs.called.add(path)
                case "line", function, line if recorder:
                    recorder.lines.add((function, int(line)))
                case "disturbed", cause, sender, receiver if recorder:
                    recorder.disturbed.add((cause, sender, receiver))
                case "limit", index, distance if builder.gauge:
                    builder.gauge.merge(index, distance)
                case ("gaps",) if recorder:
                    recorder.has_gaps = True
                case "made", *call if cut_offs:
                    cut_offs.made.add(CallKind(*call))
                case "inside", *call if cut_offs:
                    cut_offs.inside.add(CallKind(*call))
