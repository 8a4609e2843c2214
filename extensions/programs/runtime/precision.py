"""Record how much detail, mainly about time, the model of an asyncio program must keep.

If a state included the exact time, no state would ever repeat. So the model is first built with
little detail. A step that depends on more detail says so in `needed`. The checker then discards its
results, and searches a new build of the model with higher `limits` on detail.

The checker reads `needed` after the step. An exception would not do, since the program could catch
it. This module also collects the assumptions and warnings for the verdict.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple, cast, override

from roamcheck.nodes.learned import (
    COMMON_TIME,
    NOTHING_LEARNED,
    OBSERVED_CLOCKS,
    OVERDUE_TIMERS,
    WATCHED_DATES,
    Caveats,
    Learned,
    SettingKey,
)
from roamcheck.nodes.warning_codes import Code, CodedWarning
lazy from roamcheck.model.classes.calls import NodeDefinition
lazy from roamcheck.nodes.class_node import Effects

LONGEST_SPAN = 1e8  # seconds; a greater number is a date, or infinite


class Surroundings(NamedTuple):
    """The facts about the whole network that a program's simulated sockets need."""

    programs: tuple[str, ...]  # the names of the nodes that have sockets, sorted
    is_tcp: bool
    # For each node that only a move crashes, the options to add for crashes in mid-step.
    missing_options: Mapping[str, str] = {}
    # For each program, the programs that it never has a link to, even after nodes move.
    out_of_range: Mapping[str, tuple[str, ...]] = {}
    defaults: Mapping[str, Mapping[str, Any]] = {}  # each program's `Blueprint.defaults`


class Precision(Caveats):
    """The detail that one build of a model keeps, and what its steps have needed or assumed.

    If `limits` is None, the model cannot be rebuilt, so each clock keeps every detail. `reasons`
    has, by node, the source location that first needed the absolute time.
    """

    def __init__(
        self,
        surroundings: Surroundings,
        limits: Mapping[SettingKey, int] | None = None,
        reasons: Mapping[str, str] = {},
    ) -> None:
        super().__init__()
        self.surroundings = surroundings
        self.limits = limits
        self.reasons = dict(reasons)
        self.tick: int | None = None  # the length of a timed model's tick, in microseconds
        self.has_common_clock = COMMON_TIME in (limits or ())
        self.runs_overdue_timers = OVERDUE_TIMERS in (limits or ())
        # The checker's self-test (audit) sets this to choose what clocks return: plain numbers, or
        # our imitations.
        self.number: Callable[[float, float], float] | None = None
        # The nodes whose own code has got an imitation of a float.
        self.stand_in_users: set[str] = set()
        self.drawing: set[str] = set()  # the nodes for which the search has chosen a random value
        # No time passes between timers unless the user sets `tick`. `readings` and `comparisons`
        # serve to warn of code that could notice that. Each key begins with a node's name.
        self.readings: dict[tuple[object, ...], str] = {}  # the uses that need a `tick`, in words
        self.comparisons: dict[tuple[object, ...], set[bool]] = {}  # the outcomes at each place
        # The next two fields serve to warn of code that branches on a date which could really have
        # been later. If both are set, the user is advised to set `tick`; see `time/decisions.py`.
        self.watches_dates = WATCHED_DATES in (limits or ())
        self.first_date = ""  # who has made an inexact date, and where
        self.date_decision = ""  # where code has branched on some date
        # Counts the reads of a shared clock by code that could notice a delay.
        self.reading_count = 0
        # Counts the clock reads by packages whose state is ignored, if the read advanced the clock.
        self.sealed_readings = 0
        self.kinds_read: dict[str, set[bool]] = {}  # each node's clocks; True is the wall clock
        self.clock_readers: set[str] = set()  # the nodes whose own code has read the clock
        # The warnings of exceptions that were only logged, by class and line; see `logged.py`.
        self.logged: dict[tuple[str, str], CodedWarning] = {}
        self.unsplit: set[str] = set()  # the nodes with `tcp_segment = ALL`
        # The pairs of a node, and another to which its `hosts` maps a loopback name.
        self.on_loopback: set[tuple[str, str]] = set()
        self.endless: set[str] = set()  # the nodes whose states include an ever-growing time
        self.assumed: dict[str, set[str]] = {}  # the nodes that have relied on each assumption
        # The answer to each first attempt to connect: accepted or refused. If no execution has a
        # refusal, the verdict states the assumption that the server starts first.
        self.first_answers: set[Any] = set()
        # Both sets hold (sender, receiver, destination). `first_datagrams` were sent to a node that
        # had not been heard from. `early_datagrams` were the first to arrive from their sender, and
        # found no socket.
        self.first_datagrams: set[tuple[str, str, tuple[str, int]]] = set()
        self.early_datagrams: set[tuple[str, str, tuple[str, int]]] = set()
        self.timer_functions: dict[str, set[str]] = {}  # by node, the functions that set timers
        # By node, the durations that matter to it, in milliseconds. A second search derives a
        # `tick` from them, for the clock readers and the nodes in `coarse`.
        self.spans: dict[str, set[int]] = {}
        self.coarse: set[str] = set()

    @property
    def moves_clocks(self) -> bool:
        """Whether the model advances all clocks together, in a step that fires no timer."""
        return self.tick is not None or self.has_common_clock

    @property
    def is_observed(self) -> bool:
        """Whether a property is known to read the clock of some program."""
        return OBSERVED_CLOCKS in (self.limits or ())

    def assume(self, node: str, assumption: str) -> None:
        """Have the verdict state an assumption. "{}" in it stands for the nodes that rely on it."""
        self.assumed.setdefault(assumption, set()).add(node)

    def note_span(self, node: str, seconds: float) -> None:
        if abs(seconds) < LONGEST_SPAN:
            self.spans.setdefault(node, set()).add(round(abs(seconds) * 1000))

    def limit(self, key: SettingKey) -> int:
        return (self.limits or {}).get(key, 0)

    def need(self, key: SettingKey, limit: int) -> None:
        """Ask for a new build in which the setting `key`, a (node, name), is at least `limit`.

        Nothing happens if this build already has that much detail.
        """
        if self.limits is not None and limit > self.limits.get(key, 0):
            needed = self.needed or NOTHING_LEARNED
            if limit > needed.runtime_settings.get(key, 0):  # a property may ask in every state
                self.needed = needed | Learned(runtime_settings={key: limit})

    def need_tick_dividing(self, microseconds: int) -> None:
        """Ask for a timed model in which this duration is a whole number of ticks.

        With `latency`, time passes only in ticks, so a deadline between two would be missed.
        """
        needed = self.needed or NOTHING_LEARNED
        if self.limits is not None and microseconds not in needed.durations:
            self.needed = needed | Learned(durations=frozenset({microseconds}))

    @override
    def cost_notes(self) -> Iterator[CodedWarning]:
        """Yield advice for each node whose states never repeat, since they include the time."""
        for name in sorted(self.endless):
            place = f" at {self.reasons[name]}" if name in self.reasons else ""
            yield CodedWarning(
                Code.LARGE_MODEL,
                f"{name} uses a clock reading as a plain number{place}, so its absolute time is"
                " part of the state; if the search does not end, set clock_limit",
            )


def precision_of(owner: Effects | NodeDefinition) -> Precision:
    """Return the `Precision` of the current model. Every network with programs has one."""
    return cast(Precision, owner.precision)
