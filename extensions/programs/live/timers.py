"""Keep the pending timers of all nodes on one time line, so that a run can fire them in order.

The model shows all timers of one asyncio program as a single timer. Unless the programs share a
clock, it does not even know which of two nodes' timers is due first. So this module reads each
node's own timers after every step. A new timer is due its duration after it is first seen. Times
are in microseconds.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from math import ceil
from types import FunctionType, MethodType
from typing import Any, NamedTuple

from roamcheck.model.compiler.durations import MICROSECONDS, timer_range
from roamcheck.model.compiler.faults.common_clock import LONGEST_SECONDS
from roamcheck.model.interface import State
from roamcheck.nodes.analysis.origins import Origin, module_origin, origin_of, top_level
from roamcheck.programs.runtime.time.clock import Clock
from roamcheck.programs.runtime.time.timeline import MICROSECOND
from roamcheck.programs.timing import CLOCK, PATIENT_CLOCK

from .network import ProgramCompiler, is_program

# Identifies a recurring timer across its rounds. For a program, it is the line that set the timer
# and the calling functions. For any other node, it is the timer's name.
Site = tuple[str, ...]


class Timer(NamedTuple):
    node: str
    site: Site
    due: int
    duration: int
    is_of_library: bool = False  # whether its callback is code of an installed package
    may_poll: bool = False  # whether the user's code has set it, in a program that reads its clock
    is_users: bool = True  # whether it was set outside the installed packages


class PendingTimers:
    def __init__(self, layout: ProgramCompiler) -> None:
        self.layout = layout
        self.by_node: dict[str, dict[Hashable, Timer]] = {name: {} for name in layout.nodes}
        self.read_from: dict[str, object] = {}  # by node, the state that `by_node` was read from
        self.ended: list[Timer] = []  # the timers that the latest step has fired or cancelled

    def __iter__(self) -> Iterator[Timer]:
        for timers in self.by_node.values():
            yield from timers.values()

    def update(self, state: State, now: int, fired: tuple[str, str] | None = None) -> None:
        """Read the timers after a step. `fired` is (node, timer name) if the step fired a timer."""
        self.ended = []
        # Forget the fired timer first, since a node may have set it again under the same name.
        if fired is not None and (timer := self.by_node[fired[0]].pop(fired[1], None)):
            self.ended.append(timer)
            del self.read_from[timer.node]
        for name, known in self.by_node.items():
            value = state[self.layout.slot[name]]
            if self.read_from.get(name) is not value:
                self.read_from[name] = value
                timers = {key: known.get(key, new) for key, new in self.read(name, value, now)}
                self.by_node[name] = timers
                self.ended += [timer for key, timer in known.items() if key not in timers]

    def read(self, node: str, value: Any, now: int) -> Iterator[tuple[Hashable, Timer]]:
        """Yield each timer of a node, with a key that identifies it from step to step."""
        timers = self.layout.timers(value)
        has_common_clock = self.layout.learned.has_common_clock
        if CLOCK in timers or PATIENT_CLOCK in timers:
            clock: Clock = value.node.restore()._loop.clock
            for timer in clock.timers.pending:
                # A timeout may be renewed with the same deadline and site. So the key includes
                # `era`, the number of the input that set the timer.
                site = timer.place, *timer.functions
                key = timer.deadline, timer.era, site
                if key in self.by_node[node]:  # to classify a timer is slow
                    yield key, self.by_node[node][key]
                    continue
                wait = ceil((timer.deadline - clock.time.now) / MICROSECOND)
                is_own = is_users(timer.functions)
                may_poll = clock.is_read() and is_own
                is_of_library = calls_library(timer.handle)
                yield key, Timer(node, site, now + wait, wait, is_of_library, may_poll, is_own)
            # With the setting `tick`, the clock also advances between timers.
            if not has_common_clock and clock.tick is not None and clock.is_ticking():
                wait = clock.tick // MICROSECOND
                yield clock.time.now, Timer(node, (), now + wait, wait)
        elif is_program(value.node):
            return
        elif has_common_clock:
            for name, wait, _ in value.clocks:
                yield (name, now + wait), Timer(node, (name,), now + wait, wait)
        else:
            for name, duration in timers.items():
                wait = round(min(timer_range(name, duration)[0], LONGEST_SECONDS) * MICROSECONDS)
                yield name, Timer(node, (name,), now + wait, wait)

    def time_left(self, node: str, value: Any, name: str, now: int) -> int:
        """Return how long it is until the model's timer `name` of a node is due."""
        if self.layout.learned.has_common_clock:
            return int(next(wait for each, wait, _ in value.clocks if each == name))
        known = self.by_node[node]
        if name in (CLOCK, PATIENT_CLOCK):
            return max(0, min((timer.due for timer in known.values()), default=now) - now)
        return max(0, known[name].due - now) if name in known else 0


def is_users(functions: tuple[str, ...]) -> bool:
    """Return whether a timer was set outside the installed packages.

    `functions` is the stack that set it, innermost first. anyio's functions are skipped: like
    asyncio, it only sets the timers that its caller asks for.
    """
    packages = [package for package in map(top_level, functions) if package != "anyio"]
    return not packages or module_origin(packages[0]) is not Origin.LIBRARY


def calls_library(handle: Any) -> bool:
    callback = handle._callback
    function = callback.__func__ if type(callback) is MethodType else callback
    return type(function) is FunctionType and origin_of(function.__globals__) is Origin.LIBRARY
