"""Pick the next event of a run as a healthy system with a fast network would.

In this natural order, work that is ready comes first. Messages follow, in the order in which they
were sent, then restarts and heals, and then the earliest timer. Only waiting for a timer takes
time.

With that rule alone, endless traffic would stop the clock and starve the timers. So once the
network has been busy for long, each step counts as a millisecond. All events that are due by then
are taken oldest first.
"""

from __future__ import annotations

from roamcheck.model.classes.calls import Choices
from roamcheck.model.compiler.faults.common_clock import longest_wait, time_passed
from roamcheck.model.compiler.faults.time import next_wait
from roamcheck.nodes.errors import HandlerError

from .events import Event, EventKey, EventLister, Rank
from .network import is_program
from .replays import LiveRun
from .timers import PendingTimers

INSTANT_STEPS = 100  # this many steps in a row take no time
STEP_MICROSECONDS = 1_000  # the time that each further step takes


class Schedule:
    """The scheduler and clock of one `run`. `events` has the next events, in natural order."""

    def __init__(self, run: LiveRun) -> None:
        self.run = run
        self.executor = run.observer.executor
        self.now = 0  # in microseconds
        self.busy_steps = 0  # the steps since the network last waited for a timer
        self.lag = 0  # the time that the busy steps have taken, which no clock shows yet
        self.probed_state = run.state
        self.probed: dict[tuple[int, Choices], bool] = {}  # the answers of `may_take` in that state
        self.timers = PendingTimers(self.executor.layout)
        self.timers.update(run.state, self.now)
        self.lister = EventLister(self.executor, self.timers)
        self.events = sorted(self.lister.events(run.state, self.now), key=self.priority)

    @property
    def is_congested(self) -> bool:
        return self.busy_steps > INSTANT_STEPS

    def priority(self, event: Event) -> tuple[int, int, int]:
        is_due = Rank.RESUME < event.rank < Rank.OPTIONAL and event.wait <= self.lag
        if is_due and self.is_congested:
            return Rank.JOB, 0, event.serial
        return event.rank, event.wait, event.serial

    def advance(self) -> bool:
        """Take the next event of the natural schedule. Return False if there is none."""
        for event in self.events:
            if event.rank is not Rank.OPTIONAL and self.take(event):
                return True
            # The step was enabled, but raised or left the bounds. To skip it would be unfair.
            if self.run.is_cut_off:
                break
        return False

    def take(self, event: Event, choices: Choices = ()) -> bool:
        """Take an event if it is enabled, and return whether the run has a new state."""
        if not self.run.take(event.step, choices or event.choices):
            return False
        self.note(event)
        return True

    def jump(self, microseconds: int) -> bool:
        """Move the clock ahead past any timers, and return whether the run has a new state.

        No model has such a step, so the run cannot be replayed afterwards.
        """
        run = self.run
        tick = self.executor.tick
        assert tick is not None
        after = self.executor.after_jump(run.state, microseconds)
        if not run.enter(tick, after):
            return False
        key = EventKey(self.executor.model.steps[tick].action, ())
        self.note(Event(Rank.TIME, key, tick, source=key, node=None, wait=microseconds))
        return True

    def note(self, event: Event) -> None:
        """Bring the time, the timers and the events up to date after a step."""
        # In a model without a step for time, a timer moves its node's clock.
        passed = event.wait if self.executor.tick is None or event.rank is Rank.TIME else 0
        self.now += passed
        self.busy_steps = 0 if passed > self.lag else self.busy_steps + 1
        self.lag = max(0, self.lag - passed)
        if self.is_congested and not passed:
            self.lag += STEP_MICROSECONDS
        fired = (event.node, event.key.timer) if event.node and event.key.timer else None
        self.timers.update(self.run.state, self.now, fired)
        self.events = sorted(self.lister.events(self.run.state, self.now, event), key=self.priority)

    def short_wait(self, microseconds: int) -> Event:
        """Return the event that lets the most time pass, without exceeding `microseconds`.

        The model offers only some fixed short waits. The returned event may be disabled.
        """
        steps = self.executor.model.steps
        deadline = next_wait(self.run.state)
        waits = {i: time_passed(deadline, longest_wait(steps[i])) for i in self.lister.short_waits}
        index = max((i for i, wait in waits.items() if wait <= microseconds), key=waits.__getitem__)
        key = EventKey(steps[index].action, steps[index].arguments)
        return Event(Rank.TIME, key, index, source=key, node=None, wait=waits[index])

    def may_take(self, event: Event) -> bool:
        """Return False if an event is certainly disabled, without running any program.

        An input of a node that is no program always counts as enabled. Only its handler can tell
        whether the node defers it, and undoing that call would repeat all of the node's inputs.
        """
        if event.node is not None and not is_program(self.run.node(event.node).node):
            return True
        if self.probed_state is not self.run.state:
            self.probed_state = self.run.state
            self.probed = {}
        key = event.step, event.choices
        if key not in self.probed:
            self.probed[key] = self.probe(event)
        return self.probed[key]

    def probe(self, event: Event) -> bool:
        with self.executor.probing():
            try:
                outcomes = self.executor.successors(self.run.state, event.step, event.choices)
                return next(outcomes, None) is not None
            except HandlerError:
                return True
