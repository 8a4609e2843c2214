"""Repeat the same few moves about a thousand times, to overflow a large queue in the user's code.

A `Recipe` lists the moves of a long burst, which has no random races or faults.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from math import inf
from typing import Any

from roamcheck.checker.hunts.networks.execution.actions import Key, key_serving
from roamcheck.checker.hunts.networks.runs import Recipe
from roamcheck.checker.hunts.networks.sparse.slots import is_channel
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.model.compiler.layout import BUDGET, ENVIRONMENT_SLOT
from roamcheck.model.support.text import stable_str
from roamcheck.nodes.analysis.origins import is_user_code
from roamcheck.nodes.limits.gauge import attributes
from roamcheck.nodes.limits.growth import Growth
from roamcheck.nodes.snapshot import is_snapshot, node_class

from .bursts import PROPOSALS, BurstMaker, Kind
from .driver import Driver
from .timed_driver import TimedDriver
from .untimed_driver import UntimedDriver

NUMBER = re.compile(r"\d+")
# With simulated time, each repeat waits for at most this many network crossings. It cannot wait for
# empty channels, since beacons may always be in flight.
CROSSINGS = 4


class LongBurstMaker(BurstMaker):
    def __init__(self, driver: Driver) -> None:
        super().__init__(driver, length=0)
        self.is_focused = True
        self.roams = False  # whether a subscriber returns to another broker
        self.delayed: tuple[Any, Any] | None = None  # a channel, and the message that stays in it
        self.repeats = 0  # the number of repeats that have begun
        self.sequel: list[Key] = []  # the moves of `Recipe.sequel` that were made

    def follow(self, recipe: Recipe, counts: Iterable[int]) -> None:
        """Play the recipe's setup, then its repeated moves once for each item of `counts`.

        Stop early if the steps or the model's budgets run out.
        """
        self.roams = recipe.roams
        is_away = any(map(self.is_break, recipe.setup))
        is_cycle = any(map(self.is_break, recipe.repeated))
        self.mend()
        if not all(map(self.play, recipe.setup)):
            return
        for _ in counts:
            check_interrupt()
            # Save the budget's last move for the peer's return.
            if is_away and self.running.state[BUDGET].at_most == 1:
                return
            delays = recipe.delays_first and not self.repeats
            if not self.play(recipe.repeated[0], recipe.is_hurried or delays):
                return
            if delays:
                self.delay_message()
            self.repeats += 1
            for key in recipe.repeated[1:]:
                self.play(key)
            if is_cycle:
                self.mend()

    def finish(self, recipe: Recipe) -> None:
        """Let every peer return, and test whether the network still works."""
        self.delayed = None
        if recipe.is_hurried:
            self.drain_in_turn()
        self.mend()
        for key in recipe.sequel:
            if not self.driver.is_over() and self.play(key):
                self.sequel.append(key)
                self.mend()
        if isinstance(self.driver, TimedDriver):
            self.await_backlog(self.driver)
        self.driver.rest_at_end()

    def await_backlog(self, driver: TimedDriver) -> None:
        """Let time pass while a property is still false and the nodes keep changing.

        A node that sends one message per timer period needs a thousand periods to clear a burst.
        The usual end of a run would report a suspected violation long before that.
        """
        running = self.running
        lapses = driver.timeline.lapses
        growth = Growth()
        end = (len(running.steps) + driver.max_steps) // 2
        for waits in range(self.repeats):
            position = len(running.steps)
            if not lapses.current and not running.monitors.responses.awaits_response(position):
                if waits:  # clearing the backlog must not count as time in violation
                    lapses.restart(running.layout.now, position)
                return
            is_over = running.has_ended or position >= end
            if is_over or not growth.observe(self.own_values()):
                return
            span = driver.rule.span_rounds * driver.rule.round_time()
            driver.events.run_until(running.layout.now + span, 0, end)

    def is_late(self) -> bool:
        """Return whether the remaining steps are needed to end the run."""
        return len(self.running.steps) >= self.driver.max_steps // 2

    def is_break(self, key: Key) -> bool:
        return (key[0], key[2]) in self.breaks

    def play(self, key: Key, is_hurried: bool = False) -> bool:
        """Make a move, and deliver its messages unless `is_hurried`.

        A disabled move is retried once the network is idle.
        """
        if not self.make_like(key):
            self.wait_until_idle()
            if not self.make_like(key):
                return False
        if not is_hurried:
            self.deliver()
        return True

    def make_like(self, key: Key) -> bool:
        """Make the move or, if it is disabled, a similar move. Return whether any was made.

        A similar move is the same action with other numbers, or another break of the same kind.
        """
        self.driver.await_renewal()
        if self.make_key(key):
            return True
        if key[0] == "act":
            offered = self.offered_actions(key[1][0])
            alike = (k for k in offered if NUMBER.sub("", k[2]) == NUMBER.sub("", key[2]))
            return any(map(self.make_key, alike))
        return self.is_break(key) and self.make((key[0], key[2]))

    def candidates(self, kind: Kind) -> list[Key]:
        keys = super().candidates(kind)
        if self.roams and kind in self.mends and kind in self.favourites:
            keys.append(keys.pop(0))
            del self.favourites[kind]
        return keys

    def deliver(self) -> None:
        """Deliver the pending messages. In a timed run, let no more time pass than that takes."""
        driver = self.driver
        running = self.running
        if isinstance(driver, UntimedDriver):
            self.overtake(driver)
            return
        assert isinstance(driver, TimedDriver)
        deadline = running.layout.now + CROSSINGS * driver.schedule.crossing_time()
        while running.pending() and running.layout.now <= deadline:
            before = running.version
            driver.events.run_until(inf, inf, driver.position_after(1))
            if running.version == before:
                break
        driver.events.run_until(running.layout.now, inf, driver.max_steps)

    def delay_message(self) -> None:
        """Choose a message to stay in its channel. If the model allows, deliver a duplicate now."""
        running = self.running
        for channel in [*filter(is_channel, running.pending())][:1]:
            self.delayed = channel, running.state[channel][0]
            running.attempt(("repeat", channel, ""), (0,))
        self.deliver()

    def overtake(self, driver: UntimedDriver) -> None:
        """Handle all that is pending, apart from the `delayed` message."""
        if self.delayed is None:
            driver.advance(0)
            return
        running = self.running
        channel, message = self.delayed
        while not driver.is_over():
            driver.advance(0, held=[channel])
            others = [k for k, each in enumerate(running.state[channel]) if each != message]
            if not others or not running.attempt(key_serving(channel), (others[0],)):
                return

    def wait_until_idle(self) -> None:
        self.deliver()
        if self.driver.has_rest_move:
            self.driver.rest()

    def drain_in_turn(self) -> None:
        """Empty the channels one by one, so that a message on a second path arrives after the
        burst.
        """
        running = self.running
        for slot in [] if running.layout.clock else [*running.pending()]:
            while not self.driver.is_over() and running.attempt(key_serving(slot)):
                pass

    def places(self, kinds: Iterable[Kind]) -> list[Key]:
        """Return moves of these kinds, interleaved: the first of each kind, then the second,
        etc.
        """
        ranked: dict[Key, int] = {}
        for kind in kinds:
            keys = [key for _ in range(PROPOSALS) for key in self.candidates(kind)]
            if kind[0] == "act":
                keys = [
                    k for name in self.driver.proposer.acting for k in self.offered_actions(name)
                ]
            ranked |= {key: rank for rank, key in enumerate(dict.fromkeys(keys))}
        return sorted(ranked, key=ranked.__getitem__)

    def offered_actions(self, name: str) -> list[Key]:
        return [("act", (name,), stable_str(each)) for each in self.running.offered("act", name)]

    def own_values(self) -> Iterator[tuple[str, Any]]:
        """Yield the user's node attributes and environment by name, to see which ones grow."""
        state = self.running.state
        for name in self.driver.names:
            node = state[name].node
            kind = node_class(node)
            if any(map(is_user_code, kind.__mro__)):
                values = attributes(node.restore() if is_snapshot(node) else node)
                yield from ((f"{kind.__name__}.{key}", value) for key, value in values.items())
        net = self.running.layout.net
        if net.environment is not None and not self.kinds("event"):  # `pubsub` has its own
            yield "environment", state[ENVIRONMENT_SLOT]
