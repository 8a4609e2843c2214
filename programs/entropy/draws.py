"""Which values a random draw has.

One random value would stand for all, and differ between the copies of a program. To try every value
is possible only for small draws. So there are three kinds, and the verdict states the last two:

* A small draw is a choice among all its values.
* A real number, or a number from a wider range, is a choice between its extremes. That leaves no
  trace in the state, so a loop with jitter still closes its cycle.
* An identifier is *fresh*: it comes from a sequence of the node's own, whose position is part of
  the state and survives a crash. A constant would hide bugs: if a retry has the same key as the
  first request, a server that would charge twice discards it.

At a *choice*, the checker runs the step once for each option. Invariant: a draw depends only on the
node's name, its state and these choices, so a step that is run again draws the same.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable, Sequence
from hashlib import shake_128
from types import FrameType
from typing import TYPE_CHECKING, Any, TypeVar

from roamcheck.nodes.analysis.origins import OWN_PROGRAMS, Origin, origin_of
from roamcheck.nodes.class_node import CURRENT
from roamcheck.nodes.guards.barrier import find_caller
from roamcheck.nodes.guards.purity import is_public
from roamcheck.nodes.handlers import MAY_BRANCH
from roamcheck.programs.runtime.time.uses import module_of

if TYPE_CHECKING:
    from roamcheck.programs.runtime.loop import Loop

T = TypeVar("T")
MAX_OPTIONS = 16  # of a draw whose values are all tried
MAX_RANGE = 10_000  # a wider range is taken to be one of identifiers
MAX_COMBINATIONS = 128  # of the draws in one step, which runs once for each
MAX_EXCESS = 8  # draws beyond these that are not fresh
# The extremes of `random.random`. With 0 itself, `random() > rate` would fail for a rate of 0.
FRACTIONS = {"almost 0": 2**-53, "almost 1": 1 - 2**-53}  # by their names in a trace
SOURCES = (
    "random.",
    "secrets.",
    "uuid.",
    "roamcheck.programs.entropy.",
    "roamcheck.nodes.support.redirection.",
    "roamcheck.nodes.guards.stubs.",
)
EXTREMES = "only the extremes of the random number {place} are tried in {{}}"
IDENTIFIERS = "random identifiers in {} are distinct, with one value each"
IN_CONSTRUCTOR = (
    "only one value of the draw {place} is tried in {{}}, because it is made in __init__"
)
TOO_MANY = "only one value of the draw {place} is tried in {{}}, because its step has too many"


class Draws:
    """The draws of one step. `effects` is the checker's record of it, which makes the choices."""

    def __init__(self, effects: Any) -> None:
        self.effects = effects
        self.loop: Loop = effects.node._loop  # its `draws` counts the fresh values so far
        # The functions that the model allows to stay real, such as "random.random".
        self.harmless: tuple[str, ...] = effects.definition.guards.declared
        self.combinations = 1  # the product of the numbers of options so far
        self.excess = 0  # how many draws could not be choices

    def assume(self, assumption: str) -> None:
        """Have the verdict state what was not tried.

        "{place}" becomes the line that draws, and "{}" later becomes the names of the programs.
        """
        if "{place}" in assumption:
            assumption = assumption.format(place=find_caller(sys._getframe()).place)
        self.effects.precision.assume(self.effects.name, assumption)

    def fresh_bytes(self, size: int, assumption: str = IDENTIFIERS) -> bytes:
        """Hash the node's name and a counter, so that values look random but can be repeated."""
        self.assume(assumption)
        self.loop.draws += 1
        return shake_128(f"{self.effects.name} {self.loop.draws}".encode()).digest(size)

    def fresh_number(self, limit: int, assumption: str = IDENTIFIERS) -> int:
        """Return the next fresh value below `limit`. The spare bytes avoid modulo bias."""
        size = limit.bit_length() // 8 + 8
        return int.from_bytes(self.fresh_bytes(size, assumption)) % limit

    def reason_not_to_choose(self, count: int) -> str | None:
        """Return the assumption to state if a choice among so many options cannot be tried.

        A constructor cannot branch, and a step has a limit on its combinations. None means it can.
        """
        if count > 1 and self.effects.event not in MAY_BRANCH:
            return IN_CONSTRUCTOR
        # This also ends a loop that draws until it likes the result.
        return TOO_MANY if self.combinations * count > MAX_COMBINATIONS else None

    def one_number(self, limit: int, reason: str) -> int:
        """Return the only number below `limit` that is tried, where `reason` forbids a choice.

        A loop that keeps drawing the shortest sleep stays within one step. The longest ends that
        step, and leaves no trace in the state. So a step with too many draws first gets the
        greatest number. If it keeps drawing, it may be waiting for another, and gets fresh ones.
        """
        self.excess += 1
        if reason != TOO_MANY or self.excess > MAX_EXCESS:
            return self.fresh_number(limit, reason)
        self.assume(reason)
        return limit - 1

    def choose(self, options: Sequence[T]) -> T:
        """Return the option for this run of the step. Ask `reason_not_to_choose` first."""
        self.combinations *= len(options)
        chosen: T = self.effects.select(options) if len(options) > 1 else options[0]
        return chosen

    def extreme(self, least: T, greatest: T) -> T:
        """Choose one end of a range, and have the verdict say that nothing between was tried."""
        if least == greatest:
            return least
        self.assume(EXTREMES)
        return self.choose((least, greatest))

    def below(self, limit: int, value: Callable[[int], Any] = int) -> Any:
        """Return `value(n)` for a number below `limit`. A trace shows these values as options.

        A limit of 6 tries all six numbers, 100 tries 0 and 99, and 2**32 gives one fresh number.
        """
        if limit > MAX_RANGE:
            return value(self.fresh_number(limit))
        numbers = range(limit) if limit <= MAX_OPTIONS else (0, limit - 1)
        if reason := self.reason_not_to_choose(len(numbers)):
            return value(self.one_number(limit, reason))
        if len(numbers) < limit:
            self.assume(EXTREMES)
        return self.choose([*map(value, numbers)])

    def fraction(self) -> float:
        """Answer `random.random`: almost 0 or almost 1, so `random() < rate` goes both ways."""
        if reason := self.reason_not_to_choose(2):
            return self.one_number(2**53, reason) / 2**53
        return FRACTIONS[self.extreme(*FRACTIONS)]


