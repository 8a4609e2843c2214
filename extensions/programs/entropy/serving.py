"""Redirect a checked program's calls for randomness, UUIDs and the time while its step runs.

A stub only replaces a module's attribute, so it misses a reference taken at import time, such as
`default_factory=time.time`. This module therefore patches the function objects themselves. A
`Change` is one patch, and `Redirections` is a context that applies several and then undoes them.

Invariants:

* Every thread sees the patches, so a replacement gives the real result unless the caller is a
  program. Only for a program does `current_draws` return the step's source of random values.
* A property (a condition that the user checks) reads the programs' virtual clocks, through
  `current_observer`, but gets no other replacement.
* A stub that the user has declared for a module's function takes precedence.
"""

from __future__ import annotations

import asyncio
import builtins
import gc
import os
import random
import ssl
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from functools import cache, partial
from types import BuiltinFunctionType, FrameType
from typing import Any, override
from weakref import WeakSet, ref

from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.entropy.draws import RUNNING, SOURCES, Draws, current_draws, outside_caller
from roamcheck.nodes.entropy.generators import NATIVE, NATIVE_METHODS, generator_changes
from roamcheck.nodes.entropy.identifiers import random_bytes, uuid_changes
from roamcheck.nodes.guards.reachability import GLOBAL_RANDOM
from roamcheck.nodes.handlers import MAY_BRANCH
from roamcheck.nodes.learned import SettingKey
from roamcheck.nodes.support.redirection import (
    DEFINITION,
    Change,
    Redirections,
    attribute_change,
    class_change,
    fields_of,
    native_change,
    unredirected,
)
from roamcheck.programs.runtime.fidelity import is_faithful
from roamcheck.programs.runtime.object_ids import ID_STUB, own_id
from roamcheck.programs.runtime.time.functions import CLOCKS, CONVERSIONS, DATE_METHODS, TIME_STUBS
from roamcheck.programs.runtime.time.readings import ABSOLUTE, current_observer
from roamcheck.programs.runtime.time.uses import module_of

BYTES = ("os.urandom", "os.getrandom", "ssl.RAND_bytes")
TIMES = tuple(f"time.{name}{unit}" for name in CLOCKS for unit in ("", "_ns"))
TIMES += tuple(f"time.{name}" for name in CONVERSIONS)
MODULES = {"os": os, "ssl": ssl, "time": time}
# The random and date functions that this module replaces, by the names that the guards use.
SERVED = frozenset(
    {*BYTES, *(f"random.{name}" for name in NATIVE_METHODS)}
    | {f"{kind}.{name}" for kind in ("date", "datetime") for _, name, _, _ in DATE_METHODS}
)
STUBS_IN_USE: set[str] = set()  # avoids recursion if a stub calls the function it replaces
SOURCES.append(f"{__spec__.parent}.")


class ProgramDraws(Draws):
    """The draws of one step of a program, whose loop keeps their state."""

    def __init__(self, effects: Any) -> None:
        super().__init__(effects)
        self.choosing_events = MAY_BRANCH
        self.count_name, self.generator_name = "draws", "generator"
        self.has_copied_generators = False
        self.harmless = effects.definition.guards.declared
        self.kept = vars(effects.node._loop)
        self.clock = effects.node._loop.clock

    @override
    def serves(self, frame: FrameType, name: str) -> bool:
        # Our event loop counts as the program, since it may call `uuid4` as an executor's job.
        is_program = module_of(frame).startswith((roles.PROGRAMS, roles.OWN_PROGRAMS))
        origin = origin_of(frame.f_globals)
        return is_program or origin not in (Origin.CHECKER, Origin.DIAGNOSTIC)

    @override
    def select[T](self, options: Sequence[T], is_partly_tried: bool) -> T:
        self.effects.definition.precision.drawing.add(self.effects.name)
        return super().select(options, is_partly_tried)

    @override
    def has_feature(self, feature: SettingKey) -> bool:
        return is_faithful(feature)

    @override
    def may_seed_vary(self) -> bool:
        readings = self.clock.readings
        return self.has_fresh_value or (readings.detail >= ABSOLUTE and readings.may_be_read())

    @override
    def nanoseconds(self) -> int:
        self.clock.readings.need_absolute()
        return int(self.clock.time.now)


