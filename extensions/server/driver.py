"""Direct a test run of real node processes, by choosing its faults and moves at random.

The driver plays only the environment. The nodes exchange their messages directly, so the operating
system picks the interleaving. The driver cannot see the nodes' states, so it polls their reports to
learn when the network is quiescent. The run ends when the network is quiescent and no move is left.

A model that declares a `latency` is *timed*: its messages and timers have deadlines.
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

RESPONSE_TIMEOUT = 5  # in seconds, like all the constants below
MOVE_INTERVAL = 0.005  # the default longest pause between moves, in an untimed model
MIN_POLL_INTERVAL = 0.001
MAX_POLL_INTERVAL = 0.02
FAILED_DIAL_INTERVAL = 0.02  # so that a node that redials at once does not flood its log


@dataclass(frozen=True, slots=True)
class RunTiming:
    """The delays, in seconds, and the injected faults of a run."""

    move_interval: float | None = None  # the maximum pause between moves; None: automatic
    detection_delay: float | None = None  # the longest time to detect a disconnect; None: default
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
        # Sometimes partition the network at the start, since otherwise no partition would ever
        # block the first messages.
        if splits and self.rng.random() < 0.3:
            await self.apply_random(splits)
        await cluster.broadcast("go", cluster.nodes)
        is_quiescent = await self.apply_moves(start + timing.time_limit)
        await cluster.broadcast("hold", cluster.nodes)  # so that the counts agree with the logs
        reports = (await cluster.broadcast("report", cluster.nodes)).values()
        steps = sum(report["steps"] for report in reports)
        lost = sum(report["lost"] for report in reports)
        # If a timed run was cut off, do not mark its logs as complete. The nodes stop at slightly
        # different times, so one of them would seem to have missed a deadline.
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
        """Apply enabled moves at random, and serve the nodes' requests to open or close links.

        Return True if the run ends before `deadline` and no handler has raised. While nothing
        happens, polling backs off exponentially.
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
        """Serve at most one request per node to open or close links. Return whether any was served.

        In an untimed model, each request is put off with probability 1/4. A node's dials that would
        fail are served at least `FAILED_DIAL_INTERVAL` apart.
        """
        cluster = self.cluster
        now = asyncio.get_running_loop().time()
        has_served = False
        for name in cluster.nodes:
            # Putting a request off lets a move overtake it, as the model allows. In a timed model,
            # requests have deadlines and cannot be put off.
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
        """Return when the next move is due. A quiescent network gets its move without waiting.

        In a timed model, the pauses are about as long as the nodes' timers. With shorter pauses,
        every fault would come before the first timeout. The pauses are also limited so that all
        moves fit in the first third of the run's time limit.
        """
        now = asyncio.get_running_loop().time()
        longest = self.timing.move_interval
        # Moves are due at once in an untimed model, and a quarter of the time in a timed one.
        if not self.latency or self.rng.random() < 0.25:
            return now
        if longest is None:
            reports = (await self.cluster.broadcast("report", self.cluster.nodes)).values()
            scale = self.latency[1] + max(report["longest_timer"] for report in reports)
            end_of_first_third = deadline - self.timing.time_limit * 2 / 3
            longest = min(2 * scale, (end_of_first_third - now) / 2)
        return now + self.rng.uniform(0, longest)

    async def apply_random(self, options: Sequence[RuntimeMove]) -> bool:
        """Apply one of `options`, chosen at random. Return whether any move took place.

        Moves that only inject a message or an application action may happen together. If one is
        chosen, each other node that has one joins in with probability 1/2.
        """
        # Choose a group first, then a move in it. Faults that count against the same limit form one
        # group, so that a fault with many possible targets is not chosen more often.
        groups: dict[object, list[RuntimeMove]] = {}
        for move in options:
            groups.setdefault(move.fault or id(move), []).append(move)
        first = self.rng.choice(self.rng.choice([*groups.values()]))
        injections = {
            move.actor: move
            for move in options
            if move.actor != first.actor and self.is_injection(move)
        }
        # Never combine injections with another kind of move. That move may pause a node to change
        # its links, and an injection would resume the node too early.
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
