"""A node that runs by itself: it takes what comes over its links, and answers."""

from __future__ import annotations

import asyncio
import json
import logging
import traceback
from collections import deque
from collections.abc import Callable
from random import Random
from typing import Any

from roamcheck.model.compiler.layout import ORIGIN, Places
from roamcheck.model.network import Change, Crash, Restart
from roamcheck.model.pubsub.world import World
from roamcheck.model.runtime.codec import Words, network_definitions
from roamcheck.model.runtime.log import RAISED, NodeConfig
from roamcheck.model.runtime.node import Alone, Done, timer_durations
from roamcheck.spec.errors import (
    HandlerError,
    ModelError,
)
from roamcheck.spec.identity import identity
from roamcheck.spec.pubsub import Wish

from .wire import Language, Link, Wire, as_line

AT_ONCE = 100  # messages, before others have their turn
DRIVER = "(driver)"  # as it greets


def orders_of(of: Places) -> Words:
    """How a driver says what happens."""
    return Words(
        [Change, Crash, Restart, Wish, *(() if isinstance(of, World) else network_definitions(of))]
    )


class Node:
    """One node, its links, and its log."""

    def __init__(self, me: str, setting: NodeConfig) -> None:
        self.me, self.setting, self.of = me, setting, setting.of
        key = (lambda message: message) if isinstance(self.of, World) else identity
        self.language = Language(setting.terms.encode, setting.terms.decode, key)
        self.orders = orders_of(setting.of)
        self.driver: Wire | None = None
        self.links: dict[str, Link] = {}
        self.timers: dict[str, asyncio.TimerHandle] = {}
        self.log: list[bytes] = []
        self.on_begin(0)
        self.held = False

    def link(self, other: str) -> Link:
        """This end of the link to another."""
        if other not in self.links:
            self.links[other] = Link()
        return self.links[other]

    # ---- what happens ----------------------------------------------------------------------------

    def guarded(self, action: Callable[..., Any], *arguments: Any) -> Any:
        """Run code that calls handlers. Once one has raised, the node does nothing in this run."""
        try:
            return None if self.has_raised else action(*arguments)
        except Exception as error:
            # A scenario's handlers are called directly, so their exceptions are not wrapped.
            is_direct = isinstance(self.of, World) and not isinstance(error, ModelError)
            if isinstance(error, HandlerError) or is_direct:
                self.report_exception(self.setting.format_error(error))
            else:
                self.fails(error)
            return None

    def report_exception(self, text: str) -> None:
        self.log.append(as_line({RAISED: text}))
        self.has_raised = self.driver is not None
        self.tell(raised=True)
        if self.driver is None:
            logging.getLogger(__name__).error("%s: %s", self.me, text)

    def later(self, seconds: float, *call: Any) -> asyncio.TimerHandle:
        """Schedule a guarded call."""
        return asyncio.get_running_loop().call_later(seconds, self.guarded, *call)

    def reacts(self, event: str, *arguments: Any) -> bool:
        """Something happens to the node; whether it takes it now."""
        return self.goes_on(self.node.reacts(self.draw.choice, event, *arguments))

    def goes_on(self, done: Done | None) -> bool:
        """What came of it goes on its way."""
        if done is None:
            return False
        for to, words in done.sends.items():
            for word in words:
                self.send(to, word)
        self.back.extend(done.back)
        if done.wishes:
            self.tell(wish=self.orders.encode(tuple(done.wishes)))
        if done.line is not None:
            self.log.append(as_line(done.line))
        self.steps += 1
        self.vain.clear()
        return True

    def send(self, to: str, message: Any) -> None:
        """A message leaves; one to itself is there at once."""
        self.waits_anew(to)
        if self.of.net.loss_told and self.draws_loss():  # here, since the sender must learn of it
            self.lost += 1
            self.back.append((to, message))
        elif to == self.me:
            self.link(to).came.append(message)
        else:
            self.link(to).send(message, self.language)

    def draws_loss(self) -> bool:
        return bool(self.loses) and self.draw.random() < self.loses

    def work(self) -> None:
        """Take what has come, as long as there is something to take."""
        for _ in range(AT_ONCE):
            if self.held:
                return
            if self.back:
                self.reacts("returned", *self.back.popleft())
            elif not sum(self.take(other, link) for other, link in [*self.links.items()]):
                break
        else:
            asyncio.get_running_loop().call_soon(self.guarded, self.work)
        for link in self.links.values():
            link.count()
        self.wait()

    def take(self, other: str, link: Link) -> bool:
        """Take a message from another; in order the first, or else any."""
        many = len(link.came) if link.up and not (self.back and self.of.net.loss_told) else 0
        for place in range(min(many, 1) if self.of.in_order else many):
            message = link.came[place]
            if link.taken < link.before:
                message = self.of.outdated(message)
            lost = not self.of.net.loss_told and self.draws_loss()
            if lost or self.reacts("receive", other, message):
                self.waits_anew(other)
                self.lost += lost
                link.taken += 1
                del link.came[place]
                return True
        return False

    # ---- timers ----------------------------------------------------------------------------------

    def wait(self) -> None:
        """Its timers run as long as they are wanted."""
        waits = timer_durations(self.of, self.node.place)
        for name in [name for name in self.timers if name not in waits]:
            self.timers.pop(name).cancel()
        for name in waits.keys() - self.timers.keys() - self.vain:
            # two who wait for each other do not ring at the same time
            seconds = waits[name] * (1.5 if name in self.links and name < self.me else 1.0)
            self.timers[name] = self.later(seconds, self.rings, name)

    def waits_anew(self, other: str) -> None:
        """A wait for a neighbour begins anew with each message between the two."""
        if other in self.timers and other != self.me:
            self.timers.pop(other).cancel()

    def rings(self, name: str) -> None:
        """A wait is over; one that changes nothing is no step."""
        del self.timers[name]
        is_due = not self.held and name in self.of.timers(self.node.place)
        if is_due and not self.goes_on(self.node.times_out(self.draw.choice, name)):
            self.vain.add(name)
        self.work()

    # ---- links -----------------------------------------------------------------------------------

    def hears(self, wire: Wire, lines: list[bytes]) -> None:
        """Lines have come."""
        try:
            if self.understands(wire, lines):
                self.guarded(self.work)
        except Exception as error:
            self.fails(error)

    def understands(self, wire: Wire, lines: list[bytes]) -> bool:
        """Who sends what makes no sense is not listened to any more."""
        try:
            if not wire.other:
                self.greets(wire, **json.loads(lines.pop(0)))
            if wire.other != DRIVER:
                link = self.link(wire.other)
                for line in lines:
                    if line.startswith(b'{"took":'):
                        link.has_taken(json.loads(line)["took"])
                    elif not line.startswith(b'{"welcome":'):
                        link.came.append(self.language.read(line))
                return True
        except (ValueError, TypeError, KeyError, AttributeError, RecursionError) as error:
            why = " ".join(str(error).split())
            self.log.append(as_line({"x-closed": f"{wire.other or 'a stranger'}: {why}"}))
            wire.transport.close()
            return False
        for line in lines:
            self.obeys(**json.loads(line))
        return False

    def greets(self, wire: Wire, hello: str, run: str = "", **_: Any) -> None:
        """Somebody has connected.  Raises ValueError for a stranger, or who is in another run."""
        wire.other = other = hello
        if other == DRIVER:
            self.driver = wire
            return
        if other == self.me or other not in self.of.nodes:
            raise ValueError("there is no such node to be linked with")
        if run != self.run:
            raise ValueError("it is in another run")
        if other in self.links and self.links[other].wire is not None:
            self.gone(self.links[other].wire)  # it comes back before this end noticed that it left
        wire.say(as_line({"welcome": self.me}))
        self.joins(wire)

    def joins(self, wire: Wire) -> None:
        """The link to whoever is there has a connection."""
        wire.delay = self.delay
        self.link(wire.other).connect(wire, self.language)
        # In a driven run, the driver's `part` order opens the link.
        if not self.run and not self.node.place.linked(wire.other):
            self.guarded(self.part, Change(opens=((wire.other, self.me, None),)))

    def gone(self, wire: Wire | None) -> None:
        """A connection has ended by itself."""
        link = None if wire is None else self.links.get(wire.other)
        if wire is not None and link is not None and link.wire is wire and link.up:
            link.up = False
            self.guarded(self.notice, wire.other, link)

    def notice(self, other: str, link: Link) -> None:
        """A link has fallen, and the node finds out."""
        if self.links.get(other) is not link:  # it is of an earlier run
            return
        if self.held:
            self.later(0.001, self.notice, other, link)
            return
        self.unlink(other)
        self.goes_on(self.node.notices(other, link.under_way))
        self.tell(noticed=other)
        self.work()

    def unlink(self, other: str) -> None:
        """The link is no more."""
        link = self.links.pop(other, None)
        if link is not None and link.wire is not None:
            link.wire.other = ""
            link.wire.transport.close()

    def part(self, what: Any, moves: str = "") -> bool:
        """The node's part in a move; False if it does not take what it is told."""
        falls = [v for _, v in what.falls] if isinstance(what, Change) else []
        under_way = {other: link.under_way for other, link in self.links.items()}
        done = self.node.takes_part(what, under_way, moves, self.draw.choice)
        if isinstance(what, Change) and what.forgets and self.node.place.up:
            self.back.clear()
        for other in falls:
            self.unlink(other)
        self.held = False
        taken = self.goes_on(done)
        self.work()
        return taken

    # ---- orders ----------------------------------------------------------------------------------

    def tell(self, **what: Any) -> None:
        """The driver, if there is one, learns something."""
        if self.driver is not None:
            self.driver.say(as_line(what))

    def obeys(self, do: str, **what: Any) -> None:
        """The driver says what happens, and gets an answer."""
        answer = getattr(self, f"on_{do}")(**what)
        if asyncio.iscoroutine(answer):
            task = asyncio.ensure_future(answer)
            task.add_done_callback(lambda done: self.tell(re=done.result()))
        else:
            self.tell(re=answer)

    def on_begin(
        self, initial: int, seed: str = "", loses: float = 0.0, delay: float = 0.0
    ) -> None:
        """A new run from one of the initial states; the node is held until all are linked.

        It loses this share of what arrives, and gets the rest so many seconds late.
        """
        for other in [*self.links]:
            self.unlink(other)
        self.links, self.run = {}, seed
        for timer in self.timers.values():
            timer.cancel()
        at = self.setting.initial[initial]
        terms = self.setting.terms if self.setting.keeps_log else None
        self.node = Alone(self.me, self.of, terms, at[self.me], at.get(ORIGIN))
        self.held, self.has_raised, self.draw = True, False, Random(f"{seed} {self.me}")
        self.loses, self.delay, self.steps, self.lost = loses, delay, 0, 0
        self.back, self.log = deque[tuple[str, Any]](), list[bytes]()  # what did not arrive
        self.timers, self.vain = {}, set[str]()  # those that change nothing now
        for way, words in at.items():
            for word in (
                words if isinstance(way, tuple) and len(way) == 2 and way[0] == self.me else ()
            ):
                self.send(way[1], word)

    async def on_dial(self, other: str, host: str, port: int) -> None:
        """Connect to another."""
        loop, links = asyncio.get_running_loop(), self.links
        _, wire = await loop.create_connection(lambda: Wire(self.hears, self.gone), host, port)
        if links is not self.links:  # another run has begun meanwhile
            wire.transport.close()
            return
        wire.other = other
        wire.say(as_line({"hello": self.me, "run": self.run}))
        self.joins(wire)
        await wire.answered.wait()  # so that the greeting cannot arrive after a later move

    def on_hold(self) -> None:
        """Nothing happens to the node for a moment."""
        self.held = True

    def on_go(self) -> None:
        """It goes on."""
        self.held = False
        self.guarded(self.work)

    def on_unplug(self, of: str) -> int:
        """The link has fallen: nothing more is taken.  So many messages were."""
        self.link(of).up = False
        return self.link(of).taken

    def on_falls(self, of: str, taken: int, after: float | None) -> None:
        """The other has taken so many messages; and the node will notice after so many seconds."""
        self.link(of).has_taken(taken)
        if after is not None:
            self.later(after, self.notice, of, self.link(of))

    def on_parts(self, of: str, sent: int) -> None:
        """So many messages of the other are of earlier times as neighbours."""
        self.link(of).before = sent

    def on_part(self, change: Any, moves: str) -> bool:
        """A move."""
        return bool(self.guarded(self.part, self.orders.decode(change), moves) or self.has_raised)

    def on_report(self) -> dict[str, Any]:
        """Whether there is something left to do, and how many messages passed each link."""
        there = {other: link for other, link in self.links.items() if link.wire and link.up}
        return {
            "busy": bool(self.back or self.timers)
            or not all(link.up for link in self.links.values()),
            "sent": {other: link.sent for other, link in there.items()},
            "came": {other: link.taken + len(link.came) for other, link in there.items()},
            "waits": sum(len(link.came) for link in self.links.values()),
            "steps": self.steps,
            "lost": self.lost,
        }

    def on_end(self) -> str:
        """The log of the run."""
        self.held = True
        return b"".join([*self.log, as_line({"do": "end"})]).decode()

    def fails(self, error: BaseException) -> None:
        """Report an error that is not a handler's exception; it ends the command."""
        what = " ".join(str(error).split())
        if not isinstance(error, ModelError):
            frame = traceback.extract_tb(error.__traceback__)[-1]
            what = f"{self.me}: {type(error).__name__}: {what} ({frame.filename}:{frame.lineno})"
        self.tell(failed=what)
        if self.driver is not None:
            self.driver.flush()
