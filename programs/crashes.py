"""A crash in the middle of a program's step: `atomic_handlers=False`, and the warning without it.

A step may reply and then save, even with an `await` between the two, since `drain` need not
suspend. `model/compiler/faults/cuts.py` asks for a *cut* call, and crashes the node afterwards.
Where that call is cut is one of its choices: just before or just after any lasting effect.

No exception could stop the step there. Tasks catch it, and it would enter `finally` blocks that no
execution reaches. So the step runs to its usual end, and then all that can outlast it is put back:
the attributes, globals, files and sends. The loop is not, but it never runs again.

`effects.sends` has the *notes*, which are messages to monitors; what sockets write waits in the
kernel's `outbox` until the step ends.

Sockets, disks and notes enclose each lasting effect in the `around` of the step's watcher, which is
a `Cutter` or a `LateSaves`.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Any

from roamcheck.nodes.class_node import Effects
from roamcheck.nodes.sends import Cut
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .runtime.discarded import COPIES
from .runtime.frames import place_in, running_frames
from .runtime.lasting import UNWATCHED, WATCHER, Effect, watched_by
from .runtime.precision import precision_of
from .savepoint import DataSavepoint, DurableValue, durable_values

# A call has a limited number of choices. After each so many moments, a choice covers one more.
MOMENTS_PER_WIDENING = 16
LOOP_FIELDS = ("disk", "draws", "globals", "failed")  # those that matter after a crash
LATE_SAVE = "late save of {}"  # the kind of warning, by class of program
JOINT_ASSIGNMENTS = (
    "no crash of {} separates two changes of durable attributes, unless a send, note or disk write"
    " does"
)


class Moment:
    """All that a crash would leave of a running program."""

    def __init__(self, program: Any, effects: Effects, text: str) -> None:
        self.program = program
        self.effects = effects
        self.text = text  # for the trace, such as "after its send at server.py:12"
        loop = program._loop
        self.notes = [*effects.sends]
        self.outbox = [*loop.kernel.outbox]
        self.durable = durable_values(program, effects.references)  # to verify `restore`
        # Swapping the program's globals out stores them in `loop.globals`, where they can be saved.
        with effects.references.globals.applied(None):
            self.fields = {name: vars(loop)[name] for name in LOOP_FIELDS if name in vars(loop)}
            self.savepoint = self.save_data()

    def save_data(self) -> DataSavepoint:
        """Record the present contents of the attributes, files, globals and failed tasks.

        A savepoint does not look into the loop, so the parts that matter are listed here.
        """
        loop = self.program._loop
        # A property may query a database, and would find later commits in its write-ahead log.
        files = loop.disk and (loop.disk.root, loop.disk.logs, *map(vars, loop.disk.logs))
        # The program's own versions of global containers.
        containers = COPIES.hold(self.program).globals
        return DataSavepoint((self.program, files, loop.globals, containers, loop.failed))

    def restore(self) -> None:
        """Put the program's data back. Refuse a durable attribute that cannot be."""
        fields = vars(self.program._loop)
        references = self.effects.references
        with references.globals.applied(None):
            # Nothing may be freed by this, since its finalizer would run after the crash.
            kept = self.save_data(), self.savepoint, {**fields}
            # Kept alive, but outside the state.
            COPIES.hold(self.program).earlier_lives.append(kept)
            self.savepoint.roll_back()
            for name in LOOP_FIELDS:  # also drops what came later, such as a first disk
                fields.pop(name, None)
            # Nothing reads `is_cut`. It only makes this state differ from that of any running
            # program, which could otherwise be restored by repeating this call.
            fields.update(self.fields, is_cut=True)
        for name, value in durable_values(self.program, references).items():
            if not (value.is_readable and value.equals(self.durable[name])):
                self.effects.refuse(
                    f"cannot crash {self.text}: the durable self.{name} holds an iterator or a C"
                    " object, whose later changes cannot be undone; use plain data or a file"
                )


