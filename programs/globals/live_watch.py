"""The guards would make a run on live objects several times slower, yet it must be as isolated.

So only some runs are *watched*, with the profile hook and a full comparison after each step: the
first, each that follows one with new code, and a small share of the rest. All are if the code names
something that only the hook would refuse. Otherwise a long run is watched only until it has met no
new code for a while. The barrier and the stubs stand in every run.

The other runs compare the likeliest globals after each step, and all at their end. A run that has
changed a shared global, or needs an import, is void. It is repeated, watched, once that global is
owned. So a run does not depend on what earlier runs have found.

A run that begins with the very steps of an earlier one *retraces* them: with no hook, and with no
comparison before its end.

A *run on live objects* is one execution from the start, without snapshots, as in `search`. A global
is *shared* until it is *owned*, when each program gets its own version. The *scan* has found the
objects that the code can reach, and keeps a `Watch`, a shallow copy, of each. The *profile hook*
sees every call, to scan new code and refuse real clocks and I/O. The *barrier* stops changes to the
outside world, and *stubs* replace functions such as `time.time`.
"""

from __future__ import annotations

import io
import socket
import sys
from collections.abc import Callable
from itertools import islice
from types import BuiltinFunctionType
from typing import TYPE_CHECKING, Any, TypeVar

from roamcheck.nodes.errors import ModelError, RebuildModel
from roamcheck.nodes.guards.external import is_file
from roamcheck.nodes.guards.purity import Guards
from roamcheck.nodes.guards.shared_state import COST_PER_CALL, is_boilerplate
from roamcheck.nodes.guards.watches import Watch, read_opaque, touched
from roamcheck.nodes.learned import NOTHING_LEARNED, RebuildWith
from roamcheck.nodes.objects.freezing import freeze
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.runtime import ELAPSE
from roamcheck.programs.gaps import note_state
from roamcheck.programs.kinds import is_program_type
from roamcheck.programs.runtime.discarded import COPIES
from roamcheck.programs.runtime.refusals import RUNNING, Refused
from roamcheck.programs.runtime.time.margins import watching_margins

from .ownership import OwnGlobals

if TYPE_CHECKING:
    from roamcheck.model.classes.live import LiveCall

T = TypeVar("T")
STEPS_PER_WATCHED_STEP = 32
WATCHED_STEPS_PER_INSPECTION = 32
MIN_WATCHED_STEPS = 300  # of a watched run, after its last new code
HOOKED_WATCHED_STEPS = 8  # instead, if the hook stays on, and so notices any further new code
MAX_HISTORIES = 1_000_000  # bounds the memory
# The functions of `external.py` that no stub replaces, and that raise no audit event.
UNSERVED = frozenset(
    {"times", "generate_time_safe"}
    | {
        f"{c}{unit}"
        for c in ("clock_gettime", "process_time", "thread_time")
        for unit in ("", "_ns")
    }
)


class VoidRun(RebuildModel):
    """Ends a run that must be repeated. As its base class, it passes the handlers of failures."""


