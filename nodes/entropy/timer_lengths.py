"""Find the lengths that a wide draw can give a timer, as in `set_timer("t", 3 + uniform(0, 1))`.

A few values of the draw would miss a short window, but a timer can have a range, (min, max), and
the search then lets it fire anywhere in between. The range must contain no length that the draw
cannot give. So the code is run again with other values of the draw, to see that
nothing but one timer's length changes, and where that length jumps.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import cache, partial
from itertools import pairwise
from types import FrameType
from typing import Any, NamedTuple, override

from roamcheck.nodes.class_node import call_query, with_effects
from roamcheck.nodes.learned import FIXED_PERCENTILE

from .draws import FRACTIONS, GRID, MAX_OPTIONS, RUNNING, Draws, Spread

RESOLUTION = 0.001001  # seconds; lengths this close count as a range, as whole milliseconds do
MAX_JUMPS = 4
REAL_STEPS = GRID * 2**12  # between the ends of a real draw
SPLIT = 2**0.5 - 1  # where a span is probed; irrational, so that rounded lengths are off the line
AS_RANGE = "the random number {place} in {{}} is tried only as a range of timer lengths"
NO_RANGE = (
    "makes a draw that does not just give one timer a range of lengths: return (min, max), or draw"
    " in a handler and call set_timer"
)

type Lengths = list[tuple[float, float]]
# Runs the code with the draws, by their order, forced to these indices. Returns its timers, and
# whatever else it has done.
type Probe = Callable[[Mapping[int, int]], tuple[Mapping[str, Any], object]]


class WideDraw(NamedTuple):
    """A draw of a number from a wide range, whose values have the indices 0 to `last`."""

    last: int
    deciding: list[int]  # the indices at which the code is known to decide differently
    choices: range  # the positions in the choice sequence that pick its value


class NodeDraws(Draws):
    """The draws of a class node, which may be forced to other values, and made in `timers()`."""

    def __init__(self, effects: Any, forced: Mapping[int, int]) -> None:
        super().__init__(effects)
        self.forced = forced
        self.wide: list[WideDraw] = []
        # The values of the wide draw under way, and the indices that decisions have added.
        self.pending: range | Spread | None = None
        self.further: Sequence[int] = ()
        self.is_listing = False  # whether `timers()` has drawn

    @override
    def serves(self, frame: FrameType, name: str) -> bool:
        if self.effects.event == "timers" and not self.is_listing:
            self.is_listing = True
            self.choosing_events = ("timers",)
            # A query must not change the node. Negative counts give values that no handler gets.
            self.kept = self.kept | {self.count_name: -2 - self.count}
        return super().serves(frame, name)

    @contextmanager
    def running(self) -> Iterator[None]:
        outer, RUNNING.draws = RUNNING.draws, self
        try:
            yield
        finally:
            RUNNING.draws = outer

    @override
    def deciding(self, tried: tuple[Any, ...], values: Sequence[Any]) -> Sequence[int]:
        self.further = super().deciding(tried, values)
        if isinstance(values, range | Spread):
            self.pending = values
        return self.further

    @override
    def within(self, least: Any, greatest: Any, middle: Any, further: Sequence[Any] = ()) -> Any:
        start = len(self.effects.widths)
        if isinstance(self.pending, range):
            self.further = [*map(self.pending.index, further)]
        if self.is_listing and self.pending is not None:
            self.assume(AS_RANGE)
            chosen = middle
        else:
            chosen = super().within(least, greatest, middle, further)
        # `fraction` chooses among names, and notes the draw itself.
        return chosen if isinstance(chosen, str) else self.noted(start, chosen)

    @override
    def fraction(self, low: float = 0, high: float = 1) -> Any:
        start = len(self.effects.widths)
        chosen = super().fraction(low, high)
        if self.pending is not None:
            self.pending = Spread(0, 1)
        return self.noted(start, chosen)

    @override
    def identifier(self, values: range, limit: int) -> Any:
        self.pending, self.further = values, ()
        return self.noted(len(self.effects.widths), super().identifier(values, limit))

    @override
    def one_number(self, limit: int, reason: str) -> Any:
        number = super().one_number(limit, reason)
        if MAX_OPTIONS < limit <= 2**53:  # a greater number is the seed of a distribution
            self.pending, self.further = range(limit), ()
        return self.noted(len(self.effects.widths), number)

    def noted(self, start: int, chosen: Any) -> Any:
        """Record the wide draw under way, and return `chosen`, unless another value is forced.

        The draw has made the call's choices from `start` on.
        """
        values, self.pending = self.pending, None
        if values is None:
            return chosen
        last, scale = REAL_STEPS, REAL_STEPS // GRID
        if isinstance(values, range):
            last, scale = values.index(values[-1]), 1
        index = self.forced.get(len(self.wide))
        choices = range(start, len(self.effects.widths))
        self.wide.append(WideDraw(last, [scale * each for each in self.further], choices))
        settings = self.effects.definition.guards.timer_settings
        if percentile := settings.get((self.effects.name, FIXED_PERCENTILE)):
            index = last * percentile // 100
        if index is None:
            return chosen
        if isinstance(values, range):
            return values[min(index, last)]
        share = min(max(index / last, FRACTIONS["almost 0"]), FRACTIONS["almost 1"])
        return values.low + (values.high - values.low) * share

    def renew_listed_lengths(self) -> None:
        """After a handler, make the next real draws in `timers()` differ from the earlier ones."""
        effects, event = self.effects, self.effects.event
        listing = NodeDraws(effects, {})
        with suppress(Exception), listing.running():  # the query itself will report an error
            with_effects(effects, "timers", lambda: [*call_query(effects, effects.node, "timers")])
        effects.event = event
        if listing.has_fresh_value:
            self.kept[self.count_name] = self.count + 1


class OtherEffect(Exception):
    """A draw has changed more than the length of one timer."""


def drawn_lengths(probe: Probe, number: int, draw: WideDraw) -> dict[str, Lengths]:
    """Return the ranges of lengths by the one timer that a draw changes, or {} if it changes none.

    There are no ranges if the length jumps too often. Raises OtherEffect.
    """
    run = cache(lambda index: probe({number: index}))
    first, rest = run(0)
    names: set[str] = set()

    def length(index: int) -> Any:
        timers, other = run(index)
        if other != rest or timers.keys() != first.keys():
            raise OtherEffect
        names.update(name for name in first if timers[name] != first[name])
        kinds = {type(each[name]) for name in names for each in (first, timers)}
        if len(names) > 1 or not kinds <= {int, float}:
            raise OtherEffect
        return timers[min(names)] if names else None

    indices = sorted({*(draw.last * k // 4 for k in range(5)), *draw.deciding})
    for index in indices:
        length(index)
    return {name: ranges_of(length, indices) for name in [*names]}


def ranges_of(length: Callable[[int], float], indices: Sequence[int]) -> Lengths:
    """Return the disjoint ranges that `length` fills between `indices`; [] if it jumps a lot."""
    spans = [*pairwise(indices)]
    filled = []
    for start, end in spans:  # the list grows during the loop
        if (jump := jump_between(length, start, end)) is None:
            filled.append(sorted((length(start), length(end))))
        elif len(spans) < len(indices) + 2 * MAX_JUMPS - 1:
            spans += (start, jump), (jump + 1, end)
        else:
            return []
    ranges: Lengths = []
    for low, high in sorted(filled):
        if ranges and low <= ranges[-1][1] + RESOLUTION:
            low, high = ranges[-1][0], max(high, ranges.pop()[1])
        ranges.append((low, high))
    return ranges


def jump_between(length: Callable[[int], float], start: int, end: int) -> int | None:
    """Return an index after which `length` jumps, or None if a bisection finds none."""

    def split(a: int, b: int) -> int:
        return a + max(1, int(SPLIT * (b - a)))

    def suspicion(span: tuple[int, int]) -> float:
        """Return 0 if the span has no room for a jump or is straight, and else its slope."""
        a, b = span
        if abs(rise := length(b) - length(a)) <= RESOLUTION:
            return 0
        slope, probed = rise / (b - a), split(a, b)
        is_straight = abs(length(a) + slope * (probed - a) - length(probed)) < 1e-9
        return 0 if is_straight and abs(slope) <= RESOLUTION else abs(slope)

    while suspicion((start, end)):
        if end == start + 1:
            return start
        middle = split(start, end)
        start, end = max((start, middle), (middle, end), key=suspicion)
    return None


def listed_with_ranges(draws: NodeDraws, query: Callable[[], Any], listed: Any) -> Any:
    """Return the pairs that `timers()` has `listed`, with a range for each drawn length.

    `draws` has answered that call, and `query` repeats it. Real draws are left as they are.
    """
    effects = draws.effects

    def probe(forced: Mapping[int, int]) -> tuple[Mapping[str, Any], object]:
        with NodeDraws(effects, forced).running():
            return dict(query()), None

    if draws.seed or not (draws.wide or draws.combinations > 1 or draws.has_fresh_value):
        return listed
    found = []
    with suppress(OtherEffect):
        found = [*map(partial(drawn_lengths, probe), range(len(draws.wide)), draws.wide)]
    ranges = {name: each[0] for one in found for name, each in one.items() if len(each) == 1}
    if not found or len(ranges) < sum(map(len, found)) or draws.combinations > 1:
        effects.refuse(NO_RANGE)
    effects.definition.guards.drawn_timers.update((effects.name, name) for name in ranges)
    return [(name, ranges.get(name, seconds)) for name, seconds in listed]
