"""Observe the draws and set orders of code that runs outside a step.

`Reads` watches the model's function, for `built_nodes.py`. It also watches the user's top-level
code, and tells `ImportFlow` what the source cannot show: what a library has read, and which keys
were tied. The import of a library is not watched, since that would take tenths of a second.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import islice, pairwise
from opcode import opname
from random import Random
from traceback import walk_stack
from types import CodeType, FrameType
from typing import Any, override

from roamcheck.nodes.analysis.import_values import OBSERVED, PICKED, SET_ORDER, TIE
from roamcheck.nodes.analysis.origins import Origin, location, origin_of, top_level
from roamcheck.nodes.analysis.usage import Read, Usage
from roamcheck.nodes.errors import require_ctypes
from roamcheck.nodes.support import observer
from roamcheck.nodes.support.tracers import tracer_restored
from roamcheck.nodes.values.set_slots import intercepted, listen, plain_iterator
from roamcheck.nodes.values.sets import has_fixed_hash, usage_of
lazy from roamcheck.nodes.analysis.operands import Operands, operand_count, operands_in

from .barrier import install_audit_hook, public_name
from .external import RANDOM_METHODS, external_call, only_varies, reads_clock
from .reachability import GLOBAL_RANDOM
lazy from .seeds import has_fixed_seed, is_written, seed_of

MACHINE = {"getpid": "os.getpid", "gethostname": "socket.gethostname", "uname": "os.uname"}
SORTERS = ("min", "max", "sorted", "sort")
# These read sets while they define a class or compile a pattern, and no result shows the order.
DEFINERS = {"abc", "annotationlib", "attr", "dataclasses", "enum", "functools", "inspect"}
DEFINERS |= {"pydantic", "re", "typing", "typing_extensions", "unittest", "_weakrefset"}
# The seeds that a model's function has given to the `random` module. They stay in effect, but a
# later model in this process does not have them when it is checked alone.
LEFT_SEEDS: set[object] = set()
# The namespaces of the user's modules that have given `random` a fixed seed, by name. Under None is
# that of the latest model's function, if the function has done so.
SEEDING: dict[str | None, dict[str, Any]] = {}


class Reads(observer.Watcher):
    """Records each read of something that differs between processes, with the user's line."""

    role = "varying reads"

    def __init__(self, watches_calls: bool = True) -> None:
        self.watches_calls = watches_calls  # or else only top-level code, and what it calls
        self.found: dict[tuple[str, str], bool] = {}  # by cause and place: must a rerun repeat it?
        self.code: dict[CodeType, dict[str, Any]] = {}  # the user's that has run, with its globals
        self.largest_set = 0
        self.has_readings = False  # of a clock, or of `MACHINE`
        self.has_draws = False
        self.is_seeded: dict[Random, bool] = {}
        self.states: dict[Random, Any] = {}  # of the generators, before their first use
        self.imports: list[FrameType] = []  # the running frames of imports and top-level code
        self.is_on = watches_calls  # during an import, only in the user's top-level code
        self.calls: dict[CodeType, dict[int, Operands]] = {}  # those with keywords, by offset
        self.rankings: list[tuple[set[str], str, list[Any]]] = []  # see `record_keys`

    @tracer_restored()
    def run[T](self, function: Callable[[], T]) -> T:
        """Return `function()`, and watch it."""
        prepare_to_watch()
        if self.watches_calls:
            SEEDING.pop(None, None)
        # These calls are too common to report to the watchers of handlers, so they are taken back.
        added = {*MACHINE, *SORTERS, "hash"} - observer.C_NAMES
        observer.C_NAMES.update(added)
        try:
            listener = self.on_set_read if self.is_on else None
            result: T = observer.watched(self, intercepted, listener, function)
            return result
        finally:
            observer.C_NAMES.difference_update(added)
            for causes, sorter, keys in self.rankings:
                if has_tie(sorter, keys):
                    causes.add(TIE)

    @override
    def on_start(self, code: CodeType, frame: FrameType) -> None:
        is_top_level = code.co_name == "<module>" and not code.co_filename.startswith("<")
        if is_top_level or code.co_name == "_find_and_load":
            if frame not in self.imports:
                self.imports.append(frame)
                OBSERVED.pop(code.co_filename, None)  # the file may have been edited
                observer.request(code, observer.EXITS)
                self.switch()
        elif not self.is_on:
            observer.ignore(code)
        if self.is_on:
            observer.request(code, observer.CALLS)
            if not self.imports and origin_of(frame.f_globals) is Origin.USER:
                self.code[code] = frame.f_globals

    @override
    def on_exit(self, code: CodeType, frame: FrameType, result: object) -> None:
        if self.imports and frame is self.imports[-1]:
            self.imports.pop()
            self.switch()

    def switch(self) -> None:
        """Watch or pause, as the innermost import requires."""
        self.is_on = self.watches_calls
        if self.imports:
            self.is_on = origin_of(self.imports[-1].f_globals) is Origin.USER
        listen(self.on_set_read if self.is_on else None)
        if self.is_on:
            observer.switch_all_on()

    @override
    def on_c_call(self, frame: FrameType, function: Any, first: object) -> None:
        if not self.is_on:
            return
        name, owner = function.__name__, getattr(function, "__self__", None)
        if name in SORTERS:
            if self.imports and origin_of(frame.f_globals) is Origin.USER:
                self.record_keys(frame, name)
        elif name == "hash":
            if is_hashed_text(frame, first):
                self.note(frame, "hash")
        elif name in RANDOM_METHODS and isinstance(owner, Random):
            self.on_generator(frame, owner, name)
        elif name in MACHINE:
            self.note(frame, MACHINE[name])
        elif (cause := external_call(frame, function)) and only_varies(cause):
            self.note(frame, cause)

    def on_generator(self, frame: FrameType, generator: Random, method: str) -> None:
        """Record a call of `seed`, or else a draw, which counts unless the seed is fixed."""
        is_global = generator is GLOBAL_RANDOM
        if method == "seed":
            seed = frame.f_locals.get("a")
            is_fixed = not self.has_readings or (is_written(seed) and seed != os.getpid())
            self.is_seeded[generator] = seed is not None and is_fixed
            if is_global:
                (LEFT_SEEDS.discard if self.imports else LEFT_SEEDS.add)(seed)
                is_shared = self.is_seeded[generator] and (is_written(seed) or not self.has_draws)
                if is_shared and (frames := user_frames(frame)):
                    namespace = (self.imports or frames[:1])[-1].f_globals
                    SEEDING[namespace.get("__name__") if self.imports else None] = namespace
            return
        if generator not in self.is_seeded:
            self.states[generator] = generator.getstate()
            self.is_seeded[generator] = self.was_seeded(generator)
        if not self.is_seeded[generator]:
            self.on_draw(frame, generator)

    def was_seeded(self, generator: Random) -> bool:
        """Return whether a generator that is older than this run has a fixed seed."""
        seed, _ = seed_of(generator) or (None, None)
        return has_fixed_seed(generator) and not (generator is GLOBAL_RANDOM and seed in LEFT_SEEDS)

    def on_draw(self, frame: FrameType, generator: Random) -> None:
        self.note(frame, "random.random")

    def on_set_read(self, source: Any, frame: FrameType, read: int) -> Iterator[Any] | None:
        """Record a read of a set whose order may matter. This is a `SetListener`."""
        if top_level(str(frame.f_globals.get("__name__"))) in DEFINERS:
            return None
        # The source shows what top-level code itself does with a set.
        origin = origin_of(frame.f_globals)
        if origin is Origin.CHECKER or (self.imports and origin is Origin.USER):
            return None
        members = [*plain_iterator(source)]
        int_hash: object = int.__hash__
        if all(type(each).__hash__ is int_hash or has_fixed_hash(each) for each in members):
            return None
        if user_frames(frame) is None or usage_of(frame, members, read) is Usage.FREE:
            return None
        takes_first = read == Read.POP or "next" in frame.f_code.co_names
        self.note(frame, PICKED if self.imports and takes_first else SET_ORDER)
        self.largest_set = max(self.largest_set, len(members))
        return self.ordered(members)

    def ordered(self, members: list[Any]) -> Iterator[Any] | None:
        """Return a set's members in the order to use, or None for Python's."""
        return None

    def note(self, frame: FrameType, cause: str) -> None:
        """Record a read that `frame` makes, if it works for the user's code."""
        if (frames := user_frames(frame)) is None:
            return
        caller, callee = frames
        is_order = cause in (SET_ORDER, PICKED)
        # A time or a process ID is no draw, though a seed may come from it.
        is_reading = reads_clock(cause) or cause in MACHINE.values()
        self.has_readings |= is_reading
        self.has_draws |= not (is_order or is_reading)
        if callee is not None and not is_order and not reads_clock(cause):
            cause = public_name(callee).replace("random.Random.", "random.")
        if self.imports:
            if callee is not None or cause.startswith("random."):
                causes_at(caller).add(cause if is_order else f"{cause}()")
        elif not is_reading:
            # A library may read a set only once, to fill a cache.
            must_recur = callee is None or not is_order
            self.found[cause, location(caller.f_code, caller.f_lineno)] = must_recur

    def record_keys(self, frame: FrameType, sorter: str) -> None:
        """Wrap the `key` that `frame` is passing to one of `SORTERS`, to collect its results."""
        code = frame.f_code
        if opname[code.co_code[frame.f_lasti]] != "CALL_KW":
            return
        if code not in self.calls:
            self.calls[code] = operands_in(code, lambda each: each.opname == "CALL_KW")
        call = self.calls[code][frame.f_lasti]
        *values, names = call.read(frame, operand_count(call.instruction))
        key = dict(zip(reversed(names), reversed(values), strict=False)).get("key")
        if key is None:
            return
        keys: list[Any] = []

        def recording_key(member: object) -> object:
            keys.append(key(member))
            return keys[-1]

        call.replace(frame, len(names) - names.index("key") + 1, key, recording_key)
        self.rankings.append((causes_at(frame), sorter, keys))