class LiveWatch:
    """Guards the live runs of one network."""

    def __init__(
        self, guards: Guards, shared: OwnGlobals, finish_call: Callable[[Any], bool]
    ) -> None:
        self.finish_call = finish_call  # gives a program the globals that its step has changed
        self.guards = guards
        self.shared = shared
        self.is_watching = False  # the present step
        self.watch_until = 0  # a value of `steps`
        self.is_void = False  # the present run
        self.has_news = True  # whether the last watched run has met new code
        self.needs_hook = False
        self.sees_all_code = False  # whether unwatched steps have the hook too, to notice new code
        # The checksums of the beginnings of runs, all of whose steps the hook has seen here.
        self.histories: set[int | None] = set()
        self.new_histories: list[int | None] = []  # of the present run, which may yet prove void
        self.is_retracing = False  # whether the guards have seen the present step in another run
        self.may_retrace = False  # not if that has made the run void
        self.steps = self.watched_steps = 0
        self.reviewed = 0, 0  # how many of the scan's values and watches `review_scan` has seen
        self.likeliest: list[Watch] = []
        self.positions: set[object] = set()  # of the tasks of the programs that were inspected

    # ---- runs ------------------------------------------------------------------------------------

    def run(self, execute: Callable[[], T]) -> T:
        """Return the result of the first call of `execute` that is not void.

        A repeat is watched beyond the step where the void run ended, so that it meets the cause. If
        an import has changed the globals that programs start from, the whole search restarts.
        """
        guards, shared = self.guards, self.shared
        shared.accept_imports()
        self.review_scan()
        is_due = self.watched_steps * STEPS_PER_WATCHED_STEP <= self.steps
        self.is_watching = is_due or ((self.has_news or self.needs_hook) and not self.sees_all_code)
        executed = len(guards.executed)
        void_length = 0
        self.may_retrace = True
        while True:
            start = self.steps
            self.watch_until = start + void_length + self.watch_length()
            result = self.attempt(execute)
            if shared.is_outdated:
                raise RebuildWith(NOTHING_LEARNED)
            guards.require_unchanged(shared.unswappable, "a program")
            if not self.is_void:
                self.has_news = len(guards.executed) > executed
                if self.sees_all_code and len(self.histories) < MAX_HISTORIES:
                    self.histories.update(self.new_histories)
                return result  # type: ignore[return-value]
            self.is_watching = True
            self.may_retrace = False
            void_length = max(void_length, self.steps - start)

    def watch_length(self) -> int:
        """Return for how many steps a run stays watched after it has last met new code.

        It grows with the search, so that code which only late steps reach is seen in the end.
        """
        if self.sees_all_code:
            return HOOKED_WATCHED_STEPS
        return max(MIN_WATCHED_STEPS, self.steps // STEPS_PER_WATCHED_STEP)

    def attempt(self, execute: Callable[[], T]) -> T | None:
        """Call `execute` once, and set `is_void` if its result or its exception cannot be trusted.

        Meanwhile each step goes through `call`, and each import through `find_spec`. At the end,
        all globals are compared, and the changed ones become owned and get their old values back.
        """
        shared = self.shared
        known = self.knowledge()
        self.is_void = False
        self.new_histories = []
        alarm: Any = self
        sys.meta_path.insert(0, alarm)
        self.guards.live_call = self.call
        try:
            return execute()
        except (Exception, Refused):
            if not self.is_void:
                raise
            return None
        finally:
            self.guards.live_call = None
            self.is_retracing = False
            sys.meta_path.remove(alarm)
            shared.recover()
            shared.own_changes(None)
            shared.is_undiscovered = False
            self.is_void |= self.knowledge() != known

    def knowledge(self) -> tuple[int, int]:
        """Count what changes how steps run: the owned globals, and classes with a constant hash."""
        references: Any = self.shared.references
        return len(self.shared.owned), len(references.hashes.twins)

    def find_spec(self, *_: object, **__: object) -> None:
        """Stop an import in an unwatched step. The module would keep the stubs that it saw.

        Python calls this for each new module, since `attempt` puts this object on `sys.meta_path`.
        """
        if RUNNING.effects is not None and self.shared.running and not self.is_watching:
            self.is_void = True
            raise Refused

    def review_scan(self) -> None:
        """If the scan has grown, decide again how much guarding the steps need.

        `needs_hook` is set once the code can reach a real clock, file or socket. `likeliest` gets
        the watches to compare after each unwatched step: the user's data first, within a budget.
        """
        scan = self.shared.scan
        if self.reviewed == (len(scan.visited), len(scan.watches)):
            return
        values = islice(scan.visited.values(), self.reviewed[0], None)
        self.needs_hook |= any(map(is_unserved, values)) or not UNSERVED.isdisjoint(scan.attributes)
        self.reviewed = len(scan.visited), len(scan.watches)
        self.likeliest = []
        budget = 2 * COST_PER_CALL
        for watch in self.shared.by_priority():
            # Some readers make new objects each time, so that the quick test always fails.
            is_quick = watch.read is not read_opaque and watch.is_untouched()
            if is_quick and watch.cost() <= budget and not is_boilerplate(watch):
                budget -= watch.cost()
                self.likeliest.append(watch)

    # ---- steps -----------------------------------------------------------------------------------

    def call(self, effects: LiveCall, handle: Callable[[], T], where: HandlerCall) -> T:
        """Return `handle()`, which is one call of a node, with its stubs.

        `effects` is the record of that call, and `where` names it in messages. The globals are
        compared even if it raises, since another program's change may be the cause. A ModelError is
        kept as the refusal of the model, or voids an unwatched run, unless the step has only asked
        for a more precise clock (`precision.needed`).
        """
        if where.event == ELAPSE:  # it moves a clock, and runs none of the user's code
            return handle()
        if self.is_retracing and self.may_retrace:
            return self.retrace(effects, handle)
        self.steps += 1
        if self.is_watching and self.steps > self.watch_until:
            self.review_scan()
            self.is_watching = self.needs_hook and not self.sees_all_code
        executed = len(self.guards.executed)
        is_hooked = self.is_watching or self.sees_all_code
        try:
            with effects.definition.stubs, watching_margins(effects.name):
                result = self.guards.run(handle, effects.refuse) if is_hooked else handle()
        except Exception as error:
            if isinstance(error, ModelError) and not effects.precision.needed:
                self.is_void |= not self.is_watching  # the guards word it better
                if not self.is_void:  # the caller might take it for a reason to leave this run
                    self.guards.refusal = self.guards.refusal or f"{where}: {error}"
            self.compare(effects.node, where)
            raise
        if len(self.guards.executed) > executed:
            self.is_watching = True
            self.watch_until = max(self.watch_until, self.steps + self.watch_length())
        self.compare(effects.node, where)
        if is_hooked and is_program_type(type(effects.node)):
            self.inspect(effects)
        return result

    def retrace(self, effects: LiveCall, handle: Callable[[], T]) -> T:
        """Take a step that has passed the guards before. If it now fails, they must see why."""
        try:
            with effects.definition.stubs:
                return handle()
        except Exception:
            self.is_void = True
            raise VoidRun from None

    def compare(self, node: Any, where: object) -> None:
        """Raise VoidRun if a step has changed a shared global, or ModelError if it may not.

        A watched step compares all globals. Any other does so only if a likely one has changed.
        """
        shared = self.shared
        if self.is_watching:
            self.watched_steps += 1
            owned = len(shared.owned)
            self.finish_call(node)
            self.guards.after_call(where)
            self.is_void |= len(shared.owned) > owned
        elif touched(self.likeliest):
            shared.own_changes(None)
            self.guards.require_unchanged(shared.unswappable, where)
            self.is_void |= shared.is_undiscovered
        if self.is_void:
            raise VoidRun

    def inspect(self, effects: LiveCall) -> None:
        """Look at a program's state as `check` does at each, if its tasks wait in new places.

        A live run takes no snapshots, so it would miss the sets and the gaps of the model that they
        reveal. They are slow, so at known places only an occasional one is taken.
        """
        node = effects.node
        position = effects.name, frozenset(map(task_position, COPIES.tasks_of(node).values()))
        is_due = self.is_watching and not self.watched_steps % WATCHED_STEPS_PER_INSPECTION
        if position not in self.positions or is_due:
            self.positions.add(position)
            # This finds the sets, whose members then get a constant hash.
            freeze(node, effects.references, ignore=type(node).ignore, lenient=True)
            note_state(effects.definition, node)


def task_position(task: Any) -> object:
    """Return the code and instruction at which a task's outermost coroutine waits, or None."""
    frame = getattr(task.get_coro(), "cr_frame", None)
    return frame and (frame.f_code, frame.f_lasti)


def is_unserved(value: Any) -> bool:
    """Return whether a value is a real clock, socket or input file that an import has stored."""
    kind = type(value)
    if kind is BuiltinFunctionType:
        return value.__name__ in UNSERVED
    if issubclass(kind, io.IOBase):
        return is_file(value)
    return issubclass(kind, socket.SocketType)
