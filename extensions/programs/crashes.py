"""Crash an asyncio program in the middle of a step, for `atomic_handlers=False`.

A step may reply and then save, even with an `await` between the two, since `drain` need not
suspend. A real crash could come between them. So `model/compiler/faults/cuts.py` asks for a *cut*
step, and crashes the node afterwards. The search tries each moment for the cut: just before or just
after each lasting effect. Those effects are sends, disk writes and *notes* (messages to monitors).

An exception cannot stop the step at that moment: tasks would catch it, and `finally` blocks would
run, which a real crash skips. So the step runs to its end. Then its attributes, globals, files and
sends are rolled back. The event loop is not rolled back, but it never runs again. Notes wait in
`effects.sends`, and socket writes in the kernel's `outbox`, until the step ends.

Each lasting effect runs inside the `around` method of the step's watcher. A `Cutter` chooses the
moment. If steps are atomic, a `LateSaves` instead warns of a step that sends and then saves.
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

# The number of choices per step is limited. So the first choices cover one moment each, and later
# choices cover more: one more after every this many moments.
MOMENTS_PER_WIDENING = 16
# The attributes of the event loop that matter after a crash.
LOOP_FIELDS = ("disk", "draws", "globals", "failed")
LATE_SAVE = "late save of {}"  # the key of the warning, one per program class
JOINT_ASSIGNMENTS = (
    "no crash of {} separates two changes of durable attributes, unless a send, note or disk write"
    " does"
)


class Moment:
    """A snapshot of everything that would outlast a crash at one point of a step."""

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
        # Save SQLite's write-ahead logs too. Otherwise a property that queries a database would see
        # commits made after the crash.
        files = loop.disk and (loop.disk.root, loop.disk.logs, *map(vars, loop.disk.logs))
        # The program's own versions of global containers.
        containers = COPIES.hold(self.program).globals
        return DataSavepoint((self.program, files, loop.globals, containers, loop.failed))

    def restore(self) -> None:
        """Roll the program's data back. End the check if a durable attribute cannot be restored."""
        fields = vars(self.program._loop)
        references = self.effects.references
        with references.globals.applied(None):
            # The rollback must free nothing, since a finalizer would then run after the crash.
            kept = self.save_data(), self.savepoint, {**fields}
            # Keep these objects alive, outside the program's state.
            COPIES.hold(self.program).earlier_lives.append(kept)
            self.savepoint.roll_back()
            for name in LOOP_FIELDS:  # also drops fields added later, such as a new disk
                fields.pop(name, None)
            # `is_cut` only makes this state differ from every state of a running program. If the
            # two were equal, the search might restore the running program by replaying this cut
            # step.
            fields.update(self.fields, is_cut=True)
        for name, value in durable_values(self.program, references).items():
            if not (value.is_readable and value.equals(self.durable[name])):
                self.effects.refuse(
                    f"cannot crash {self.text}: the durable self.{name} holds an iterator or a C"
                    " object, whose later changes cannot be undone; use plain data or a file"
                )


class Cutter:
    """Chooses the moment within one step at which the program crashes."""

    def __init__(self, program: Any, effects: Effects) -> None:
        self.program = program
        self.effects = effects
        self.moment: Moment | None = None
        self.is_in_effect = False
        self.passed = 0  # the number of moments so far
        self.decided = 0  # the number of moments that the choices so far cover
        self.chosen = 0  # the moment of the crash, counted from 1; 0 if none is chosen yet

    @contextmanager
    def around(self, effect: Effect) -> Iterator[None]:
        """Offer a crash just before and after an effect, unless it is nested in another effect."""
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
        """Count a moment at which a crash could come, and snapshot the program if it is chosen.

        The number of moments is not known in advance, so each choice covers the next `width`
        moments. Option 0 means no crash among them, and option n a crash at the nth. `width` grows,
        since the number of choices per step is limited.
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
            # The rest of the step will be undone, so pausing it for another input would give the
            # same outcome again. Turn that choice off.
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
        self.durable: dict[str, DurableValue] = {}  # the durable attributes at the first send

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
        """Watch a step. Assignments have no hook, so compare the durable attributes at its end."""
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
    """Return the context in which to run a step, to handle crashes in the middle of that step.

    For a cut step, the context rolls the program back to the crash. Otherwise it may warn if the
    step sends and then saves. Enter it last, since it needs the program's globals and hashes.
    """
    if isinstance(cutter := WATCHER.value, Cutter):
        return cutter.watching()
    # `missing_options` lists the nodes that only a `Crash` move crashes. They need the warning.
    option = precision_of(effects).surroundings.missing_options.get(effects.name)
    return UNWATCHED if option is None else LateSaves(program, effects, option).watching()


def run_cut_step(effects: Effects, node: Any, handle: Callable[[], bool]) -> bool:
    """Run a step that a crash may cut short, and return the result of `handle`, which runs it.

    If the step is cut, only the sends before the crash are kept. A final `Cut` among the sends
    tells the model that the node has crashed, and where.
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
