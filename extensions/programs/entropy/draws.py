"""Decide which values the checker tries when a program asks for a random value (a *draw*).

A really random value would test only one case, and would differ when the step is repeated. Trying
every value is possible only for small ranges. So a draw is one of three kinds.

* A small range, such as `randrange(6)`, is a choice among all its values.
* A real number, or a wider range, is a choice among its extremes and its middle. This adds nothing
  to the state, so a loop with jitter still returns to a known state.
* An identifier gets a fresh value. The position in the node's pseudo-random sequence is part of the
  state, and survives a crash. A constant would hide bugs: a server that charges twice for a retry
  with a new key would see the same key, and discard the retry.

The verdict lists the last two kinds as assumptions. A draw depends only on the node's name, its
state and the choices, so a repeated step draws the same values.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable, Sequence
from hashlib import shake_128
from types import CodeType, FrameType
from typing import TYPE_CHECKING, Any

from roamcheck.nodes.analysis.bytecode import enclosing_loops
from roamcheck.nodes.analysis.origins import OWN_PROGRAMS, Origin, origin_of
from roamcheck.nodes.class_node import CURRENT
from roamcheck.nodes.guards.barrier import find_caller
from roamcheck.nodes.guards.purity import is_public
from roamcheck.nodes.handlers import MAY_BRANCH
from roamcheck.programs.runtime.fidelity import MIDDLE_VALUES, is_faithful
from roamcheck.programs.runtime.time.uses import module_of

if TYPE_CHECKING:
    from roamcheck.programs.runtime.loop import Loop

MAX_OPTIONS = 16  # a draw with at most this many values tries them all
MAX_RANGE = 10_000  # a draw from a wider range counts as an identifier
MAX_COMBINATIONS = 128  # the most combinations of drawn values to try in one step
# Once a step exceeds `MAX_COMBINATIONS`, each further draw gets just one value. This many draws get
# their greatest value, and the rest get fresh values.
MAX_EXCESS = 8
# Only this many draws of a step get a middle value. Those do not count towards `MAX_COMBINATIONS`,
# or else fewer draws would get both extremes.
MAX_MIDDLES = 4
# The values of `random.random`, by their names in a trace. With 0 itself, `random() > rate` would
# fail for a rate of 0. With 0.5 itself, `uniform(-1, 1)` would be 0, which it really never is.
FRACTIONS = {"almost 0": 2**-53, "almost 1": 1 - 2**-53, "about 0.5": 0.5 + 2**-53}
SOURCES = (
    "random.",
    "secrets.",
    "uuid.",
    "roamcheck.programs.entropy.",
    "roamcheck.nodes.support.redirection.",
    "roamcheck.nodes.guards.stubs.",
)
EXTREMES = "only the extremes of the random number {place} are tried in {{}}"
WITH_MIDDLE = "only the extremes and the middle of the random number {place} are tried in {{}}"
IDENTIFIERS = "random identifiers in {} are distinct, with one value each"
IN_CONSTRUCTOR = (
    "only one value of the draw {place} is tried in {{}}, because it is made in __init__"
)
TOO_MANY = "only one value of the draw {place} is tried in {{}}, because its step has too many"


class Draws:
    """Answers the random draws of one step. `effects`, the step's record, makes the choices."""

    def __init__(self, effects: Any) -> None:
        self.effects = effects
        self.loop: Loop = effects.node._loop  # its `draws` counts the fresh values so far
        # The functions that the model allows to stay real, such as "random.random".
        self.harmless: tuple[str, ...] = effects.definition.guards.declared
        self.combinations = 1  # the product of the numbers of options so far
        self.excess = 0  # how many draws could not be choices
        self.middles = 0  # how many draws had a middle value among their options
        self.places: set[tuple[CodeType, int]] = set()  # the calls that `is_repeated` has seen

    def is_repeated(self) -> bool:
        """Return whether the program makes this call several times in a row.

        It does if the call is in a loop without `await`, or if the step has made it before.
        """
        frame, _ = outside_caller()
        place = frame.f_code, frame.f_lasti
        is_known = place in self.places
        self.places.add(place)
        return is_known or any("SEND" not in loop for loop in enclosing_loops(*place))

    def assume(self, assumption: str) -> None:
        """Add an assumption to the verdict, saying which values were not tried.

        In its text, "{place}" becomes the line that draws, and "{}" later becomes the programs'
        names.
        """
        if "{place}" in assumption:
            assumption = assumption.format(place=find_caller(sys._getframe()).place)
        self.effects.precision.assume(self.effects.name, assumption)

    def fresh_bytes(self, size: int, assumption: str = IDENTIFIERS) -> bytes:
        """Return the next `size` fresh bytes: a hash of the node's name and a counter."""
        self.assume(assumption)
        self.loop.draws += 1
        return shake_128(f"{self.effects.name} {self.loop.draws}".encode()).digest(size)

    def fresh_number(self, limit: int, assumption: str = IDENTIFIERS) -> int:
        """Return the next fresh value below `limit`. The spare bytes avoid modulo bias."""
        size = limit.bit_length() // 8 + 8
        return int.from_bytes(self.fresh_bytes(size, assumption)) % limit

    def reason_not_to_choose(self, count: int) -> str | None:
        """Return why a choice among `count` options cannot be tried, or None if it can.

        A constructor cannot make choices, and a step may have only `MAX_COMBINATIONS` combinations.
        The reason is worded as an assumption for the verdict.
        """
        if count > 1 and self.effects.event not in MAY_BRANCH:
            return IN_CONSTRUCTOR
        # Without the limit, a loop that redraws until it likes the value would branch for ever.
        return TOO_MANY if self.combinations * count > MAX_COMBINATIONS else None

    def one_number(self, limit: int, reason: str) -> int:
        """Return one number below `limit`, for a draw whose options cannot all be tried.

        `reason` says why. The number is normally fresh, since the program may redraw until it gets
        a different value.

        But if the step has too many draws, the first `MAX_EXCESS` extra draws get `limit - 1`. That
        adds nothing to the state. It also gives a loop of random sleeps a long sleep, which ends
        the step.
        """
        self.excess += 1
        if reason != TOO_MANY or self.excess > MAX_EXCESS:
            return self.fresh_number(limit, reason)
        self.assume(reason)
        return limit - 1

    def choose[T](self, options: Sequence[T]) -> T:
        """Make the checker try each option, and return this run's. Ask `reason_not_to_choose`
        first.
        """
        self.combinations *= len(options)
        chosen: T = self.effects.select(options) if len(options) > 1 else options[0]
        return chosen

    def within[T](self, least: T, greatest: T, middle: T) -> T:
        """Return either end of a range or its middle, and have the verdict say so."""
        if self.middles == MAX_MIDDLES or not is_faithful(MIDDLE_VALUES):
            self.assume(EXTREMES)
            return self.choose((least, greatest))
        self.assume(WITH_MIDDLE)
        self.middles += 1
        self.combinations *= 2
        chosen: T = self.effects.select((least, greatest, middle))
        return chosen

    def below(self, limit: int, value: Callable[[int], Any] = int) -> Any:
        """Return `value(n)` for a number below `limit`. A trace shows these values as options.

        A limit of 6 tries all six numbers, 100 tries 0, 99 and 50, and 2**32 gives a fresh one.
        """
        if limit > MAX_RANGE:
            return value(self.fresh_number(limit))
        is_wide = limit > MAX_OPTIONS
        if reason := self.reason_not_to_choose(2 if is_wide else limit):
            return value(self.one_number(limit, reason))
        if is_wide:
            return self.within(value(0), value(limit - 1), value(limit // 2))
        return self.choose([*map(value, range(limit))])

    def fraction(self) -> float:
        """Return one of `FRACTIONS` for `random.random`, so `random() < rate` goes both ways."""
        if reason := self.reason_not_to_choose(2):
            return self.one_number(2**53, reason) / 2**53
        return FRACTIONS[self.within(*FRACTIONS)]


class Running(threading.local):
    draws: Draws | None = None  # of the step that this thread runs


RUNNING = Running()


def outside_caller() -> tuple[FrameType, str]:
    """Return the frame that asks for a random value or the time, and the function that it called.

    The frame is the first outside the modules in `SOURCES`, which only pass a request on. If it
    called `uuid.uuid4`, which calls `os.urandom`, the function is "uuid.uuid4". For a direct call,
    the function is "".
    """
    frame = sys._getframe(1)
    name = ""
    while frame.f_back is not None and module_of(frame).startswith(SOURCES):
        if is_public(frame):
            name = f"{frame.f_globals['__name__']}.{frame.f_code.co_name}"
        frame = frame.f_back
    return frame, name


def current_draws(name: str) -> Draws | None:
    """Return the running step's `Draws`, or None if this call of `name` gets the real result.

    Other threads, imports, the checker and diagnostic code such as logging get real results. So
    does a program, if the model lists the function in `harmless`.
    """
    draws = RUNNING.draws
    if draws is None or CURRENT.value is not draws.effects:  # as during an import
        return None
    frame, outer_name = outside_caller()
    origin = origin_of(frame.f_globals)
    # The checker's own calls during a step stay real. But our event loop counts as the program,
    # since it may call `uuid4` directly, as an executor's job.
    is_program = module_of(frame).startswith(("roamcheck.programs.", OWN_PROGRAMS))
    is_checker = origin is Origin.CHECKER and not is_program
    if is_checker or origin is Origin.DIAGNOSTIC:
        return None
    return None if (outer_name or name) in draws.harmless else draws
