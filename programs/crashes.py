"""A crash in the middle of a program's step: `atomic_handlers=False`, and the warning without it.

A step may reply and then save, even with an `await` between the two, since `drain` need not
suspend. `model/compiler/faults/cuts.py` asks for a *cut* call, and crashes the node afterwards.
Where that call is cut is one of its choices: just before or just after any lasting effect.

No exception could stop the step there. Tasks catch it, and it would enter `finally` blocks that no
execution reaches. So the step runs to its usual end, and then all that can outlast it is put back:
the attributes, globals, files and sends. The loop is not, but it never runs again.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Any

from roamcheck.nodes.class_node import Effects
from roamcheck.nodes.sends import Cut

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
        self.text = text
        loop = program._loop
        self.notes = [*effects.sends]
        self.outbox = [*loop.kernel.outbox]
        self.durable = durable_values(program, effects.references)
        with effects.references.globals.applied(None):  # which moves them into the loop
            self.fields = {name: vars(loop)[name] for name in LOOP_FIELDS if name in vars(loop)}
            self.savepoint = self.save_data()

    def save_data(self) -> DataSavepoint:
        loop = self.program._loop
        # A property may query a database, and would find later commits in its write-ahead log.
        files = loop.disk and (loop.disk.root, loop.disk.logs, *map(vars, loop.disk.logs))
        containers = COPIES.hold(self.program).globals
        return DataSavepoint((self.program, files, loop.globals, containers, loop.failed))

    def restore(self) -> None:
        """Put the program's data back. Refuse a durable attribute that cannot be."""
        fields = vars(self.program._loop)
        references = self.effects.references
        with references.globals.applied(None):
            # Nothing may be freed by this, since its finalizer would run after the crash.
            kept = self.save_data(), self.savepoint, {**fields}
            COPIES.hold(self.program).earlier_lives.append(kept)
            self.savepoint.roll_back()
            for name in LOOP_FIELDS:
                fields.pop(name, None)
            # The mark keeps a running program from being restored by way of this call.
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
            vars(effects)["pick_overlap"] = lambda: 0  # a pause would only repeat this outcome

    @contextmanager
    def watching(self) -> Iterator[None]:
        yield
        if self.moment is not None:
            self.effects.unguarded(self.moment.restore)


class LateSaves:
    """Warns if a step sends and then saves, since the search never crashes it between the two."""

    def __init__(self, program: Any, effects: Effects, option: str) -> None:
        self.program = program
        self.effects = effects
        self.option = option
        self.sent_at: str | None = None  # the line of the first send
        self.durable: dict[str, DurableValue] = {}  # at that send

    @contextmanager
    def around(self, effect: Effect) -> Iterator[None]:
        yield
        unguarded = self.effects.unguarded
        if effect == "send" and self.sent_at is None:
            self.sent_at = unguarded(current_line)
            self.durable = unguarded(durable_values, self.program, self.effects.references)
        elif effect == "disk write" and self.sent_at is not None:
            self.warn(f"writes to its disk{unguarded(current_line)}")

    @contextmanager
    def watching(self) -> Iterator[None]:
        with watched_by(self):
            yield
        if self.durable:
            self.effects.unguarded(self.compare_durable)

    def compare_durable(self) -> None:
        for name, value in durable_values(self.program, self.effects.references).items():
            if not value.equals(self.durable[name]):
                self.warn(f"changes the durable self.{name}")

    def warn(self, save: str) -> None:
        self.effects.precision.warnings.setdefault(
            LATE_SAVE.format(type(self.program).__qualname__),
            f"{self.effects.name} sends{self.sent_at} and then {save} in the same step, so no crash"
            f" between the two was tried; save first, or set {self.option}",
        )


def crash_watch(program: Any, effects: Effects) -> AbstractContextManager[None]:
    """Return the innermost context of a step: the program's globals and hashes are in place."""
    if isinstance(cutter := WATCHER.value, Cutter):
        return cutter.watching()
    option = precision_of(effects).surroundings.missing_options.get(effects.name)
    return UNWATCHED if option is None else LateSaves(program, effects, option).watching()


def run_cut_step(effects: Effects, node: Any, handle: Callable[[], bool]) -> bool:
    """Call `handle`. If its choices cut it, the sends are those until then, and a `Cut`."""
    if type(node).durable:
        precision_of(effects).assume(effects.name, JOINT_ASSIGNMENTS)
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
