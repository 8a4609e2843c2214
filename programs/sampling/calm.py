"""A random run says nothing about liveness: its timers fire early, and its messages may wait.

So it goes on in a *calm phase*, as a real system does once its faults are over. Partitions heal and
nodes restart. Messages take no time, and then the timer fires that is due first.

Each program has a time of its own, which only its timers move. To order the timers of all nodes,
the phase keeps one more clock: a timer is due its duration after the phase has first seen it.

A step is an index into the model's steps. Its *script* has the option that it takes at each choice,
such as which timer fires. A property has *settled* once it has stayed true for a while.

The run's *executor* takes the steps, and its *observer* evaluates the properties. A state begins
with one entry for each node. A *fair* step is one that must happen if it stays enabled, unlike a
fault. In a network with a `latency`, time passes in steps of its own, the *ticks*.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from math import inf
from typing import Any, NamedTuple

from roamcheck.checker.core.traces.elapsed import is_tick, tick_seconds
from roamcheck.model.compiler.durations import timer_range
from roamcheck.model.interface import Property, PropertyKind, StepKind
from roamcheck.programs.checking.live import is_program
from roamcheck.programs.runtime.time.clock import Clock
from roamcheck.programs.runtime.time.timeline import SECOND
from roamcheck.programs.timing import CLOCK, PATIENT_CLOCK

from .replays import LiveRun

MIN_STEPS = 100
# A property counts as settled once it has been true for twice as long as it took to become so.
SETTLED_FACTOR = 3
# Endless traffic must not hold the timers back for ever. So after this many steps without a timer,
# each takes some time.
INSTANT_STEPS = 100
STEP_SECONDS = 0.001
# Protocols count the rounds of a recurring timer, as in "give up after 15 missed heartbeats".
AWAITED_ROUNDS = 32


class Timer(NamedTuple):
    due: float  # on the clock of the phase
    duration: float


class CalmPhase:
    """Continues `run`, and watches whether the liveness `properties` settle."""

    def __init__(
        self,
        run: LiveRun,
        properties: Sequence[Property] = (),
        on_step: Callable[[int], None] = lambda _: None,
    ) -> None:
        """Begin at the run's last state, with the phase's clock at 0, and evaluate that state."""
        self.on_step = on_step  # gets the length so far
        self.run = run
        self.executor = run.observer.executor
        self.properties = properties
        # The steps of the run before the phase.
        self.start = len(run.taken)
        self.seconds = 0.0
        self.busy_steps = 0  # since the network was last idle
        self.is_over = False
        self.last_taken: dict[int, int] = {}  # by step, the length of the phase then
        # By node: its state when its timers were last read, and those timers.
        self.timers: dict[str, tuple[object, dict[Hashable, Timer]]] = {}
        self.longest_fired: dict[str, float] = {}  # a duration, by node
        self.last_false: dict[str, int] = {}  # by property, the length of the phase then
        self.awaited_since: dict[tuple[str, int], int] = {}  # by instance of a `leads_to`
        self.watch()

    @property
    def length(self) -> int:
        """The steps that the phase has added to the run."""
        return len(self.run.taken) - self.start

    @property
    def awaited_seconds(self) -> float:
        """How long the phase must be to outlast the pending timers.

        One is taken to recur if its node has fired one of at least half its duration, and is then
        awaited AWAITED_ROUNDS times. Any other gets twice its duration, so that its effect shows.
        """
        return max(
            (
                duration * (AWAITED_ROUNDS if duration <= 2 * self.longest_fired[name] else 2)
                for name, (_, timers) in self.timers.items()
                for _, duration in timers.values()
                if duration < inf
            ),
            default=0.0,
        )

    @property
    def most_inputs(self) -> int:
        """The most inputs that one node has had. A node with too many cannot be rebuilt.

        A node returns to a state by repeating the inputs in its `history`, whose length is limited.
        """
        states: Any = self.run.state[: len(self.executor.names)]
        histories = (getattr(state.node, "history", None) for state in states)
        return max((history.length for history in histories if history), default=0)

    def extend(self, length: int, seconds: float = inf) -> None:
        """Go on until the phase is this long, the run fails or ends, or all has settled."""
        while self.length < length and self.seconds < seconds and not self.is_over:
            self.on_step(self.length)
            if self.properties and self.length >= MIN_STEPS and not self.unsettled():
                return
            has_moved = self.advance()
            # With no step left, the properties of final states apply. But a run that is cut off has
            # not come to rest: its next step raised, or left the model's bounds.
            if not has_moved and not self.run.is_cut_off:
                self.run.check_rest()
            self.is_over = not has_moved or bool(self.run.failures)
            if not self.is_over:
                self.watch()

    # ---- properties ------------------------------------------------------------------------------

    def watch(self) -> None:
        """Note which properties are false in the present state, and since when a response is due.

        Termination counts as false for as long as the run goes on.

        `may_fail` also takes an exception for false. The observer's `awaiting` has each `leads_to`,
        for each choice of nodes, whose trigger has held with no response since.
        """
        observer = self.run.observer
        for prop in self.properties:
            is_state = prop.kind is PropertyKind.EVENTUALLY_ALWAYS
            if prop.kind is PropertyKind.TERMINATION or (
                is_state and observer.may_fail(prop.name, self.run.state)
            ):
                self.last_false[prop.name] = self.length
        since = self.awaited_since
        self.awaited_since = {each: since.get(each, self.length) for each in observer.awaiting}

    def unsettled(self, recently: float = 1 / SETTLED_FACTOR) -> list[str]:
        """Return the properties that were false after this share of the phase, or wait long.

        With 0.75 and 400 steps, those are the ones that were false after step 300, and each
        `leads_to` that has awaited a response since step 200. A run that is over has none, since
        its last state has been judged.
        """
        names = {name for name, last in self.last_false.items() if last > recently * self.length}
        names |= {key[0] for key, since in self.awaited_since.items() if 2 * since <= self.length}
        return [] if self.is_over else [p.name for p in self.properties if p.name in names]

    # ---- the order of steps ----------------------------------------------------------------------

    def advance(self) -> bool:
        """Take the first enabled step of `options`, and move the clock. Return False if none is."""
        for step, script, seconds in self.options():
            if self.run.take(step, script):
                # This lets `options` give the steps turns.
                self.last_taken[step] = self.length
                self.busy_steps = self.busy_steps + 1 if seconds is None else 0
                # Jump to the time of a timer or tick. Other steps take time only once there are so
                # many in a row that they would starve the timers.
                if seconds is not None:
                    self.seconds = max(self.seconds, seconds)
                elif self.busy_steps > INSTANT_STEPS:
                    self.seconds += STEP_SECONDS
                return True
            # The step was enabled, but raised or left the bounds. To skip it would be unfair.
            if self.run.is_cut_off:
                break
        return False

    def options(self) -> Iterator[tuple[int, tuple[int, ...], float | None]]:
        """Yield the fair steps in order, with their scripts, and the new time if they wait.

        The end of a fault comes first. Next is whatever takes no time, such as a delivery, with the
        step first that has waited longest. Then come the timers, and last the ticks of a timed
        model.
        """
        steps = self.executor.model.steps
        immediate: list[tuple[int, tuple[int, ...]]] = []
        timers: list[tuple[float, int, tuple[int, ...]]] = []
        ticks = []
        # Candidates may be enabled; only taking one tells for sure.
        for index in self.executor.candidates(self.run.state):
            step = steps[index]
            if step.kind is StepKind.ENVIRONMENT:
                yield index, (), None
            elif is_tick(step):
                ticks.append((index, (), self.seconds + tick_seconds(step)))
            elif step.action == "timeout":
                for script, due in self.timers_of(dict(step.arguments)["node"]):
                    if due is None:
                        immediate.append((index, script))
                    else:
                        timers.append((due, index, script))
            elif step.kind.is_fair:
                immediate.append((index, ()))
        immediate.sort(key=lambda option: self.last_taken.get(option[0], 0))
        timers.sort(key=lambda timer: (timer[0], self.last_taken.get(timer[1], 0)))
        # The traffic does not stop, so the timers that are due go before it.
        if self.busy_steps > INSTANT_STEPS:
            yield from ((i, script, None) for due, i, script in timers if due <= self.seconds)
        yield from ((index, script, None) for index, script in immediate)
        # With ticks, the model lets a timer fire only when it is due.
        yield from ((i, script, self.seconds if ticks else due) for due, i, script in timers)
        yield from ticks

    def timers_of(self, name: str) -> Iterator[tuple[tuple[int, ...], float | None]]:
        """Yield the script that fires each timer of a node, and when it is due; None for now.

        The model sees one timer, CLOCK or PATIENT_CLOCK, for all those of a program's loop. It is
        due with the first of them. A timer that has been seen before keeps its due time.
        """
        layout = self.executor.layout
        state: Any = self.run.state[layout.slot[name]]
        timers = layout.timers(state)
        seen, known = self.timers.get(name, (None, {}))
        # The node has taken a step since, which may have set, fired or cancelled timers.
        if seen is not state.node:
            waits: Mapping[Any, float]
            if is_program(state.node):
                waits = loop_waits(state.node.restore())
            else:
                # A plain node may give a range of seconds, of which the least counts.
                waits = {timer: timer_range(timer, timers[timer])[0] for timer in timers}
            # From these, `awaited_seconds` guesses which timers recur.
            fired = [timer.duration for timer in known.values() if timer.due <= self.seconds]
            self.longest_fired[name] = max([self.longest_fired.get(name, 0.0), *fired])
            known = {
                key: known.get(key) or Timer(self.seconds + wait, wait)
                for key, wait in waits.items()
            }
            self.timers[name] = state.node, known
        for position, timer in enumerate(timers):
            # Which timer fires is the step's first choice, unless there is only one.
            script = (position,) if len(timers) > 1 else ()
            if not is_program(state.node):
                yield script, known[timer].due
            elif timer in (CLOCK, PATIENT_CLOCK):
                yield script, min(known.values()).due if known else self.seconds
            else:  # a job, or a loop that is still busy
                yield script, None


def loop_waits(program: Any) -> dict[object, float]:
    """Return the seconds until each timer of a program is due, by a key that outlasts a step."""
    clock: Clock = program._loop.clock
    # A timeout that is renewed while the clock stands still differs only in its *era*, which
    # numbers the input that led to it.
    waits: dict[object, float] = {
        (timer.deadline, timer.era): (timer.deadline - clock.time.now) / SECOND
        for timer in clock.timers.pending
    }
    # With the setting `tick`, the clock also advances between timers. That counts as one more.
    if clock.tick is not None and clock.is_ticking():
        waits[clock.time.now] = clock.tick / SECOND
    return waits
