"""Drive a run: choose moves at random and apply them to the running nodes.

A move is one atomic step of the model. To match that, the driver pauses every participant until all
have been informed. When a link goes down, it counts the messages that had been delivered.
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
from roamcheck.model.runtime.moves import ACT, Environment, RuntimeMove, local_change, runtime_moves
from roamcheck.spec.errors import (
    ModelError,
)

from .node import DRIVER, control_codec
from .wire import Connection, json_line

Address = tuple[str, int]
RESPONSE_TIMEOUT = 5  # seconds


@dataclass(frozen=True, slots=True)
class RunTiming:
    """The delays, in seconds, and the injected faults of a run."""

    move_interval: float = 0.005  # the maximum pause between moves
    detection_delay: float = 0.005  # the maximum time to detect that a link is down
    loss: float = 0.0  # the probability of losing a message
    delay: float = 0.0  # added to every message's latency
    time_limit: float = 30.0


@dataclass(frozen=True, slots=True)
class RunRecord:
    """The logs and statistics of a finished run."""

    logs: dict[str, str]
    is_quiescent: bool  # False if the run was cut off
    steps: int  # summed over the nodes
    seconds: float
    lost: int  # messages
    moves: list[str]


class ControlConnection:
    """The driver's connection to a node."""

    def __init__(self, name: str, driver: Driver) -> None:
        self.name, self.driver, self.error = name, driver, ""
        self.replies = deque[asyncio.Future[Any]]()
        self.wire = Connection(
            self.on_lines, lambda _: self.fail(f"the process of node {name} exited")
        )

    def on_lines(self, wire: Connection, lines: list[bytes]) -> None:
        """Handle the node's replies and notifications."""
        for (kind, data), *_ in (json.loads(line).items() for line in lines):
            if kind == "re":
                reply = self.replies.popleft()
                if not reply.done():  # an interrupt cancels it
                    reply.set_result(data)
            elif kind == "noticed":
                self.driver.view.record_detection(self.name, data)
            elif kind == "has_actions":
                self.driver.view.has_actions[self.name] = data
            elif kind == "raised":
                self.driver.has_raised = True
            elif kind == "failed":
                self.fail(data)
            else:
                queues = self.driver.requests
                queues[self.name] = enqueue(queues[self.name], self.driver.codec.decode(data))

    def fail(self, reason: str) -> None:
        """Fail every pending and future request."""
        self.error = self.error or reason
        while self.replies:
            reply = self.replies.popleft()
            if not reply.done():
                reply.set_exception(ModelError(self.error))

    def request(self, command: str, **arguments: Any) -> asyncio.Future[Any]:
        """Send a command and return its future reply. Raises ModelError if the node has failed."""
        if self.error:
            raise ModelError(self.error)
        self.replies.append(asyncio.get_running_loop().create_future())
        self.wire.send_line(json_line({"do": command, **arguments}))
        return self.replies[-1]