def call_by_path(path: str, real: Any, /, *arguments: Any, **options: Any) -> Any:
    """Handle a call of a patched C function, made through a reference that bypassed any stub.

    `path` is the function's name, such as "time.time", and `real` is an unpatched copy. A program
    gets the user's stub if there is one, and otherwise its virtual clock or repeatable bytes.
    """
    if path in TIMES and (observer := current_observer()) is not None:
        return observer.call(path, partial(real, **options), *arguments)
    # The `harmless` setting makes functions real by name, so pass no name for a clock. A program
    # must see the same virtual clock as its properties.
    draws = current_draws("" if path in TIMES else path)
    # The checker's own code gets the real time, since it may measure how long a step takes.
    if draws is None or (
        path in TIMES and module_of(outside_caller()[0]).startswith(roles.MACHINERY)
    ):
        return real(*arguments, **options)
    program = draws.effects.node
    if path in type(program).stubs and path not in STUBS_IN_USE:
        module, name = path.split(".")
        STUBS_IN_USE.add(path)
        try:
            return getattr(MODULES[module], name)(*arguments, **options)
        finally:
            STUBS_IN_USE.remove(path)
    if path in TIMES:
        return TIME_STUBS[path](program, *arguments, **options)
    return random_bytes(draws, *arguments, **options)


@cache
def fixed_changes() -> list[Change]:
    """Return the patches that every model needs: of `random`, `uuid`, dates, clocks and bytes."""
    return [*generator_changes(), *uuid_changes(), *clock_changes(), *function_changes(BYTES)]


@cache
def clock_changes() -> list[Change]:
    dates = [class_change(kind, {name: method}) for kind, name, _, method in DATE_METHODS]
    return [*dates, *function_changes(TIMES)]


def function_changes(paths: Iterable[str]) -> Iterator[Change]:
    for path in paths:
        if type(function := ORIGINALS[path]) is BuiltinFunctionType:
            yield native_change(function, partial(call_by_path, path, unredirected(function)))


# Save the original functions at import: by the first step, stubs have replaced them.
ORIGINALS = {
    path: getattr(MODULES[path.split(".")[0]], path.split(".")[1], None)
    for path in (*BYTES, *TIMES)
}


class BoundMethods:
    """The patches for bound C methods that code has stored, such as `now = datetime.now`.

    Each access of a C method creates a new bound object, which a patch of the class does not
    affect. So the heap is searched for such objects, once for each class of program. A method that
    is bound during a step already is the replacement.
    """

    def __init__(self) -> None:
        """Record each method's C definition, by which its bound objects can be recognized."""
        self.searched_for: WeakSet[type] = WeakSet()
        self.changes: dict[int, Change] = {}  # by the address of the patched method
        self.redirections = Redirections(())  # `changes` plus `fixed_changes()`
        self.of_clocks = Redirections(())  # only the patches of clocks and dates
        samples = [original.__get__(None, owner) for owner, _, original, _ in DATE_METHODS]
        samples += [NATIVE[name].__get__(GLOBAL_RANDOM) for name in NATIVE_METHODS]
        self.definitions = {fields_of(sample)[DEFINITION] for sample in samples}
        self.names = {sample.__name__ for sample in samples}

    def search(self, kind: type, reachable: Iterable[object]) -> None:
        """Find the stored bound methods on the heap, and put their patches in `redirections`.

        This runs before the first step of the program class `kind`. `reachable` lists the objects
        that the model refers to, since `gc.freeze` may hide them from `gc.get_objects`.
        """
        self.searched_for.add(kind)
        # Briefly hold the known methods only weakly, so that unused methods are freed. Patches left
        # from earlier checks would slow down each step.
        earlier = [(ref(each.owner), each._replace(owner=None)) for each in self.changes.values()]
        self.changes.clear()
        self.of_clocks = Redirections(clock_changes())
        self.redirections = Redirections(fixed_changes())
        for reference, change in earlier:
            if (method := reference()) is not None:
                self.changes[id(method)] = change._replace(owner=method)
        methods = [each for each in gc.get_objects() if type(each) is BuiltinFunctionType]
        for method in (*methods, *reachable, *vars(random).values()):
            if type(method) is not BuiltinFunctionType or method.__name__ not in self.names:
                continue
            if fields_of(method)[DEFINITION] in self.definitions and id(method) not in self.changes:
                replacement = partial(call_method, method.__self__, method.__name__)
                self.changes[id(method)] = native_change(method, replacement)
        self.redirections = Redirections([*fixed_changes(), *self.changes.values()])
        dates = [
            c
            for c in self.changes.values()
            if getattr(c.owner, "__name__", "") not in NATIVE_METHODS
        ]
        self.of_clocks = Redirections([*clock_changes(), *dates])