class Cutter:
    """Chooses the moment at which one call is cut."""

    def __init__(self, program: Any, effects: Effects) -> None:
        self.program = program
        self.effects = effects
        self.moment: Moment | None = None
        self.is_in_effect = False
        self.passed = 0  # moments
        self.decided = 0  # the moments that the choices so far cover
        self.chosen = 0  # the number of the moment, from 1

    @contextmanager
    def around(self, effect: Effect) -> Iterator[None]:
        """Offer a crash just before and just after an effect. A nested one is part of the outer."""
        if self.is_in_effect:
            yield
            return
        self.pass_moment(f"before its {effect}")
        self.is_in_effect = True
        try:
            yield
        finally:
            self.is_in_effect = False
        self.pass_moment(f"after its {effect}")

    def pass_moment(self, text: str) -> None:
        """Count a moment at which a crash could come, and save the program if it is chosen.

        The number of moments is not known in advance. So each choice covers the next `width` of
        them: 0 takes none, and n the nth. The width grows, since a call may make only so many
        choices.
        """
        effects = self.effects
        if not self.chosen and self.passed == self.decided:
            width = 1 + self.passed // MOMENTS_PER_WIDENING
            self.decided += width
            if offset := effects.pick(1 + width):
                self.chosen = self.passed + offset
        self.passed += 1
        if self.passed == self.chosen:
            text += effects.unguarded(current_line)
            self.moment = effects.unguarded(Moment, self.program, effects, text)
            # The rest of the step will be undone. To pause it for another input would only repeat
            # this outcome, so that choice is turned off.
            vars(effects)["pick_overlap"] = lambda: 0

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Let the step run to its end, and then go back to the chosen moment, if there is one."""
        yield
        if self.moment is not None:
            self.effects.unguarded(self.moment.restore)


class LateSaves:
    """Warns if a step sends and then saves, since the search never crashes it between the two."""

    def __init__(self, program: Any, effects: Effects, option: str) -> None:
        self.program = program
        self.effects = effects
        self.option = option  # the setting that would try such crashes, for the advice
        self.sent_at: str | None = None  # the line of the first send
        self.durable: dict[str, DurableValue] = {}  # at that send

    @contextmanager
    def around(self, effect: Effect) -> Iterator[None]:
        """Record the durable attributes at the first send, and warn of any later disk write."""
        yield
        unguarded = self.effects.unguarded
        if effect == "send" and self.sent_at is None:
            self.sent_at = unguarded(current_line)
            self.durable = unguarded(durable_values, self.program, self.effects.references)
        elif effect == "disk write" and self.sent_at is not None:
            self.warn(f"writes to its disk{unguarded(current_line)}")

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Watch a step. Assignments report nothing, so durable ones are compared at its end."""
        with watched_by(self):
            yield
        if self.durable:
            self.effects.unguarded(self.compare_durable)

    def compare_durable(self) -> None:
        for name, value in durable_values(self.program, self.effects.references).items():
            if not value.equals(self.durable[name]):
                self.warn(f"changes the durable self.{name}")

    def warn(self, save: str) -> None:
        """Add the warning to the verdict, once for each class. `save` says what came too late."""
        kind = type(self.program)
        warning = CodedWarning(
            Code.SEND_BEFORE_SAVE,
            f"{self.effects.name} sends{self.sent_at} and then {save} in the same step, so no crash"
            f" between the two was tried; save first, or set {self.option}",
            subject=kind.__name__,
        )
        self.effects.precision.warnings.setdefault(LATE_SAVE.format(kind.__qualname__), warning)


def crash_watch(program: Any, effects: Effects) -> AbstractContextManager[None]:
    """Return a context that undoes the end of a cut step, or else warns of late saves.

    It must be the step's innermost one, since it needs the program's globals and hashes in place.
    """
    if isinstance(cutter := WATCHER.value, Cutter):
        return cutter.watching()
    # Only a node that may crash, but not within a step, has an entry.
    option = precision_of(effects).surroundings.missing_options.get(effects.name)
    return UNWATCHED if option is None else LateSaves(program, effects, option).watching()


def run_cut_step(effects: Effects, node: Any, handle: Callable[[], bool]) -> bool:
    """Call `handle`. If its choices cut it, the sends are those until then, and a `Cut`.

    `handle` runs the whole step. The final `Cut` tells the model that the node has crashed, and
    where.
    """
    if type(node).durable:
        precision_of(effects).assume(effects.name, JOINT_ASSIGNMENTS)  # for the verdict to list
    cutter = Cutter(node, effects)
    with watched_by(cutter):
        is_handled = handle()
    if (moment := cutter.moment) is not None:
        effects.sends = moment.notes
        node._loop.kernel.send_all(moment.outbox, effects)
        effects.sends.append(Cut(moment.text))
    return is_handled


def current_line() -> str:
    """Return " at server.py:12", or "" if only asyncio is running, as when it empties a buffer."""
    place = place_in(running_frames(sys._getframe()))
    return f" at {place.line}" if place else ""
