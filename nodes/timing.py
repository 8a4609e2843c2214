"""What the compiler and a node with a clock of its own, a `Program`, must agree on."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping

from .errors import RebuildModel

# The names of a program's timers.
CLOCK = "<clock>"
PATIENT_CLOCK = "<patient clock>"  # waits until no message is in flight anywhere
PAUSED = "<paused loop>"  # resumes a loop that stopped for an overlap; that takes no time
SPINNING = "<spinning loop>"  # resumes a loop that never becomes idle; that may take a tick
RESUMING = (PAUSED, SPINNING)

# In timed mode, each tick calls this method of a node with its length in microseconds.
ELAPSE = "_elapse"

# Keys of the branch limits begin with these.
OF_CLOCK = "clock of "
TICK_DIVIDES = "the tick divides "  # and a number of microseconds


class NeedsPrecision(RebuildModel):
    """Code has used more of a clock reading than states record. The argument has new limits."""


class Precision:
    """How much of their clocks the nodes of one build remember, and what they turn out to need.

    Without `limits`, nothing can be rebuilt, so each clock remembers everything. `reasons` has, by
    node, the place that first needed its absolute time.
    """

    def __init__(
        self, limits: Mapping[str, int] | None = None, reasons: Mapping[str, str] = {}
    ) -> None:
        self.limits = limits
        self.reasons = dict(reasons)
        self.tick: int | None = None  # of a timed model, in microseconds
        self.number: Callable[[float], float] | None = None  # makes the readings of an audit
        # A need is not raised where it is found, since the user's code could catch it.
        self.needed: dict[str, int] = {}
        self.warnings: dict[str, str] = {}  # the first of each kind
        self.exposed: set[str] = set()  # the nodes whose own code has got a stand-in for a float
        self.endless: set[str] = set()  # the nodes whose absolute time never stops

    def need(self, key: str, limit: int) -> None:
        if self.limits is not None and limit > self.limits.get(key, 0):
            self.needed[key] = max(limit, self.needed.get(key, 0))

    def verify(self) -> None:
        """Request a rebuild if a result may depend on something that states do not record."""
        if self.needed:
            raise NeedsPrecision(dict(self.needed)) from None

    def cost_notes(self) -> Iterator[str]:
        for name in sorted(self.endless):
            place = f" at {self.reasons[name]}" if name in self.reasons else ""
            yield (
                f"{name} uses a clock reading as a plain number{place}, so its absolute time is"
                " part of the state; if the search does not end, stub that call or set horizon"
            )


def clock_limits(branch_limits: Mapping[str, int]) -> dict[str, int]:
    return {key: limit for key, limit in branch_limits.items() if key.startswith(OF_CLOCK)}
