"""The guards of a network with programs: the same rules, but all refusals are reported together.

A library may start a thread in three places and a subprocess in two others. Each ends the
check, as for any node. Before the error is shown, a *dry run* runs some more steps to find the
rest. Nothing else that a dry run computes is ever used. It admits no use of files: only the
user can declare that harmless.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack
from types import FrameType
from typing import Any, TypeVar

from roamcheck.nodes.analysis.origins import Origin, module_origin, origin_of, top_level
from roamcheck.nodes.class_node import CURRENT
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.guards.barrier import OPEN_IN_PROGRAM, current_block, find_caller
from roamcheck.nodes.guards.external import uses_files
from roamcheck.nodes.guards.purity import Guards, skip_frame
from roamcheck.nodes.guards.stubs import Stubs
from roamcheck.nodes.guards.watches import Watch
from roamcheck.nodes.runtime import runtime_of

from .detection import prepare
from .environment import INSTALLATION_MODULES
from .object_ids import ONE_NUMBERING
from .obstacles import Obstacle, report
from .refusals import BLOCKING, EVENTS, FUNCTIONS, REAL_SOCKET, RUNNING, UNSEEN_DISK, refuse, stop
from .sockets import STAND_INS

T = TypeVar("T")
REAL_MEMBERS = {name: getattr(socket, name) for name in STAND_INS}
# The advice, by function, as the profile hook names it.
FORBIDDEN = {name.lstrip("_"): advice for name, advice in (*EVENTS.values(), *FUNCTIONS.items())}
WAITING_MODULES = ("queue.", "threading.")  # they read the clock before they block


class ProgramGuards(Guards):
    """Keeps each obstacle that it has refused, or in a dry run has let pass."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.all_run_libraries = all(runtime_of(kind).runs_libraries for kind in self.kinds)
        self.declared = self.shared.harmless  # a dry run adds to those of `shared`
        # A model that declares files harmless has asked for the real ones.
        self.has_disks = os.name == "posix" and not any(map(names_real_files, self.declared))
        self.has_written = False  # whether a program has changed its disk
        self.obstacles: dict[object, Obstacle] = {}
        self.is_dry_run = False

    # ---- calls -----------------------------------------------------------------------------------

    def run(self, function: Callable[[], T], refuse: Callable[[str], object]) -> T:
        previous = RUNNING.obstacles
        RUNNING.obstacles = self.obstacles
        try:
            return super().run(function, refuse)
        finally:
            RUNNING.obstacles = previous

    def objection(self, frame: FrameType, name: str) -> str | None:
        """Return why `frame` may not call `name`, or None. A program is stopped instead."""
        reason = super().objection(frame, name)
        effects: Any = RUNNING.effects
        if reason is None or effects is None:
            return reason
        if name in FORBIDDEN or name.startswith("socket."):
            refuse(name, FORBIDDEN.get(name, REAL_SOCKET))
        caller = find_caller(frame)
        if caller.function.startswith(WAITING_MODULES):
            refuse(name, BLOCKING)
        stubs: Stubs = effects.definition.stubs
        call = f"calls {caller.function or name}() {caller.place}"
        if name in stubs.paths:
            stop(Obstacle(f"{call}, by a reference that no stub replaces: stub its caller"))
        if uses_files(name):
            advice = OPEN_IN_PROGRAM if self.has_disks else "files are not modelled"
            stop(Obstacle(f"{call}: {advice}", harmless="open"))
        stop(Obstacle(f"{call}, whose result varies: add {name!r} to its stubs"))

    def tolerates(self, name: str) -> bool:
        return False

    def enter(self, frame: FrameType) -> None:
        prepare(frame)
        if RUNNING.effects is None:
            super().enter(frame)
        elif str(frame.f_globals.get("__name__")).startswith(INSTALLATION_MODULES):
            skip_frame(frame, lambda: None)
        elif (
            origin_of(frame.f_globals).is_checked and id(frame.f_code) not in self.shared.scan.code
        ):
            with leave_program():  # the scan imports the modules that this code may import
                super().enter(frame)
        else:
            super().enter(frame)

    def begin_import(self, name: str) -> Callable[[], None]:
        """Import a module as if at the top of the model: it outlives this copy of the node."""
        if RUNNING.effects is None:
            return super().begin_import(name)
        outside = leave_program()
        outside.callback(self.shared.add_imported, name, ())
        return outside.close

    def verify(self, others: Collection[Guards] = ()) -> None:
        """Also refuse a property that may mistake the real files for those of a program."""
        super().verify(others)
        block = current_block()
        uses = [guards.trial.causes.get("open") for guards in others]
        if self.has_written and (use := next(filter(None, [*uses, block and block.query]), None)):
            raise ModelError(f"{use}, outside the programs: {UNSEEN_DISK}")

    # ---- addresses -------------------------------------------------------------------------------

    def note_address_use(self, frame: FrameType) -> None:
        if (effects := RUNNING.effects) is None:
            super().note_address_use(frame)
        else:
            effects.precision.assume(effects.name, ONE_NUMBERING)

    # ---- shared state ----------------------------------------------------------------------------

    def require_unchanged(self, watches: Sequence[Watch], where: object, others: str = "") -> None:
        if self.refusal is None and self.admit_changes(watches) and not self.is_dry_run:
            self.refusal = self.report()
        if self.refusal is not None:
            raise ModelError(self.refusal)

    def admit_changes(self, watches: Sequence[Watch]) -> bool:
        """Note each change as an obstacle, and stop watching it. Return whether there was any."""
        before = len(self.obstacles)
        while change := self.shared.first_change(watches):
            path, difference = change
            text = f"{path} changes during the check: {difference}"
            if module_origin(top_level(path)) is not Origin.LIBRARY:
                text += "; all nodes share it, so keep state in self"
            self.obstacles[path] = Obstacle(text, harmless=path)
            self.shared.harmless += (path,)
            watches = [*self.shared.scan.watches]
        return len(self.obstacles) > before

    # ---- the dry run -----------------------------------------------------------------------------

    def needs_dry_run(self) -> bool:
        return bool(self.obstacles) and not self.is_dry_run

    def should_repeat(self) -> bool:
        return super().should_repeat() and not self.is_dry_run

    def apply_fixes(self) -> bool:
        """Begin or continue a dry run. Return whether a step that was refused may now succeed."""
        self.is_dry_run = True
        self.refusal = None
        before = len(self.shared.harmless)
        self.admit_changes([*self.shared.scan.watches])  # a refused call has not been compared
        return len(self.shared.harmless) > before

    def end_dry_run(self) -> str:
        """Return the refusal. It is final, since the memoized reactions rest on the fixes."""
        self.apply_fixes()
        self.refusal = self.report()
        return self.refusal

    def report(self) -> str:
        return report([*self.obstacles.values()], self.declared)


def names_real_files(harmless: str) -> bool:
    return uses_files(harmless) or harmless.startswith("sqlite3.")


def leave_program() -> ExitStack:
    """Put the real functions back until the result is closed. What is refused remains so."""
    effects: Any = RUNNING.effects
    undo = ExitStack()
    undo.callback(effects.definition.stubs.__enter__)
    effects.definition.stubs.__exit__()
    undo.callback(vars(socket).update, {name: getattr(socket, name) for name in REAL_MEMBERS})
    vars(socket).update(REAL_MEMBERS)
    undo.callback(CURRENT.reset, CURRENT.set(None))
    undo.enter_context(effects.references.globals.suspended())
    return undo
