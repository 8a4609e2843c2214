"""Plays a run: it says to each node when a link falls or opens, and what it is told from outside.

A move is one step of the model, and here as well: who takes part in it is held until all others
know of it, and of what was under way on a link that falls it is counted what has arrived.
"""

from __future__ import annotations

import asyncio
import json
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from random import Random
from typing import Any

from roamcheck.model.compiler.dialling import Queue, enqueue, serve
from roamcheck.model.network import Change
from roamcheck.model.runtime.log import NodeConfig
from roamcheck.model.runtime.moves import Outside, Possible, part_of, possible
from roamcheck.spec.errors import (
    ModelError,
)

from .node import DRIVER, orders_of
from .wire import Wire, as_line

Address = tuple[str, int]
PATIENCE = 5  # seconds, with a node that does not answer


@dataclass(frozen=True, slots=True)
class Pace:
    """How a run is played."""

    spread: float = 0.005  # seconds from one move to the next, at most
    finds_out: float = 0.005  # until an end of a link notices that it has fallen, at most
    loss: float = 0.0  # the share of messages that are lost
    delay: float = 0.0  # seconds that a message takes besides
    most: float = 30.0  # seconds


@dataclass(frozen=True, slots=True)
class Ran:
    """A run that was played."""

    logs: dict[str, str]
    silent: bool  # or it was still going
    steps: int  # that nodes took
    seconds: float
    lost: int  # messages
    moves: list[str]


class Control:
    """The driver's connection to a node."""

    def __init__(self, name: str, driver: Driver) -> None:
        self.name, self.driver, self.failed = name, driver, ""
        self.answers = deque[asyncio.Future[Any]]()
        self.wire = Wire(self.hears, lambda _: self.fails(f"{name} has ended"))

    def hears(self, wire: Wire, lines: list[bytes]) -> None:
        """Answers, and what the node tells by itself."""
        for (what, data), *_ in (json.loads(line).items() for line in lines):
            if what == "re":
                answer = self.answers.popleft()
                if not answer.done():  # nobody waits any more where the command was interrupted
                    answer.set_result(data)
            elif what == "noticed":
                self.driver.view.noticed(self.name, data)
            elif what == "raised":
                self.driver.has_raised = True
            elif what == "failed":
                self.fails(data)
            else:
                queues = self.driver.requests
                queues[self.name] = enqueue(queues[self.name], self.driver.orders.decode(data))

    def fails(self, why: str) -> None:
        """There will be no more answers."""
        self.failed = self.failed or why
        while self.answers:
            answer = self.answers.popleft()
            if not answer.done():
                answer.set_exception(ModelError(self.failed))

    def order(self, do: str, **what: Any) -> asyncio.Future[Any]:
        """Say something to the node.  Raises ModelError where it has failed."""
        if self.failed:
            raise ModelError(self.failed)
        self.answers.append(asyncio.get_running_loop().create_future())
        self.wire.say(as_line({"do": do, **what}))
        return self.answers[-1]


