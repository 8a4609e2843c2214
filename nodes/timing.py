"""What the compiler and a node with a clock of its own, a `Program`, must agree on."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any

from .learned import NOTHING_LEARNED, ClockSetting, Learned, RebuildWith

# The names of a program's timers.
CLOCK = "<clock>"
PATIENT_CLOCK = "<patient clock>"  # waits until no message is in flight anywhere
PAUSED = "<paused loop>"  # resumes a loop that stopped for an overlap; that takes no time
SPINNING = "<spinning loop>"  # resumes a loop that never becomes idle; that may take a tick
RESUMING = (PAUSED, SPINNING)
JOB = "<job "  # begins the name of each timer that runs an executor's job; that takes no time

# In timed mode, each tick calls this method of a node with its length in microseconds.
ELAPSE = "_elapse"


class Precision:
    """How much of their clocks the nodes of one build remember, and what they turn out to need.

    Without `limits`, nothing can be rebuilt, so each clock remembers everything. `reasons` has, by
    node, the place that first needed its absolute time.
    """

    def __init__(
        self,
        limits: Mapping[tuple[str, ClockSetting], int] | None = None,
        reasons: Mapping[str, str] = {},
    ) -> None:
        self.limits = limits
        self.reasons = dict(reasons)
        self.tick: int | None = None  # of a timed model, in microseconds
        # For an audit: picks a reading, given a plain number and its stand-in.
        self.number: Callable[[float, float], float] | None = None
        # A need is not raised where it is found, since the user's code could catch it.
        self.needed: Learned | None = None
        self.warnings: dict[str, str] = {}  # the first of each kind
        self.exposed: set[str] = set()  # the nodes whose own code has got a stand-in for a float
        # See `programs/runtime/clock_uses.py`. Each key begins with a node.
        self.readings: dict[tuple[object, ...], str] = {}  # the uses that need a `tick`, in words
        self.comparisons: dict[tuple[object, ...], set[bool]] = {}  # the outcomes at each place
        self.kinds_read: dict[str, set[bool]] = {}  # by node; True stands for the wall clock
        self.endless: set[str] = set()  # the nodes whose absolute time never stops
        self.assumed: dict[str, set[str]] = {}  # the nodes that have relied on each assumption
        self.first_answers: set[Any] = set()  # to dials; see `programs/gaps.py`
        self.cuts: set[str] = set()  # the bounds that have kept a clock from going on, in words
        self.timer_functions: dict[str, set[str]] = {}  # by node, those that have set a timer

    def assume(self, node: str, assumption: str) -> None:
        """Have the verdict state an assumption. "{}" in it stands for the nodes that rely on it."""
        self.assumed.setdefault(assumption, set()).add(node)

    def need(self, key: tuple[str, ClockSetting], limit: int) -> None:
        if self.limits is not None and limit > self.limits.get(key, 0):
            needed = self.needed or NOTHING_LEARNED
            if limit > needed.clocks.get(key, 0):  # a property may ask in every state
                self.needed = needed | Learned(clocks={key: limit})

    def need_tick_dividing(self, microseconds: int) -> None:
        needed = self.needed or NOTHING_LEARNED
        if self.limits is not None and microseconds not in needed.durations:
            self.needed = needed | Learned(durations=frozenset({microseconds}))

    def verify(self) -> None:
        """Request a rebuild if a result may depend on something that states do not record."""
        if self.needed:
            raise RebuildWith(self.needed) from None

    def cost_notes(self) -> Iterator[str]:
        for name in sorted(self.endless):
            place = f" at {self.reasons[name]}" if name in self.reasons else ""
            yield (
                f"{name} uses a clock reading as a plain number{place}, so its absolute time is"
                " part of the state; if the search does not end, set clock_limit"
            )
