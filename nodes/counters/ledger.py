"""Track how precisely a search represents counters, and whether the protocol needs more precision.

If the protocol's code asks for more than the `Resolution` keeps, the `Ledger` records that, and
the search is repeated with a finer resolution. A use that no resolution supports is refused.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from enum import IntEnum
from math import lcm
from types import CodeType, FrameType
from typing import Any, NamedTuple

from roamcheck.nodes.analysis.origins import Origin, location, origin_of
from roamcheck.nodes.counting import COUNTING
from roamcheck.nodes.guards.reachability import Scan
from roamcheck.nodes.recording import untraced

from .number import Number, number_at
from .watching import OperandWatch, holds_introspector, is_generated, may_tell_types

# The finest resolution allowed. Each of these limits multiplies the number of states, so a search
# with higher limits would hardly finish.
MAX_GAP = 64
MAX_MODULUS = 256
MAX_FLOOR = 2048
# Lower limits for refinements that are only guessed, and may not help at all.
MAX_GUESSED_GAP = 8
MAX_GUESSED_MODULUS = 4
# How often one source line may increase `Resolution.floor`, the bound up to which counters are
# exact. Comparing a counter with a constant increases it. If a line keeps doing so, its "constant"
# is probably a growing int, and the comparison is refused.
MAX_RISES = 6


class Watched(IntEnum):
    """Which uses of counters are traced, such as `type(n)` or a dict lookup.

    Tracing is slow, so it starts only when needed.
    """

    NOTHING = 0
    TYPES = 1
    TABLES = 2  # and types


class Resolution(NamedTuple):
    gap: int = 1  # smaller distances between counters are exact; others mean "at least `gap`"
    modulus: int = 1  # the remainder of a counter modulo this number is exact
    # Counters up to this value are exact. None if no counter is compared with a constant.
    floor: int | None = None
    watched: Watched = Watched.NOTHING


class Ledger:
    """Records one search's precision (`has`), the precision it `needs`, and unsupported uses.

    Start a new ledger with empty caches, since a cached call does not report its needs again.
    """

    def __init__(self, has: Resolution | None = None, rises: Iterable[str] = ()) -> None:
        self.has = self.needs = has or Resolution()
        self.refused: dict[str, None] = {}  # such as "model.py:7 multiplies a counter"
        self.families: set[str] = set()
        # For each amount added to or subtracted from a counter, the first source line that does so.
        self.increments: dict[int, str] = {}
        self.subtraction = ""  # the last source line that subtracted two counters
        self.earlier_rises = [*rises]  # the places that have raised the floor, once per search
        self.rises: set[str] = set()
        self.is_running = False  # whether the protocol's code is running, not the checker's
        # Refusals for turning a counter into text. They are dropped if the call is a failing
        # property, whose message may show a counter.
        self.texts: list[str] = []
        self.scanned: dict[object, int] = {}  # the size of each `Scan` when last inspected
        self.watch = OperandWatch(self.refuse, self.has.watched is Watched.TABLES)

    @property
    def is_exact(self) -> bool:
        """Whether every operation on counters so far gave the result that real ints would give."""
        return self.needs == self.has and not self.refused

    def refined(self) -> Ledger:
        """Return a new ledger whose resolution meets the needs recorded in this one."""
        return Ledger(self.needs, [*self.earlier_rises, *self.rises])

    def sharpened(self) -> Ledger | None:
        """Return a ledger with a guessed finer resolution, or None if no guess is left.

        It is tried after a failure that cannot be reproduced with ints.
        """
        needs = self.needs
        modulus = lcm(needs.modulus, *filter(None, self.increments))  # such as DSDV's parity
        if needs.modulus < modulus <= MAX_GUESSED_MODULUS:
            return Ledger(needs._replace(modulus=modulus), self.earlier_rises)
        if needs.gap < MAX_GUESSED_GAP:
            return Ledger(needs._replace(gap=2 * needs.gap), self.earlier_rises)
        return None

    def new_number(self, family: str, start: int) -> Number:
        self.families.add(family)
        return number_at((family, 0, start))

    # ---- calls of the protocol's code ------------------------------------------------------------

    def run[T](self, function: Callable[..., T], *arguments: Any) -> T:
        """Call a handler, a move or a property, and record the needs and refusals that it
        causes.
        """
        outer = self.is_running, self.texts
        self.is_running = True
        self.texts = []
        try:
            if self.has.watched:
                return self.watch.run(function, *arguments)
            return function(*arguments)
        except Exception as error:
            if isinstance(error.__cause__ or error, TypeError):  # C code may have wanted an int
                self.need_watch(Watched.TYPES)
            raise
        finally:
            for text in self.texts:
                self.refused[text] = None
            self.is_running, self.texts = outer

    def run_scanned[T](self, scan: Scan, function: Callable[..., T], *arguments: Any) -> T:
        """Call `function` through `run`, and then inspect `scan` for code that may test types.

        `scan` lists the code that the call can reach, and grows as that code runs.
        """
        try:
            return self.run(function, *arguments)
        finally:
            size = len(scan.code) + len(scan.visited)
            if not self.needs.watched and self.scanned.get(scan) != size:
                self.scanned[scan] = size
                untraced(self.inspect, [code for code, _ in scan.code.values()])
                if untraced(holds_introspector, scan):
                    self.need_watch(Watched.TYPES)

    def inspect(self, codes: Iterable[CodeType]) -> None:
        """Request tracing if any of `codes` could tell a Number from an int."""
        if any(map(may_tell_types, codes)):
            self.need_watch(Watched.TYPES)

    def callers(self) -> Iterator[FrameType]:
        """Yield the frames of the running call that are not the checker's, from the innermost."""
        frame: FrameType | None = sys._getframe()
        while self.is_running and frame and frame.f_code is not Ledger.run.__code__:
            if origin_of(frame.f_globals) is not Origin.CHECKER and not is_generated(frame.f_code):
                yield frame
            frame = frame.f_back

    def place(self) -> str:
        for frame in self.callers():
            if origin_of(frame.f_globals).is_checked:
                return location(frame.f_code, frame.f_lineno)
        return "a step"

    # ---- needs and refusals ----------------------------------------------------------------------

    def refuse(self, what: str, place: str = "") -> None:
        self.refused[f"{place or self.place()} {what}"] = None

    def need_watch(self, watched: Watched = Watched.TABLES) -> None:
        if watched > self.needs.watched:
            self.needs = self.needs._replace(watched=watched)

    def need_gap(self, more: int, place: str = "") -> None:
        gap = self.has.gap + more
        if gap > MAX_GAP:
            self.refuse(f"needs exact gaps of over {MAX_GAP} between counters", place)
        elif gap > self.needs.gap:
            self.needs = self.needs._replace(gap=gap)

    def need_exact_distance(self, what: str) -> None:
        """Handle code that needs the exact distance between two counters.

        Request a larger `gap`, in case the distance is bounded. From MAX_GUESSED_GAP on, refuse.
        """
        if self.has.gap < MAX_GUESSED_GAP:
            self.need_gap(1)
        else:
            place = "" if self.is_running else self.subtraction
            self.refuse(f"{what} the distance between two counters", place)

    def need_modulus(self, divisor: int) -> None:
        modulus = lcm(self.needs.modulus, divisor)
        if modulus > MAX_MODULUS:
            self.refuse(f"takes a counter modulo {divisor}")
        else:
            self.needs = self.needs._replace(modulus=modulus)

    def need_floor(self, floor: int, constant: object = 0) -> None:
        place = self.place()
        if floor > MAX_FLOOR:
            self.refuse(f"compares a counter with {constant}")
        elif self.earlier_rises.count(place) >= MAX_RISES:
            self.refuse("compares a counter with a plain int that grows; start that as counter(0)")
        else:
            self.rises.add(place)
            self.needs = self.needs._replace(floor=max(floor, self.needs.floor or 0))


@contextmanager
def counting(ledger: Ledger | None) -> Iterator[None]:
    """Make `counter` give Numbers that report to this ledger, or ints for None."""
    outer = COUNTING.set(ledger)
    try:
        yield
    finally:
        COUNTING.reset(outer)
