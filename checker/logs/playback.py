"""Give the model's nodes the clock values that real nodes have logged, to validate the logs.

A real node that stores `time.monotonic()` may log 8123.40172, which no simulated clock would show.
So here a node's third call of a clock returns the third clock reading in its log.

Each node's state counts its readings so far. So a step still depends only on the state, and the
search may memoize and backtrack.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import field, fields, replace
from typing import Any, NoReturn

from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.support.storage.filenames import TraceFiles
from roamcheck.model.classes.calls import ChoiceCall, NodeDefinition
from roamcheck.model.classes.lowering import ClassNodes
from roamcheck.model.classes.table import Derivation, LocalState, LocalStateTable, Ran
from roamcheck.model.compiler.durations import timer_duration
from roamcheck.model.compiler.faults.base import Fault
from roamcheck.model.compiler.faults.time import Time
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.runtime.readings import Reading
from roamcheck.nodes.class_node import Blueprint, Node
from roamcheck.nodes.clock import ClockSource
from roamcheck.nodes.errors import RebuildModel, UsageError
from roamcheck.nodes.learned import RebuildWith
from roamcheck.nodes.objects.freezing import Frozen
from roamcheck.nodes.support.records import record

from .reader import NodeLog

MADE_UP = -1  # A node's count of readings becomes this once it takes a reading that its log lacks.
# In microseconds. The simulated clock's tick is chosen to fit only timer durations that are
# multiples of this. A computed duration, such as `deadline - now`, could need a million ticks per
# second.
ROUND_DURATION = 10_000


class LoggedReadings:
    """The clock readings in one node's log. The constructor raises FileError."""

    def __init__(self, log: NodeLog | None) -> None:
        self.values: list[Reading] = []
        # For each event's line number, the fewest and most readings that the node may have taken by
        # then. The two differ if a `read` line follows the event, as after a restart.
        self.counts: dict[int, tuple[int, int]] = {}
        self.is_missed = False  # whether the model has asked for a reading, and the log has none
        number = least = 0
        for line in log.lines(with_readings=True) if log else ():
            for name, value in line.data.get("clock", ()):  # other languages write 2.0 as 2
                self.values.append((name, value if name.endswith("_ns") else float(value)))
            if line.do != "read":
                number = line.number
                least = len(self.values)
            self.counts[number] = least, len(self.values)

    def fit(self, number: int, state: Any) -> bool:
        """Return whether `state` has taken as many readings as the log has by line `number`."""
        least, most = self.counts[number]
        return least <= readings_taken(state) <= most

    def are_made_up(self, state: Any) -> bool:
        return readings_taken(state) == MADE_UP


def readings_taken(state: Any) -> int:
    variants = getattr(state.node, "variants", None)  # a frozen node has none
    return variants[0].taken if variants else 0


class Playback(ClockSource):
    """A context manager in which clock calls return a node's next logged readings."""

    def __init__(self, logged: LoggedReadings, definition: NodeDefinition, state: Any) -> None:
        self.logged = logged
        self.harmless = definition.guards.shared.harmless
        self.taken: int = 0 if state is None else state.taken

    def answer(self, name: str, real: Callable[[], float], is_used: bool) -> float:
        values = self.logged.values
        if is_used:
            if 0 <= self.taken < len(values) and values[self.taken][0] == name:
                self.taken += 1
                return values[self.taken - 1][1]
            # The log lacks this reading, perhaps because it was cut off. Make one up, since a
            # blocked node would stop time.
            self.taken = MADE_UP
            self.logged.is_missed = not values
        return next((value for other, value in reversed(values) if other == name), 1)


class PlaybackState(LocalState):
    logged: LoggedReadings
    taken: int

    def repeat(self, node: Node, history: Sequence[Derivation]) -> None:
        with Playback(self.logged, self.definition, history[0].previous):
            super().repeat(node, history)