class Driver:
    """Plays one run after the other with the same processes."""

    def __init__(self, setting: NodeConfig, at: Mapping[str, Address], pace: Pace) -> None:
        self.setting, self.at, self.pace = setting, at, pace
        self.possible, self.orders = possible(setting.of), orders_of(setting.of)
        self.nodes = {name: Control(name, self) for name in at}
        self.begin(0)

    def begin(self, initial: int) -> None:
        """Nothing has happened yet."""
        self.has_raised = False  # a handler has raised, which ends the run
        self.view = Outside(self.setting.of, self.setting.initial[initial], self.nodes)
        self.wired = set[frozenset[str]]()
        self.requests: dict[str, Queue] = {
            name: self.setting.initial[initial].get(("wish", name, ""), ()) for name in self.nodes
        }

    async def connect(self) -> None:
        """To all nodes."""
        for name, control in self.nodes.items():
            loop, wire = asyncio.get_running_loop(), control.wire
            await loop.create_connection(lambda wire=wire: wire, *self.at[name])  # type: ignore[misc]
            wire.say(as_line({"hello": DRIVER}))

    async def all(self, do: str, names: Iterable[str], **what: Any) -> dict[str, Any]:
        """Say the same to several nodes, and wait for their answers."""
        mine = [*names]
        answers = await asyncio.gather(*(self.nodes[name].order(do, **what) for name in mine))
        return dict(zip(mine, answers, strict=True))

    # ---- a run -----------------------------------------------------------------------------------

    async def run(self, seed: str) -> Ran:
        """A run.  Raises ModelError where a node has failed, or does not answer any more."""
        try:
            async with asyncio.timeout(self.pace.most + PATIENCE):
                return await self.one_run(seed)
        except TimeoutError:
            who = ", ".join(name for name, control in self.nodes.items() if control.answers)
            raise ModelError(f"{who} does not answer any more: does it loop for ever?") from None

    async def one_run(self, seed: str) -> Ran:
        """From the beginning until nothing happens any more, or its time is over."""
        loop, pace, self.draw = asyncio.get_running_loop(), self.pace, Random(seed)
        began, which = loop.time(), self.draw.randrange(len(self.setting.initial))
        how = {"initial": which, "seed": seed, "loses": pace.loss, "delay": pace.delay}
        await self.all("begin", self.nodes, **how)
        self.begin(which)  # not before: what they tell until then is of an earlier run
        view = self.view
        await self.dial((u, v) for u in view.links for v in view.links[u] & self.nodes.keys())
        await self.all("go", self.nodes)
        silent = await self.plays(began + pace.most)
        reports = (await self.all("report", self.nodes)).values()
        steps, lost = (sum(report[key] for report in reports) for key in ("steps", "lost"))
        logs, moves = await self.all("end", self.nodes), [one.words for one in view.taken]
        return Ran(logs, silent, steps, loop.time() - began, lost, moves)

    async def dial(self, pairs: Iterable[Sequence[str]]) -> None:
        """They are connected."""
        for u, v in pairs:
            if frozenset((u, v)) not in self.wired:
                self.wired.add(frozenset((u, v)))
                await self.nodes[u].order("dial", other=v, host=self.at[v][0], port=self.at[v][1])

    async def plays(self, until: float) -> bool:
        """One move after the other, as they can come; whether nothing was left to do in the end."""
        loop, pause = asyncio.get_running_loop(), 0.001
        while loop.time() < until and not self.has_raised:
            for name in self.nodes:
                # A move may overtake a request, as in the model.
                if self.requests[name] and self.draw.random() < 0.75:
                    await self.relink(name)
                    pause = 0.001
            now = [one for one in self.possible if self.view.what(one) is not None]
            options, hurry = [one for one in now if not one.quiet], self.draw.random() < 0.5
            if not options:
                silent, waits = await self.is_silent()
                now = [one for one in self.possible if self.view.what(one) is not None]
                if silent and not now and not any(self.requests.values()):
                    return True
                options, hurry = now if silent and not waits else [], True
            if options and not hurry:  # most goes wrong in a hurry
                await asyncio.sleep(self.draw.uniform(0, self.pace.spread))
            if options and await self.some(options):
                pause = 0.001
            else:
                await asyncio.sleep(pause)
                pause = min(0.02, 2 * pause)
        return False

    async def is_silent(self) -> tuple[bool, int]:
        """Nobody has anything to do, and nothing is under way; and how much nobody takes."""
        said = await self.all("report", self.nodes)
        quiet = not self.view.fallen and not any(report["busy"] for report in said.values())
        arrived = all(
            said[to]["came"].get(who) == number
            for who, report in said.items()
            for to, number in report["sent"].items()
        )
        return quiet and arrived, sum(report["waits"] for report in said.values())

    # ---- moves -----------------------------------------------------------------------------------

    async def some(self, options: Sequence[Possible]) -> bool:
        """One of these happens, and perhaps others are told something at the same time."""
        first = self.draw.choice(options)
        told = {one.who: one for one in options if one.who != first.who and self.only_tells(one)}
        # A concurrent `Tell` would release a node that is held for a change of its links.
        others = [
            one for one in told.values() if self.only_tells(first) and self.draw.random() < 0.5
        ]
        return any(await asyncio.gather(*map(self.do, (first, *others))))

    def only_tells(self, one: Possible) -> bool:
        """No link changes."""
        what = self.view.what(one)
        return isinstance(what, Change) and what == Change(tells=what.tells)

    async def do(self, one: Possible) -> bool:
        """It happens, if it still can, and nobody refuses what he is told."""
        what = self.view.what(one)
        if what is None:
            return False
        self.view.take(one)
        done = await self.changes(what, one.who, one.action)
        if not done:
            self.view.take_back(one)
        return done

    async def relink(self, who: str) -> None:
        """Serve a node's first request, unless an end has yet to notice that the link went down."""
        view = self.view
        await self.nodes[who].order("hold")  # its queue and its links are now up to date
        change, rest = serve(who, self.requests[who], view.links[who], view.down)
        if not any(view.fallen & {(u, v), (v, u)} for u, v in (*change.falls, *change.opens)):
            self.requests[who] = rest
            await self.changes(change, who, "relink")
        await self.nodes[who].order("go")

    async def changes(self, what: Any, who: str, action: str) -> bool:
        """Links fall and open, and nodes react."""
        if not isinstance(what, Change):
            self.view.down ^= {who}
            encoded = self.orders.encode(what)
            is_done = await self.nodes[who].order("part", change=encoded, moves=action)
            if who in self.view.down:
                self.requests[who] = ()
            return bool(is_done)
        falls = [pair for pair in what.falls if pair[1] in self.view.links[pair[0]]]
        parts = {me: part_of(what, falls, me) for me in self.nodes}
        parts = {me: part for me, part in parts.items() if part != Change()}
        if what != Change(tells=what.tells):
            await self.all("hold", parts)
        self.requests |= dict.fromkeys(what.forgets, ())
        gone, later = self.view.changes(what)
        ends = [end for u, v in gone for end in ((u, v), (v, u))]
        self.wired -= {frozenset(end) for end in ends}
        taken = await asyncio.gather(*(self.nodes[v].order("unplug", of=u) for u, v in ends))
        for (u, v), number in zip(ends, taken, strict=True):
            after = self.draw.uniform(0, self.pace.finds_out) if (u, v) in later else None
            await self.nodes[u].order("falls", of=v, taken=number, after=after)
        for u, v in [end for pair in what.parts for end in (pair, pair[::-1])]:
            sent = (await self.nodes[u].order("report"))["sent"].get(v, 0)
            await self.nodes[v].order("parts", of=u, sent=sent)
        await self.dial([pair[:2] for pair in (*what.opens, *what.meets)])
        done = await asyncio.gather(
            *(
                self.nodes[me].order(
                    "part", change=self.orders.encode(part), moves=action if me == who else ""
                )
                for me, part in parts.items()
            )
        )
        if all(done) and what.ground is not None:
            self.view.ground = what.ground
        return all(done)