def has_seeded_random() -> bool:
    """Return whether the model's function, or a module that is still loaded, has seeded `random`.

    Every real process then draws the same sequence.
    """
    return any(
        name is None or getattr(sys.modules.get(name), "__dict__", None) is namespace
        for name, namespace in SEEDING.items()
    )


def prepare_to_watch() -> None:
    """Install what `Reads` needs. Raises EngineSetupError or Unwatchable."""
    require_ctypes()
    observer.require_tools()
    install_audit_hook()  # before our own use of ctypes can be taken for the host's
    # The first `listen` may import ctypes, and the watcher listens again at each import.
    intercepted(None, bool)


def watched_import[T](load: Callable[[], T]) -> T:
    """Return `load()`, and enter in `OBSERVED` what the user's top-level code reads meanwhile."""
    return Reads(watches_calls=False).run(load)


def user_frames(frame: FrameType) -> tuple[FrameType, FrameType | None] | None:
    """Return the user's frame for which `frame` works, and the library's frame that it called.

    Return None if `frame` works for the checker or for a log.
    """
    callee = None
    for caller, _ in walk_stack(frame):
        origin = origin_of(caller.f_globals)
        if origin in (Origin.CHECKER, Origin.DIAGNOSTIC):
            break
        if origin is not Origin.USER:
            callee = caller
        # Skip generated code: the wrappers of networkx, and a dataclass's `__init__`.
        elif "__name__" in caller.f_globals and "__create_fn__" not in caller.f_code.co_qualname:
            return caller, callee
    return None


def causes_at(frame: FrameType) -> set[str]:
    """Return the entry of `OBSERVED` for the expression that `frame` is evaluating."""
    _, line, _, column = next(islice(frame.f_code.co_positions(), frame.f_lasti // 2, None))
    return OBSERVED.setdefault(frame.f_code.co_filename, {}).setdefault((line, column), set())


def is_hashed_text(frame: FrameType, value: object) -> bool:
    """Return whether the user's code calls `hash(value)` for a number that varies by process."""
    is_text = type(value) in (str, bytes, tuple) and not has_fixed_hash(value)
    is_users = origin_of(frame.f_globals) is Origin.USER
    return is_text and is_users and frame.f_code.co_name != "__hash__"


def has_tie(sorter: str, keys: list[Any]) -> bool:
    """Return whether the order of its input decided the result of a call with these keys."""
    with suppress(Exception):  # the keys are the user's objects
        ranked = sorted(keys)
        deciding = {"min": ranked[:2], "max": ranked[-2:]}.get(sorter, ranked)
        return not all(lower < higher for lower, higher in pairwise(deciding))
    return True
