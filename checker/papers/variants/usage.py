"""Report which functions of a user's variant of a protocol never ran in a check.

If none of the edited functions ran, the check has tested only the unchanged protocol, which is a
doubt. A starter's unchanged copies do not count. Otherwise each unused function gets just a note,
since few scenarios need them all. `hunts/reach.py` is stricter, because random runs can reach every
function.

Each model starts with empty caches, so memoization cannot hide a function's first call.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property, partial
from types import CodeType
from typing import Any, NamedTuple, cast
from weakref import WeakKeyDictionary

from roamcheck.checker.verdicts.unreached import Unreached, far_limit
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.nodes.handler_code import HandlerFunction, handler_functions
from roamcheck.nodes.limits.gauge import Gauge, executed_lines
from roamcheck.nodes.limits.reading import Limit, read_limits
from roamcheck.nodes.recording import Recorder, recorded
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .linking import LinkedVariant
from .unreached import VariantCode, VariantLines, called_methods, step_functions
from .variant import Variant
from .waiting import Fate, fates

# Each variant's limits, after its `present_code()` when they were read. A sweep builds a model for
# each scenario, and reading the source takes as long as a small search.
_limits: WeakKeyDictionary[Variant, tuple[str, tuple[Limit, ...]]] = WeakKeyDictionary()


class WholeMethod(HandlerFunction):
    """A method that is watched only until its first call, since tracing is slow."""

    def line_groups(self) -> Iterator[frozenset[int]]:
        yield self.executable_lines


class OwnFunction(NamedTuple):
    name: str
    code: CodeType | None  # a callable object has none


class VariantUsage:
    """A record of which of the variant's functions have been called in one model.

    Properties do not count, since they run whatever the protocol does. A replaced function reports
    its own calls. Methods of the user's classes are traced instead, by `recorder` or else by a new
    `Recorder`. Without a `ScenarioLayout`, the caller must run the handlers through `watch`.
    """

    def __init__(self, layout: VariantCode, recorder: Recorder | None = None) -> None:
        variant = self.variant = cast(LinkedVariant, layout.algorithms)
        self.methods = handler_functions(called_methods(layout))
        self.recorder = recorder or Recorder(WholeMethod(m.code, None) for m in self.methods)
        # Key the functions alike in every process, so that their records can be merged.
        self.functions = {m.key: OwnFunction(m.code.co_qualname, m.code) for m in self.methods}
        for name in step_functions(layout):
            code = getattr(variant.replacements[name], "__code__", None)
            self.functions[".".join(name)] = OwnFunction(variant.shown_name(name), code)
        self.called_elsewhere: set[str] = set()  # in another model or process
        self.fates: set[tuple[Fate, str]] = set()  # each with its event
        if recorder is None and isinstance(layout, ScenarioLayout):
            if self.methods:
                vars(layout)["react"] = partial(self.watch, layout.react)
            if layout.protocol.gives_up:
                vars(layout)["react"] = partial(self.watch_fates, layout, layout.react)

    def watch_fates(
        self, layout: ScenarioLayout, react: Callable[..., Any], name: str, node: Any, *call: Any
    ) -> Any:
        """Call a handler through `react`, and record what it does with waiting events."""
        reactions = react(name, node, *call)
        for after, sends in reactions:
            self.fates.update((fate, e) for fate, e, _ in fates(layout, node.own, after.own, sends))
        return reactions

    def watch[T](self, function: Callable[..., T], *arguments: Any) -> T:
        return recorded(self.recorder, function, *arguments)

    def called(self) -> set[str]:
        """Return the keys of the functions that have run. One function may have several keys."""
        replacements = self.variant.replacements
        addresses = {id(replacements[name]) for name in self.variant.called}
        keys = {".".join(name) for name, f in replacements.items() if id(f) in addresses}
        keys.update(key for key, _ in self.recorder.lines)
        # Tracing was disturbed, as by a debugger. Count all methods as called, so that a sound
        # check does not fail for that reason.
        if self.recorder.has_gaps:
            keys.update(method.key for method in self.methods)
        return self.functions.keys() & (keys | self.called_elsewhere)

    def observations(self) -> list[tuple[str, ...]]:
        calls = [("called", key) for key in sorted(self.called())]
        seen = [("fate", str(fate), e) for fate, e in sorted(self.fates)]
        return [*calls, *seen, *self.variant.gauge.observations()]

    def merge(self, observations: Iterable[Sequence[str]]) -> None:
        """Add the `observations()` from the search of another model, or from another process."""
        for observation in observations:
            match observation:
                case "called", key:
                    self.called_elsewhere.add(key)
                case "fate", fate, event:
                    self.fates.add((Fate(fate), event))
                case "limit", index, distance:
                    self.variant.gauge.merge(index, distance)
                case "doubt", label, text:
                    self.variant.guards.warn(CodedWarning.stored(label, text))

    def uncalled(self) -> list[OwnFunction]:
        return [self.functions[key] for key in self.functions.keys() - self.called()]

    @cached_property
    def edited(self) -> set[str]:
        """The keys of the functions that the user has edited or added, or of all if there is none.

        So a check of an untouched starter must still run some of its code.
        """
        copies = {".".join(name) for name in self.variant.unedited()}
        return self.functions.keys() - copies or {*self.functions}

    def uncalled_edits(self) -> list[str]:
        """Return the names of the `edited` functions that have not run."""
        return names_of(self.functions[key] for key in self.edited - self.called())

    def is_untested(self) -> bool:
        """Return whether none of the `edited` functions has run."""
        called = self.called()
        # If all functions have run, there is no need to read their source.
        return called != self.functions.keys() and self.edited.isdisjoint(called)

    def warnings(self, remedy: str) -> Iterator[CodedWarning]:
        if self.is_untested():
            names = self.uncalled_edits()
            text = f"the variant is untested, since {', '.join(names)} never ran; {remedy}"
            yield CodedWarning(Code.UNUSED_FUNCTION, text, names[0] if len(names) == 1 else None)

    def notes(
        self, listed: Sequence[Unreached] = (), *, is_one_example: bool = False
    ) -> Iterator[Unreached]:
        """Yield notes on what the check left untested in the user's code.

        A note names a function that never ran, or a limit (such as a window size) that no state
        came near. Functions that `warnings` or `listed` already report are skipped.
        """
        # Only `VariantLines` records single lines. Other recorders see only that a method ran.
        watched = self.recorder.functions if isinstance(self.recorder, VariantLines) else ()
        yield from map(far_limit, self.variant.gauge.far(executed_lines(watched, self.recorder)))
        places = {(each.file, each.line) for each in listed}
        names = names_of(
            each
            for each in self.uncalled()
            if each.code is None or (each.code.co_filename, each.code.co_firstlineno) not in places
        )
        missed = "did not run in every example" if is_one_example else "never ran"
        if is_one_example or not self.is_untested():
            yield from (Unreached("function", f"the variant's {name} {missed}") for name in names)


def gauge_limits(layout: ScenarioLayout, variant: Variant | None) -> None:
    """Start measuring how near nodes come to the variant's limits, such as a window size."""
    assert variant is not None
    code = variant.present_code()  # the user may have assigned a constant since the last check
    if variant not in _limits or _limits[variant][0] != code:
        classes = filter(None, (layout.protocol.broker, layout.protocol.subscriber))
        _limits[variant] = code, read_limits([*classes, *variant.replacements.values()])
    cast(LinkedVariant, layout.algorithms).gauge = Gauge(_limits[variant][1])


def names_of(functions: Iterable[OwnFunction]) -> list[str]:
    return sorted({each.name for each in functions})
