"""Stop a checked asyncio program from using real sockets, clocks and other outside state.

`ProgramGuards` adapts the checks that keep ordinary nodes deterministic. An ordinary node may make
a doubtful call, and the checker tests later whether it mattered. A program is stopped at once, and
the check ends even if the program catches the exception. But a program's libraries may import
modules and read their own installed files.

`RUNNING.effects` is the record of a program's running step. It is None for other nodes, which get
the inherited rules.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Callable, Collection
from contextlib import ExitStack
from types import FrameType
from typing import Any, override

from roamcheck.nodes.analysis.origins import origin_of
from roamcheck.nodes.class_node import CURRENT
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.guards.barrier import OPEN_IN_PROGRAM, current_block, find_caller
from roamcheck.nodes.guards.external import uses_files
from roamcheck.nodes.guards.purity import Guards, skip_frame
from roamcheck.nodes.guards.stubs import Stubs
from roamcheck.nodes.guards.watches import Watch
from roamcheck.nodes.warning_codes import CodedWarning
from roamcheck.programs.kinds import is_program_class
from roamcheck.programs.runtime.precision import precision_of
lazy from roamcheck.nodes.guards.holes import Scope

from .environment import INSTALLATION_MODULES
from .frames import is_program_code
from .hashes import ONE_ORDER, may_use_set
from .object_ids import ONE_NUMBERING
from .refusals import (
    BLOCKING,
    EVENTS,
    FUNCTIONS,
    REAL_SOCKET,
    RUNNING,
    UNSEEN_DISK,
    USE_REAL_FILES,
    refuse,
    stop,
)
from .sockets.endpoint import REAL_MEMBERS
lazy from .holes import ProgramRules, ProgramScope

# The advice to give for each forbidden function, keyed by the name that the guards' hook reports.
FORBIDDEN = {name.lstrip("_"): advice for name, advice in (*EVENTS.values(), *FUNCTIONS.items())}
WAITING_MODULES = ("queue.", "threading.")  # they read the clock before they block


class ProgramGuards(Guards):
    @property
    @override
    def clock_advice(self) -> None:
        return None

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        # `kinds` are the classes of the network's nodes.
        self.has_only_programs = all(map(is_program_class, self.kinds))
        self.declared = self.shared.harmless  # the names that the user has exempted from the guards
        # A model that declares files harmless has asked for the real ones.
        self.has_disks = os.name == "posix" and not any(map(names_real_files, self.declared))
        self.has_written = False  # whether a program has changed its disk
        # Whether a program has run code that may use a set. If so, every step is run twice.
        self.names_sets = False

    # ---- calls -----------------------------------------------------------------------------------

    @override
    def objection(self, frame: FrameType, name: str) -> str | None:
        """Return why `frame` may not call `name`, or None if it may. In a program, raise instead.

        `name` is a function that reaches outside, such as "os.times". The base class decides
        whether it is allowed. This method only picks the advice that fits best.
        """
        reason = super().objection(frame, name)
        effects: Any = RUNNING.effects
        if reason is None or effects is None:
            return reason
        if name in FORBIDDEN or name.startswith("socket."):
            refuse(name, FORBIDDEN.get(name, REAL_SOCKET))
        caller = find_caller(frame)  # the line under test, and the standard function that it called
        if caller.function.startswith(WAITING_MODULES):
            refuse(name, BLOCKING)
        stubs: Stubs = effects.definition.stubs
        call = f"calls {caller.function or name}() {caller.place}"
        if name in stubs.paths:  # it has a stub, and yet the real function was reached
            stop(f"{call}, by a reference that no stub replaces: stub its caller")
        if uses_files(name):
            advice = OPEN_IN_PROGRAM if self.has_disks else "files are not modelled"
            stop(f"{call}: {advice}; {USE_REAL_FILES}")
        stop(f"{call}, whose result varies: add {name!r} to its stubs")

    @override
    def tolerates(self, name: str) -> bool:
        """Return False: a forbidden call is refused at once, and never allowed provisionally."""
        return False

    @override
    def enter(self, frame: FrameType) -> None:
        """Inspect a function that is about to run, before the ordinary guards do.

        If it may use a set, have the verdict say that only one order is tried. Code in
        INSTALLATION_MODULES is not guarded.
        """
        effects: Any = RUNNING.effects
        # Reading bytecode is slow, so stop looking for sets once one has been noted.
        is_open = effects and not (self.names_sets and ONE_ORDER in effects.precision.assumed)
        if is_open and is_program_code(frame) and may_use_set(frame, type(effects.node)):
            effects.precision.assume(effects.name, ONE_ORDER)
            self.names_sets = True
        if effects is None:
            super().enter(frame)
        elif str(frame.f_globals.get("__name__")).startswith(INSTALLATION_MODULES):
            skip_frame(frame, lambda: None)  # turns the hook off until this frame returns
        elif (
            origin_of(frame.f_globals).is_checked and id(frame.f_code) not in self.shared.scan.code
        ):
            # The base class scans new code for the globals that it uses. That imports modules,
            # which must see the real functions.
            with leave_program():
                super().enter(frame)
        else:
            super().enter(frame)

    @override
    def begin_import(self, name: str) -> Callable[[], None]:
        """Leave the program's environment for an import, and return the function that re-enters it.

        The module outlives this copy of the node, so it is imported as if at the top of the model's
        file. The returned function also has the new module's globals watched for changes.
        """
        if RUNNING.effects is None:
            return super().begin_import(name)
        outside = leave_program()
        outside.callback(self.shared.add_imported, name, ())
        return outside.close

    @override
    def verify(self, others: Collection[Guards] = ()) -> None:
        """Run the final checks. Raise ModelError if a program wrote files and other code read
        files.

        A program writes to its simulated disk, whereas a property would read the real one. `others`
        are the guards of the code outside the programs.
        """
        super().verify(others)
        block = current_block()
        uses = [guards.trial.causes.get("open") for guards in others]
        if self.has_written and (use := next(filter(None, [*uses, block and block.query]), None)):
            raise ModelError(f"{use}, outside the programs: {UNSEEN_DISK}")

    # ---- addresses -------------------------------------------------------------------------------

    @override
    def note_address_use(self, frame: FrameType) -> None:
        """Allow `id()` in a program, and have the verdict say that other ids were not tried."""
        if (effects := RUNNING.effects) is None:
            super().note_address_use(frame)
        else:
            precision_of(effects).assume(effects.name, ONE_NUMBERING)

    # ---- shared state ----------------------------------------------------------------------------

    @override
    def hole_scope(self) -> Scope:
        """Return the rule that selects the warnings about behaviour that the guards cannot see.

        If all nodes are programs, it omits warnings about what is simulated for them, such as
        `os.environ`.
        """
        return ProgramScope() if self.has_only_programs else super().hole_scope()

    @override
    def order_holes(self) -> list[CodedWarning]:
        if self.has_only_programs:
            self.order_rules = ProgramRules(has_views=False)
        return super().order_holes()

    @override
    def progress(self) -> object:
        """Return a value that changes whenever cached warnings may be out of date.

        With only programs it always changes, since their warnings depend on what steps have read.
        """
        return object() if self.has_only_programs else super().progress()

    @override
    def admit(self, watch: Watch, path: str) -> bool:
        """Return False: a change to shared state, even a cache, is never allowed provisionally."""
        return False


def names_real_files(harmless: str) -> bool:
    """Return whether a function that the model declares harmless opens files or databases."""
    return uses_files(harmless) or harmless.startswith("sqlite3.")


def leave_program() -> ExitStack:
    """Restore the real functions, sockets and globals until the returned `ExitStack` is closed.

    Forbidden calls stay forbidden meanwhile.
    """
    effects: Any = RUNNING.effects
    undo = ExitStack()
    # Take out the stubs, and then the virtual members of the module `socket`.
    undo.callback(effects.definition.stubs.__enter__)
    effects.definition.stubs.__exit__()
    undo.callback(vars(socket).update, {name: getattr(socket, name) for name in REAL_MEMBERS})
    vars(socket).update(REAL_MEMBERS)
    # With no current step, clocks and randomness are the real ones.
    undo.callback(CURRENT.reset, CURRENT.set(None))
    # Globals get their values from import time, in place of this program's own.
    undo.enter_context(effects.references.globals.suspended())
    return undo
