"""List the optimistic assumptions that a network makes only because a keyword was left out.

A pass must not depend on one. So each search tries the fault that the assumption rules out, and a
failure that needs that fault is a doubt. Writing the keyword, with any value, settles the matter.
`second_search.py` does this for exhaustive checks.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Any, NamedTuple, Protocol, Self

from roamcheck.model.compiler.budget import FaultBudget
from roamcheck.model.compiler.faults.registry import plain_nodes
from roamcheck.model.compiler.validation import is_left_open
from roamcheck.model.network import PROGRAM_SETTINGS, Network
from roamcheck.nodes.warning_codes import Code, CodedWarning


class Changeable(Protocol):
    """The part of `NetworkSystem` that this module needs."""

    def trying(self, changes: Mapping[str, Any]) -> Self: ...


class Assumption(NamedTuple):
    """What a keyword's default rules out."""

    code: Code  # of the doubt
    keyword: str  # of `Network`, or one of the `PROGRAM_SETTINGS`
    dropping: Any  # the value that allows the fault
    stating: Any  # the value with which the user rules the fault out
    fault: str  # completes "… is violated if"

    def is_open(self, network: Network) -> bool:
        """Return whether a valid network leaves the keyword out, and can have the fault."""
        if self.keyword in PROGRAM_SETTINGS:  # only a built program can tell; see `signs`
            return len(plain_nodes(network)) < len(network.initial_nodes()[0])
        if self == ATOMIC_HANDLERS and not FaultBudget(network, "crashes"):
            return False
        if self == LATE_ACCEPTS and len(plain_nodes(network)) < 2:
            return False
        return is_left_open(network, self.keyword, self.dropping)

    def signs(self, warnings: Iterable[CodedWarning]) -> list[CodedWarning]:
        """Return the warnings by which a search says that it has relied on the assumption.

        For a program's setting, each subject is a node. Nothing shows that a search has relied on
        ATOMIC_HANDLERS or LATE_ACCEPTS.
        """
        if self in (ATOMIC_HANDLERS, LATE_ACCEPTS):
            return []
        found = [each for each in warnings if each.code is self.code]
        # Two warnings share a code with signs: that of `loop.stop()`, which has no subject, and
        # that of broadcasts over TCP, which has one.
        if self in (EXITS_WITH_MAIN, TRANSPORT):
            return [each for each in found if bool(each.subject) == (self == EXITS_WITH_MAIN)]
        return found

    def changes(self, nodes: Collection[str] = ()) -> Mapping[str, Any]:
        """Return the argument of `NetworkSystem.trying`. A program's setting applies to `nodes`."""
        if self.keyword in PROGRAM_SETTINGS:
            return {self.keyword: dict.fromkeys(sorted(nodes), self.dropping)}
        return {self.keyword: self.dropping}

    def dropped_from[S: Changeable](self, system: S, nodes: Collection[str] = ()) -> S:
        """Return the system with the fault allowed. Its saved traces replay on the user's file."""
        return system.trying(self.changes(nodes))

    def doubt(self, failure: str, subject: str | None = None) -> CodedWarning:
        """Return the doubt about a `failure` that needs the fault, such as "once is violated"."""
        return CodedWarning(self.code, f"{failure} if {self.fault}; {self.advice}", subject)

    def untried(self, why: str, subject: str | None = None) -> CodedWarning:
        """Return the doubt that stays if the fault could not be tried, for the reason `why`."""
        text = f"it is unknown what happens if {self.fault}: {why}; {self.advice}"
        return CodedWarning(self.code, text, subject)

    @property
    def advice(self) -> str:
        if self == TICK:
            return "in the program's class, set tick to the seconds that matter to it"
        place = "the program's class" if self.keyword in PROGRAM_SETTINGS else "the Network"
        return (
            f"in {place}, write {self.written(self.dropping)} to check that, or"
            f" {self.written(self.stating)} to assume that it never happens"
        )

    def written(self, value: object) -> str:
        text = f'"{value}"' if isinstance(value, str) else str(value)
        return f"{self.keyword}={text}"


EARLY_TIMEOUTS = Assumption(
    Code.UNTRIED_TIMEOUT, "early_timeouts", 1, 0, "a timer fires while a message is in flight"
)
MAX_EARLY_TIMEOUTS = 10  # the most that are tried in one execution
TRANSPORT = Assumption(
    Code.TRANSPORT, "transport", "tcp", "link", "a new connection overlaps the end of an old one"
)
CONNECTIONS = Assumption(
    Code.DROPPED_DIAL, "connections", 2, 1, "a node's second dial to a peer connects too"
)
ATOMIC_HANDLERS = Assumption(
    Code.SEND_BEFORE_SAVE, "atomic_handlers", False, True, "a crash cuts a handler short"
)
LATE_ACCEPTS = Assumption(
    Code.TRANSPORT, "late_accepts", True, False, "one end learns of a connection before the other"
)
EXITS_WITH_MAIN = Assumption(
    Code.EARLY_EXIT, "exits_with_main", True, False, "a program ends when its main returns"
)
# The right tick depends on the program's durations, so a search chooses one.
TICK = Assumption(Code.COARSE_CLOCK, "tick", None, None, "time passes between timers")

ASSUMPTIONS = (
    EARLY_TIMEOUTS,
    TRANSPORT,
    CONNECTIONS,
    ATOMIC_HANDLERS,
    LATE_ACCEPTS,
    EXITS_WITH_MAIN,
    TICK,
)


def early_timeouts(count: int) -> Assumption:
    """Return EARLY_TIMEOUTS with a fault that may happen `count` times."""
    if count == 1:
        return EARLY_TIMEOUTS
    fault = f"timers fire {count} times while a message is in flight"
    return EARLY_TIMEOUTS._replace(dropping=count, fault=fault)
