"""Drive a run: decide at random which moves and faults happen, and when.

The nodes exchange their messages directly, so the operating system picks the interleaving. The
driver plays only the environment. It cannot see the nodes' states, so it polls their reports to
learn when the network is quiescent. The run ends when, in addition, no move is left.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from random import Random

from roamcheck.model.network import Change, Partition
from roamcheck.model.runtime.faults import latency_range, uses_tcp
from roamcheck.model.runtime.log import NodeConfig
from roamcheck.model.runtime.moves import ACT, RuntimeMove, runtime_moves
from roamcheck.nodes.errors import ModelError

from .cluster import Cluster
from .peers_file import Address
from .tcp_cluster import TcpCluster

RESPONSE_TIMEOUT = 5  # seconds, as are the following
MOVE_INTERVAL = 0.005  # the default without `latency`
MIN_POLL_INTERVAL = 0.001
MAX_POLL_INTERVAL = 0.02
FAILED_DIAL_INTERVAL = 0.02  # so that a node that redials at once does not flood its log


@dataclass(frozen=True, slots=True)
class RunTiming:
    """The delays, in seconds, and the injected faults of a run."""

    move_interval: float | None = None  # the maximum pause between moves; None: automatic
    detection_delay: float | None = None  # the maximum time to detect a disconnect; likewise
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


class Driver:
    """Executes runs one after another on the same node processes."""

    def __init__(
        self, config: NodeConfig, addresses: Mapping[str, Address], timing: RunTiming
    ) -> None:
        """Prepare to drive the nodes that listen at `addresses`, without connecting yet."""
        self.config = config
        self.timing = timing
        self.latency = latency_range(config.layout)  # (min, max) in seconds; None if not timed
        self.moves = runtime_moves(config.layout)
        cluster_class = TcpCluster if uses_tcp(config.layout) else Cluster
        self.cluster = cluster_class(config, addresses, timing.detection_delay)

    async def run(self, seed: str) -> RunRecord:
        """Execute one run. Raises ModelError if a node fails or stops responding."""
        try:
            async with asyncio.timeout(self.timing.time_limit + RESPONSE_TIMEOUT):
                return await self.execute(seed)
        except TimeoutError:
            # The nodes that still owe a reply to a command.
            names = ", ".join(
                name for name, control in self.cluster.nodes.items() if control.replies
            )
            raise ModelError(
                f"{names} stopped responding; check its handlers for an infinite loop"
            ) from None

    async def execute(self, seed: str) -> RunRecord:
        """Run from a random initial state until quiescence or the time limit."""
        cluster = self.cluster
        loop = asyncio.get_running_loop()
        timing = self.timing
        self.rng = Random(seed)
        start = loop.time()
        initial = self.rng.randrange(len(self.config.initial))
        options = {"initial": initial, "seed": seed, "loses": timing.loss, "delay": timing.delay}
        await cluster.broadcast("begin", cluster.nodes, **options)
        cluster.reset(initial, self.rng)  # earlier notifications belong to the previous run
        self.next_failed_dial = dict.fromkeys(cluster.nodes, start)
        view = cluster.view
        await cluster.dial((u, v) for u in view.links for v in view.links[u] & cluster.nodes.keys())
        splits = [move for move in self.moves if isinstance(view.effect_of(move), Partition)]
        if splits and self.rng.random() < 0.3:  # a later one would miss the first messages
            await self.apply_random(splits)
        await cluster.broadcast("go", cluster.nodes)
        is_quiescent = await self.apply_moves(start + timing.time_limit)
        await cluster.broadcast("hold", cluster.nodes)  # so that the counts agree with the logs
        reports = (await cluster.broadcast("report", cluster.nodes)).values()
        steps = sum(report["steps"] for report in reports)
        lost = sum(report["lost"] for report in reports)
        # Nodes stop at slightly different times, so `end` would claim that one missed a deadline.
        is_complete = is_quiescent or not self.latency
        logs = await cluster.broadcast("end", cluster.nodes, is_complete=is_complete)
        moves = [move.label for move in view.history]
        return RunRecord(
            logs=logs,
            is_quiescent=is_quiescent,
            steps=steps,
            seconds=loop.time() - start,
            lost=lost,
            moves=moves,
        )

    async def apply_moves(self, deadline: float) -> bool:
        """Apply enabled moves at random; return whether the run ended before the deadline.

        It also serves the nodes' link requests. While nothing happens, polling backs off
        exponentially. Returns False if a handler raised.
        """
        loop = asyncio.get_running_loop()
        cluster = self.cluster
        pause = MIN_POLL_INTERVAL
        due = await self.next_move_time(deadline)
        while loop.time() < deadline and not cluster.has_raised:
            cluster.notified.clear()
            has_progressed = await self.serve_requests()
            options = await self.await_options(due)
            if options is None:
                return True
            if options and await self.apply_random(options):
                has_progressed = True
                due = await self.next_move_time(deadline)
            if not has_progressed:
                with suppress(TimeoutError):
                    async with asyncio.timeout(pause):
                        await cluster.notified.wait()
            pause = MIN_POLL_INTERVAL if has_progressed else min(MAX_POLL_INTERVAL, 2 * pause)
        return False

    async def serve_requests(self) -> bool:
        """Serve at most one link request of each node, and return whether any was served.

        A request asks to open or close links. Without declared latency, each is skipped a quarter
        of the time. A node's dials that would fail are `FAILED_DIAL_INTERVAL` apart.
        """
        cluster = self.cluster
        now = asyncio.get_running_loop().time()
        has_served = False
        for name in cluster.nodes:
            # A move may overtake a request, as in the model. In timed mode it has a deadline.
            if not cluster.has_request(name) or (not self.latency and self.rng.random() >= 0.75):
                continue
            if cluster.would_fail(name):
                if now < self.next_failed_dial[name]:
                    continue
                self.next_failed_dial[name] = now + FAILED_DIAL_INTERVAL
            has_served |= await cluster.relink(name)
        return has_served

    def enabled_moves(self) -> list[RuntimeMove]:
        return [move for move in self.moves if self.cluster.view.effect_of(move) is not None]

    async def await_options(self, due: float) -> list[RuntimeMove] | None:
        """Return the moves that may happen next, or None if the run is over.

        Before the time `due`, moves are offered only if the network is quiescent. An empty list
        means that the caller should ask again.
        """
        cluster = self.cluster
        interval = self.timing.move_interval
        enabled = self.enabled_moves() if asyncio.get_running_loop().time() >= due else []
        if options := [move for move in enabled if not move.only_when_quiescent]:
            if not self.latency and self.rng.random() >= 0.5:  # back-to-back moves expose races
                longest = MOVE_INTERVAL if interval is None else interval
                await asyncio.sleep(self.rng.uniform(0, longest))
            return options
        reports = await cluster.broadcast("report", cluster.nodes)
        if not await cluster.is_quiescent(reports):
            return []
        enabled = self.enabled_moves()
        if not enabled and not any(map(cluster.has_request, cluster.nodes)):
            return None
        # `waits` counts messages that have arrived but are unhandled. No move is offered then.
        has_deferred_messages = any(report["waits"] for report in reports.values())
        return [] if has_deferred_messages else enabled

    async def next_move_time(self, deadline: float) -> float:
        """Return when the next move is due, unless the network becomes quiescent before.

        In timed mode, pauses are on the scale of the timers, or every fault would precede the first
        timeout. They shrink so that all fit in the first third of the time limit.
        """
        now = asyncio.get_running_loop().time()
        longest = self.timing.move_interval
        # `latency` is (min, max) in timed mode, else None. Even then, a quarter of the moves come
        # at once.
        if not self.latency or self.rng.random() < 0.25:
            return now
        if longest is None:
            reports = (await self.cluster.broadcast("report", self.cluster.nodes)).values()
            scale = self.latency[1] + max(report["longest_timer"] for report in reports)
            end_of_first_third = deadline - self.timing.time_limit * 2 / 3
            longest = min(2 * scale, (end_of_first_third - now) / 2)
        return now + self.rng.uniform(0, longest)

    async def apply_random(self, options: Sequence[RuntimeMove]) -> bool:
        """Apply a random move, perhaps with concurrent injections; return whether any happened.

        An injection only hands a node a message or an application action. If the chosen move is
        one, each other node gets one of its own with probability 1/2.
        """
        groups: dict[object, list[RuntimeMove]] = {}  # a budget counts once, whatever its size
        for move in options:
            groups.setdefault(move.fault or id(move), []).append(move)
        first = self.rng.choice(self.rng.choice([*groups.values()]))
        injections = {
            move.actor: move
            for move in options
            if move.actor != first.actor and self.is_injection(move)
        }
        # A concurrent `Inject` would release a node that is held for a change of its links.
        others = [
            move
            for move in injections.values()
            if self.is_injection(first) and self.rng.random() < 0.5
        ]
        return any(await asyncio.gather(*map(self.cluster.try_move, (first, *others))))

    def is_injection(self, move: RuntimeMove) -> bool:
        """Return whether the move only injects messages or an application action."""
        change = self.cluster.view.effect_of(move)
        return change is ACT or (
            isinstance(change, Change) and change == Change(tells=change.tells)
        )