class Running(threading.local):
    draws: Draws | None = None  # of the step that this thread runs


RUNNING = Running()


def outside_caller() -> tuple[FrameType, str]:
    """Return the frame that asks for a random value or the time, and any function on the way.

    That is the first frame outside `SOURCES`, which only pass a request on. If it has called
    `uuid.uuid4`, which calls `os.urandom`, the function is "uuid.uuid4". A direct call gives "".
    """
    frame = sys._getframe(1)
    name = ""
    while frame.f_back is not None and module_of(frame).startswith(SOURCES):
        if is_public(frame):
            name = f"{frame.f_globals['__name__']}.{frame.f_code.co_name}"
        frame = frame.f_back
    return frame, name


def current_draws(name: str) -> Draws | None:
    """Return the running program's draws, or None if this call of `name` gets the real result.

    Real results go to other threads, imports, the checker and diagnostic code such as logging. They
    also go to a program that calls a function which the model lists in `harmless`.
    """
    draws = RUNNING.draws
    if draws is None or CURRENT.value is not draws.effects:  # as during an import
        return None
    frame, outer_name = outside_caller()
    origin = origin_of(frame.f_globals)
    # The checker samples choices in the midst of a step. A loop may run `uuid4` as a job.
    is_program = module_of(frame).startswith(("roamcheck.programs.", OWN_PROGRAMS))
    is_checker = origin is Origin.CHECKER and not is_program
    if is_checker or origin is Origin.DIAGNOSTIC:
        return None
    return None if (outer_name or name) in draws.harmless else draws