def call_method(owner: Any, name: str, /, *arguments: Any, **options: Any) -> Any:
    """Forward a call of a stored bound method to the replacement that its class now has.

    `owner` is a class for `datetime.now`, and a generator for `random.random`. A subclass's
    override is skipped, since the stored method belonged to the base class.
    """
    if isinstance(owner, type):
        base = next(kind for kind, known, _, _ in DATE_METHODS if known == name)
        return vars(base)[name].__get__(None, owner)(*arguments, **options)
    return NATIVE_METHODS[name](owner, *arguments, **options)


BOUND_METHODS = BoundMethods()


def call_for_loop(real: Callable[[], object]) -> object:
    """Replace `get_running_loop`, so that a property can call `.time()` though no loop runs."""
    observer = current_observer()
    wants_time = "time" in sys._getframe(1).f_code.co_names
    return (observer.loop() if observer and wants_time else None) or real()


def call_other_clock(path: str, real: Callable[..., Any], *arguments: Any) -> Any:
    """Call `clock_gettime` or the like, but let the observer handle a call from a property.

    Programs have these clocks only through a stub, so a property must not read the real ones.
    """
    observer = current_observer()
    return real(*arguments) if observer is None else observer.call(path, real, *arguments)


@cache
def property_redirections() -> Redirections:
    """Return the patches that properties need, but steps do not."""
    answers: dict[Any, Callable[..., Any]] = {
        getattr(time, name, None): partial(call_other_clock, f"time.{name}")
        for name in ("clock_gettime", "clock_gettime_ns")
    }
    answers |= dict.fromkeys((asyncio.get_running_loop, asyncio.get_event_loop), call_for_loop)
    return Redirections(
        native_change(function, partial(answer, unredirected(function)))
        for function, answer in answers.items()
        if type(function) is BuiltinFunctionType
    )


def with_observed_clocks(function: Callable[..., Any], *arguments: object) -> Any:
    """Return `function(*arguments)`, with its calls of clocks redirected to `current_observer`.

    Randomness is not patched, so the guards still catch a property that draws random values. If a
    step has already patched the clocks, those patches are reused, so that they stay in place
    afterwards.
    """
    clocks = nullcontext() if BOUND_METHODS.redirections.depth else BOUND_METHODS.of_clocks
    with clocks, property_redirections():
        return function(*arguments)


@contextmanager
def own_entropy(effects: Any) -> Iterator[None]:
    """Apply the patches during the step that `effects` records. Enter this inside `Loop.running`.

    If an earlier search found that the program depends on object addresses, also make `id` return
    repeatable numbers, unless the user has stubbed `id`.
    """
    kind = type(effects.node)
    if kind not in BOUND_METHODS.searched_for:
        reachable = effects.definition.guards.shared.scan.visited.values()
        effects.unguarded(BOUND_METHODS.search, kind, reachable)
    draws = ProgramDraws(effects)
    clock = draws.clock
    has_own_ids = clock.precision.limit((clock.name, "ids")) and ID_STUB not in kind.stubs
    ids = Redirections([attribute_change(builtins, "id", own_id)]) if has_own_ids else nullcontext()
    try:
        RUNNING.draws = draws
        with BOUND_METHODS.redirections, ids:
            yield
    finally:
        RUNNING.draws = None
