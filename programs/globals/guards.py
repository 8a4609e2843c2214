"""The guards of a network with programs, for which a change to a global is no fault."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any, TypeVar

from roamcheck.nodes.guards.watches import Watch
from roamcheck.nodes.learned import NOTHING_LEARNED, RebuildWith
from roamcheck.programs.kinds import is_program_class
from roamcheck.programs.runtime.guards import ProgramGuards
from roamcheck.programs.runtime.refusals import RUNNING

from .classes import StepClasses
from .live_watch import LiveWatch
from .ownership import OwnGlobals
from .properties import PropertyGlobals

T = TypeVar("T")
NOT_VARIABLES = ("id", "open")  # among the names that `harmless` takes


class OwningGuards(ProgramGuards):
    """Gives a program the globals that it changes. Other nodes are still refused for that."""

    shared_class = OwnGlobals
    shared: OwnGlobals

    def __init__(self, kinds: Any, harmless: Any, references: Any, roots: Any) -> None:
        roots = [*roots]
        super().__init__(kinds, harmless, references, roots)
        self.properties = PropertyGlobals(self.shared, self.kinds, [*filter(callable, roots)])
        self.suspects: list[Watch] | None = None  # all that may still differ after the last call
        self.live_watch = LiveWatch(self, self.shared, self.finish_call)
        references.globals = self.shared
        references.property_globals = self.properties
        references.step_classes = StepClasses(references)

    def should_repeat(self) -> bool:
        """Also doubt sets, whose order may depend on addresses, and clocks that are not served."""
        references: Any = self.shared.references
        if super().should_repeat() or self.names_sets or references.hashes.has_loose_order:
            return True
        self.live_watch.review_scan()
        return self.live_watch.needs_hook

    def live_run(self, execute: Callable[[], T]) -> T:
        return self.live_watch.run(execute)

    def finish_call(self, node: Any) -> bool:
        if not is_program_class(type(node)):
            return False
        shared = self.shared
        shared.recover()
        shared.own_changes(node)
        self.suspects = shared.unswappable
        must_repeat, shared.is_undiscovered = shared.is_undiscovered, False
        if shared.is_outdated:
            raise RebuildWith(NOTHING_LEARNED)
        return must_repeat

    def after_call(self, where: object) -> None:
        suspects, self.suspects = self.suspects, None
        self.require_unchanged(self.shared.scan.watches if suspects is None else suspects, where)

    def note_cached(self, frame: FrameType, result: object) -> None:
        if RUNNING.effects is None:  # a program has a cache of its own
            super().note_cached(frame, result)

    def rebase(self) -> None:
        super().rebase()
        self.shared.is_outdated = False

    def verify(self, *others: Any) -> None:
        self.shared.accept_imports()
        super().verify(*others)
        self.properties.verify()

    def observed_warnings(self) -> Iterator[str]:
        yield from super().observed_warnings()
        yield from self.properties.warnings()

    def unrepeatable_advice(self, kind: Any) -> str:
        advice = super().unrepeatable_advice(kind)
        changed = self.shared.changed_harmless
        # The content of a harmless object is not watched, so it may have changed unseen.
        names = changed or [name for name in self.declared if name not in NOT_VARIABLES]
        if not names:
            return advice
        shared = (
            f"harmless makes all copies of a program share {', '.join(names)}; remove it from"
            " there, and each gets its own"
        )
        return shared if changed else f"{shared}; otherwise, {advice}"