class PlaybackTable(LocalStateTable):
    readings: Mapping[str, LoggedReadings]  # by node
    playback: Playback  # of the call that is running

    def run(
        self,
        definition: NodeDefinition,
        derivation: Derivation,
        is_guarded: bool,
        runner: type[ChoiceCall] = ChoiceCall,
    ) -> Ran:
        self.playback = Playback(self.readings[definition.name], definition, derivation.previous)
        with self.playback:
            return super().run(definition, derivation, is_guarded, runner)

    def state_after(self, effects: ChoiceCall, way: Derivation, frozen: Frozen) -> LocalState:
        timers = tuple(sorted(effects.timers.items()))
        taken = self.playback.taken
        hidden = str(taken), str(taken)
        state = self.intern(
            effects.definition, effects.node, timers, way, frozen, hidden, PlaybackState
        )
        assert isinstance(state, PlaybackState)
        state.logged = self.playback.logged
        state.taken = taken
        return state


class PlaybackNodes(ClassNodes):
    table: PlaybackTable

    @property
    def table_class(self) -> type[LocalStateTable]:
        return PlaybackTable

    def define(self, name: str, blueprint: Blueprint) -> NodeDefinition:
        return super().define(name, blueprint)._replace(has_clock=False)


class LateTimers(Time):
    """Simulated time in which a timer may fire one tick late.

    This allows for drift in the timers of a node that reads a clock.
    """

    def start_timer(
        self, node: str, name: str, duration: object, fired: Collection[str]
    ) -> tuple[str, int, int]:
        low, high = timer_duration(duration, f"timer {name!r} of {node}")
        if low % ROUND_DURATION == high % ROUND_DURATION == 0:
            self.require_scale_for(low, high)
        earliest, latest = self.scale.rounded(low, high)
        return name, earliest, latest + 1


class PlaybackCompiler(NetworkCompiler):
    def fault_types(self) -> Iterable[type[Fault]]:
        return [LateTimers if kind is Time else kind for kind in super().fault_types()]


class PlaybackBuilder(NetworkBuilder):
    system: PlaybackSystem

    def new_compiler(self) -> NetworkCompiler:
        if self.class_nodes is None:
            self.class_nodes = nodes = PlaybackNodes(self.system.network, self.system.merges_dicts)
            nodes.use_draw_seed(self.system.learned.draw_seed)  # first, since it replaces the table
            nodes.table.readings = self.system.readings
        return super().new_compiler()

    def learn(self, reason: RebuildModel) -> None:
        if asks_for_clock(reason):
            raise UsageError(
                "a property or constraint reads a clock, but logs have only the readings of"
                " handlers; store the time in a handler, or use `hunt`"
            )
        super().learn(reason)

    def make_compiler(self, *arguments: Any) -> NetworkCompiler:
        return PlaybackCompiler(*arguments)


@record(frozen=True, repr=False)
class PlaybackSystem(NetworkSystem):
    """A user's network, together with each node's clock readings from one real run."""

    readings: Mapping[str, LoggedReadings] = field(default_factory=dict)

    @classmethod
    def of(cls, system: NetworkSystem, logs: Mapping[str, NodeLog]) -> PlaybackSystem:
        parts = {part.name: getattr(system, part.name) for part in fields(system)}
        names = system.network.initial_nodes()[0]
        readings = {name: LoggedReadings(logs.get(name)) for name in names}
        return cls(**parts, readings=readings).assuming()  # `assuming` resets the simulated clocks

    def builder(self) -> NetworkBuilder:
        return PlaybackBuilder(self)

    def log_notes(self) -> list[str]:
        note = "clock readings are taken from the logs, and a timer may be a tick late"
        return [*super().log_notes(), note]

    @property
    def trace_files(self) -> TraceFiles:
        return replace(super().trace_files, encode=refuse_saving)


def asks_for_clock(reason: RebuildModel) -> bool:
    return isinstance(reason, RebuildWith) and bool(reason.learned.clock_readers)


def refuse_saving(trace: object) -> NoReturn:
    raise UsageError(
        "a trace file cannot hold real clock readings; keep the logs, and use `validate --tell`"
    )
