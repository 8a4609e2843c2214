"""Guard the calls of a network that has asyncio programs, which are allowed to change globals.

*Guards* watch each call of a node, and normally end the check if the call changes anything outside
that node. But ordinary programs and their libraries change globals all the time. So here a changed
global becomes owned, and each program's version is swapped in for its steps.

A `Watch` finds changes by keeping a shallow copy of one object. After each guarded call, every
change found is owned, is listed in the model's `harmless` setting, or ends the check.

A *sealed* package, such as SQLAlchemy, is run but not watched.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from types import FrameType
from typing import Any, NoReturn, override

from roamcheck.nodes.guards.watches import Watch
from roamcheck.nodes.learned import NOTHING_LEARNED, RebuildWith
from roamcheck.nodes.objects.references import References
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.programs.kinds import is_program_class
from roamcheck.programs.runtime.guards import ProgramGuards
from roamcheck.programs.runtime.precision import precision_of
from roamcheck.programs.runtime.refusals import RUNNING
from roamcheck.programs.sealing import ALWAYS_SEALED, sealed_assumption

from .classes import StepClasses
from .live_watch import LiveWatch
from .ownership import OwnGlobals
from .properties import PropertyGlobals

NOT_VARIABLES = ("id", "open")  # names that `harmless` accepts, but that are not variables


class OwningGuards(ProgramGuards):
    """Guards that let programs change globals. Any other node that does so is still refused."""

    shared: OwnGlobals

    def __init__(
        self,
        kinds: Iterable[object],
        harmless: Iterable[str],
        references: References,
        roots: Iterable[object],
    ) -> None:
        """Guard the node classes `kinds`. `roots` are the arguments, messages and properties.

        The objects that swap globals are stored in `references`, the network's table of code and
        constants, because steps and properties can reach that table.
        """
        roots = [*roots]
        super().__init__(kinds, harmless, references, roots, references.sealed)
        self.properties = PropertyGlobals(self.shared, self.kinds, [*filter(callable, roots)])
        # The watches that the last call may have left changed.
        self.suspects: list[Watch] | None = None
        self.has_hidden_state = False  # whether equal states may have reacted differently
        self.live_watch = LiveWatch(self, self.shared, self.finish_call)
        references.globals = self.shared
        references.property_globals = self.properties
        references.step_classes = StepClasses(references)

    @property
    @override
    def shared_class(self) -> type[OwnGlobals]:
        return OwnGlobals

    @override
    def enter(self, frame: FrameType) -> None:
        """Guard a call that is starting, and add an assumption for each sealed package met so
        far.
        """
        super().enter(frame)
        if (effects := RUNNING.effects) is not None:
            for package in self.shared.scan.sealed_met:
                precision_of(effects).assume(effects.name, sealed_assumption(package))

    @override
    def should_repeat(self) -> bool:
        """Return whether the next call must run twice, to show that it is deterministic.

        Beyond the base class's reasons, repeat if the code uses sets, whose order may depend on
        addresses, or can reach a real clock, file or socket.
        """
        references: Any = self.shared.references
        if super().should_repeat() or self.names_sets or references.hashes.has_loose_order:
            return True
        self.live_watch.review_scan()
        return self.live_watch.needs_hook

    def may_hide_state(self) -> bool:
        """Return whether a step may depend on more than the program's state and input.

        States omit the order of a set, which depends on its earlier members, and the globals listed
        in `harmless`. The result is also true after `restart_for_hidden_state`.
        """
        references: Any = self.shared.references
        has_sets = self.names_sets or references.hashes.has_met_order
        return bool(self.has_hidden_state or has_sets or self.shared.harmless)

    def restart_for_hidden_state(self) -> NoReturn:
        """Drop all known states, and search again with `may_hide_state` true from the start."""
        self.has_hidden_state = True
        self.shared.is_outdated = True
        raise RebuildWith(NOTHING_LEARNED)

    @override
    def live_run[T](self, execute: Callable[[], T]) -> T:
        """Return `execute()`, which runs the programs once from the start.

        If the run changes a global that is not owned yet, it is repeated.
        """
        return self.live_watch.run(execute)

    def finish_call(self, node: Any) -> bool:
        """Make the globals that a program's step has changed owned. Return whether to rerun it.

        The step must run again if it changed a global that was still shared. If an import has
        changed the initial value of an owned global, all known states are wrong, so `RebuildWith`
        restarts the search.
        """
        if not is_program_class(type(node)):
            return False
        shared = self.shared
        shared.recover()
        shared.own_changes(node)
        for assumption in shared.library_caches.assumptions():
            node._loop.clock.precision.assume(node.name, assumption)
        self.suspects = shared.unswappable
        must_repeat, shared.is_undiscovered = shared.is_undiscovered, False
        if shared.is_outdated:
            raise RebuildWith(NOTHING_LEARNED)
        return must_repeat

    @override
    def after_call(self, where: object) -> None:
        """Raise ModelError if the call `where` has left a change in state that all nodes share.

        For a program, `finish_call` has just compared everything, so only the watches that it left
        in `suspects` are checked.
        """
        suspects, self.suspects = self.suspects, None
        self.require_unchanged(self.shared.scan.watches if suspects is None else suspects, where)

    @override
    def note_cached(self, frame: FrameType, result: object) -> None:
        """Watch a cached function's result, which later callers share, unless a program is
        running.
        """
        if RUNNING.effects is None:  # a program has a cache of its own
            super().note_cached(frame, result)

    @override
    def rebase(self) -> None:
        """Treat the globals' present values as their initial values, as when a new check begins."""
        super().rebase()
        self.shared.is_outdated = False

    @override
    def verify(self, *others: Any) -> None:
        """Run the last checks before a verdict. `others` guard the rest of the model's code.

        Raises ModelError for an unexplained change of shared state. Also raises if a property names
        a changed global but has no program as an argument, since it then never saw the change.
        """
        self.shared.accept_imports()
        super().verify(*others)
        self.properties.verify()

    @override
    def observed_warnings(self) -> Iterator[CodedWarning]:
        """Yield the base class's warnings, and two more kinds.

        One is for a property that names a global, but gets none of the programs that change it. The
        other is for an unused entry in `sealed`.
        """
        yield from super().observed_warnings()
        yield from self.properties.warnings()
        scan = self.shared.scan
        for name in sorted({*scan.sealed} - scan.sealed_met - ALWAYS_SEALED):
            yield CodedWarning(
                Code.UNUSED_SETTING,
                f"{name!r} in sealed had no effect, as no node uses an installed package so named",
                subject=name,
            )

    @override
    def unrepeatable_advice(self, kind: Any) -> str:
        """Return advice for a step that gave two different results for the same input.

        The advice first blames the variables in `harmless`. They are never swapped, so the second
        run sees what the first run left in them.
        """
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