class Driver:
    """Executes runs one after another on the same node processes."""

    def __init__(
        self, config: NodeConfig, addresses: Mapping[str, Address], timing: RunTiming
    ) -> None:
        self.config, self.addresses, self.timing = config, addresses, timing
        self.moves, self.codec = runtime_moves(config.layout), control_codec(config.layout)
        self.nodes = {name: ControlConnection(name, self) for name in addresses}
        self.reset(0)

    def reset(self, initial: int) -> None:
        """Reset the driver's view to the initial state with index `initial`."""
        self.has_raised = False  # a handler has raised, which ends the run
        self.view = Environment(self.config.layout, self.config.initial[initial], self.nodes)
        self.connected = set[frozenset[str]]()
        self.requests: dict[str, Queue] = {
            name: self.config.initial[initial].get(("wish", name, ""), ()) for name in self.nodes
        }

    async def connect(self) -> None:
        """Open a control connection to every node."""
        for name, control in self.nodes.items():
            loop, wire = asyncio.get_running_loop(), control.wire
            await loop.create_connection(lambda wire=wire: wire, *self.addresses[name])  # type: ignore[misc]
            wire.send_line(json_line({"hello": DRIVER}))

    async def broadcast(
        self, command: str, names: Iterable[str], **arguments: Any
    ) -> dict[str, Any]:
        """Send a command to several nodes, and return their replies by name."""
        targets = [*names]
        replies = await asyncio.gather(
            *(self.nodes[name].request(command, **arguments) for name in targets)
        )
        return dict(zip(targets, replies, strict=True))

    # ---- Runs ------------------------------------------------------------------------------------

    async def run(self, seed: str) -> RunRecord:
        """Execute one run. Raises ModelError if a node fails or stops responding."""
        try:
            async with asyncio.timeout(self.timing.time_limit + RESPONSE_TIMEOUT):
                return await self.execute(seed)
        except TimeoutError:
            names = ", ".join(name for name, control in self.nodes.items() if control.replies)
            raise ModelError(
                f"{names} stopped responding; check its handlers for an infinite loop"
            ) from None

    async def execute(self, seed: str) -> RunRecord:
        """Run from a random initial state until quiescence or the time limit."""
        loop, timing, self.rng = asyncio.get_running_loop(), self.timing, Random(seed)
        start, initial = loop.time(), self.rng.randrange(len(self.config.initial))
        options = {"initial": initial, "seed": seed, "loses": timing.loss, "delay": timing.delay}
        await self.broadcast("begin", self.nodes, **options)
        self.reset(initial)  # only now, since earlier notifications belong to the previous run
        view = self.view
        await self.dial((u, v) for u in view.links for v in view.links[u] & self.nodes.keys())
        await self.broadcast("go", self.nodes)
        is_quiescent = await self.apply_moves(start + timing.time_limit)
        reports = (await self.broadcast("report", self.nodes)).values()
        steps, lost = (sum(report[key] for report in reports) for key in ("steps", "lost"))
        logs, moves = await self.broadcast("end", self.nodes), [move.label for move in view.history]
        return RunRecord(logs, is_quiescent, steps, loop.time() - start, lost, moves)

    async def dial(self, pairs: Iterable[Sequence[str]]) -> None:
        """Connect each pair of nodes that has no connection yet."""
        for u, v in pairs:
            if frozenset((u, v)) not in self.connected:
                self.connected.add(frozenset((u, v)))
                await self.nodes[u].request(
                    "dial", other=v, host=self.addresses[v][0], port=self.addresses[v][1]
                )

    async def apply_moves(self, deadline: float) -> bool:
        """Apply enabled moves at random; return whether the run ended before the deadline."""
        loop, pause = asyncio.get_running_loop(), 0.001
        while loop.time() < deadline and not self.has_raised:
            for name in self.nodes:
                # A move may overtake a request, as in the model.
                if self.requests[name] and self.rng.random() < 0.75:
                    await self.relink(name)
                    pause = 0.001
            enabled = [move for move in self.moves if self.view.effect_of(move) is not None]
            options, is_immediate = (
                [move for move in enabled if not move.only_when_quiescent],
                self.rng.random() < 0.5,
            )
            if not options:
                is_quiescent, deferred = await self.poll_quiescence()
                enabled = [move for move in self.moves if self.view.effect_of(move) is not None]
                if is_quiescent and not enabled and not any(self.requests.values()):
                    return True
                options, is_immediate = enabled if is_quiescent and not deferred else [], True
            if options and not is_immediate:  # back-to-back moves expose the most races
                await asyncio.sleep(self.rng.uniform(0, self.timing.move_interval))
            if options and await self.apply_random(options):
                pause = 0.001
            else:
                await asyncio.sleep(pause)
                pause = min(0.02, 2 * pause)
        return False

    async def poll_quiescence(self) -> tuple[bool, int]:
        """Return whether the network is quiescent, and the number of deferred messages."""
        reports = await self.broadcast("report", self.nodes)
        is_idle = not self.view.half_open_ends and not any(
            report["busy"] for report in reports.values()
        )
        arrived = all(
            reports[to]["came"].get(sender) == number
            for sender, report in reports.items()
            for to, number in report["sent"].items()
        )
        return is_idle and arrived, sum(report["waits"] for report in reports.values())

    # ---- Moves -----------------------------------------------------------------------------------

    async def apply_random(self, options: Sequence[RuntimeMove]) -> bool:
        """Apply a random move, perhaps with concurrent injections; return whether any happened."""
        first = self.rng.choice(options)
        injections = {
            move.actor: move
            for move in options
            if move.actor != first.actor and self.is_injection(move)
        }
        # A concurrent `Tell` would release a node that is held for a change of its links.
        others = [
            move
            for move in injections.values()
            if self.is_injection(first) and self.rng.random() < 0.5
        ]
        return any(await asyncio.gather(*map(self.try_move, (first, *others))))

    def is_injection(self, move: RuntimeMove) -> bool:
        """Return whether the move only injects messages or an application action."""
        change = self.view.effect_of(move)
        return change is ACT or (
            isinstance(change, Change) and change == Change(tells=change.tells)
        )

    async def try_move(self, move: RuntimeMove) -> bool:
        """Apply a move, and return False if it is disabled or a node defers its message."""
        change = self.view.effect_of(move)
        if change is None:
            return False
        self.view.record(move)
        done = await self.apply_change(change, move.actor, move.action)
        if not done:
            self.view.undo(move)
        return done

    async def relink(self, node: str) -> None:
        """Serve a node's first request, unless an end has yet to notice that the link went down."""
        view = self.view
        await self.nodes[node].request("hold")  # its queue and its links are now up to date
        change, rest = serve(node, self.requests[node], view.links[node], view.down)
        if not any(
            view.half_open_ends & {(u, v), (v, u)} for u, v in (*change.falls, *change.opens)
        ):
            self.requests[node] = rest
            await self.apply_change(change, node, "relink")
        await self.nodes[node].request("go")

    async def apply_change(self, change: Any, actor: str, action: str) -> bool:
        """Apply a move's effect to the nodes; return whether all accepted it."""
        if change is ACT:
            return bool(await self.nodes[actor].request("act"))
        if not isinstance(change, Change):
            self.view.down ^= {actor}
            encoded = self.codec.encode(change)
            is_done = await self.nodes[actor].request("part", change=encoded, moves=action)
            if actor in self.view.down:
                self.requests[actor] = ()
            return bool(is_done)
        falls = [pair for pair in change.falls if pair[1] in self.view.links[pair[0]]]
        parts = {name: local_change(change, falls, name) for name in self.nodes}
        parts = {name: part for name, part in parts.items() if part != Change()}
        if change != Change(tells=change.tells):
            await self.broadcast("hold", parts)
        self.requests |= dict.fromkeys(change.forgets, ())
        closed, undetected = self.view.apply_change(change)
        ends = [end for u, v in closed for end in ((u, v), (v, u))]
        self.connected -= {frozenset(end) for end in ends}
        taken = await asyncio.gather(*(self.nodes[v].request("unplug", of=u) for u, v in ends))
        for (u, v), number in zip(ends, taken, strict=True):
            delay = (
                self.rng.uniform(0, self.timing.detection_delay) if (u, v) in undetected else None
            )
            await self.nodes[u].request("falls", of=v, taken=number, after=delay)
        for u, v in [end for pair in change.parts for end in (pair, pair[::-1])]:
            sent = (await self.nodes[u].request("report"))["sent"].get(v, 0)
            await self.nodes[v].request("parts", of=u, sent=sent)
        await self.dial([pair[:2] for pair in (*change.opens, *change.meets)])
        done = await asyncio.gather(
            *(
                self.nodes[name].request(
                    "part", change=self.codec.encode(part), moves=action if name == actor else ""
                )
                for name, part in parts.items()
            )
        )
        if all(done) and change.ground is not None:
            self.view.ground = change.ground
        return all(done)
