"""Choose at random which nodes or channel a move or fault of a test run affects.

A large network has too many moves to list. So this module proposes one, and the caller tries
whether it is enabled. Every enabled move must have a chance of being proposed. Random places seldom
interact, so many moves are aimed at busy or recently moved nodes.
"""

from __future__ import annotations

from functools import cached_property
from random import Random

from roamcheck.checker.hunts.networks.execution.actions import Key
from roamcheck.checker.hunts.networks.execution.running_network import RunningNetwork
from roamcheck.checker.hunts.networks.runs import CRASH_IN_HANDLER, MESSAGE_FAULTS, ONE_WAY
from roamcheck.checker.hunts.networks.sparse.slots import is_channel
from roamcheck.model.network import ALL
from roamcheck.model.support.text import stable_str

from .calls import FunctionMoves

MAX_BLOCKED_PAIRS = 1_000  # node pairs in a partition; every step copies an entry for each
ROLE_SHARE = 0.25  # the fraction of runs whose first aimed move targets the lowest-named node


class Proposer:
    """Proposes the moves of one run. `aim` is the probability that a move is aimed."""

    def __init__(self, running: RunningNetwork, aim: float, rng: Random) -> None:
        self.running = running
        self.aim = aim
        self.rng = rng
        self.names = [*running.layout.nodes]
        self.acting = running.layout.nodes_with("act")
        # Models mostly give a role, such as the root's, to the lowest name.
        first = min(self.names) if rng.random() < ROLE_SHARE else rng.choice(self.names)
        self.recent = [first]  # `note` appends the nodes of each move
        self.latest: Key = ("", (), "")

    @cached_property
    def functions(self) -> FunctionMoves:
        return FunctionMoves(self.running, self.rng)

    @cached_property
    def listed(self) -> dict[str, dict[tuple[str, ...], list[Key]]]:
        """The moves that the network's `may` option lists, by action and first node."""
        listed: dict[str, dict[tuple[str, ...], list[Key]]] = {}
        for key in self.running.actions.optional:
            listed.setdefault(key[0], {}).setdefault(key[1][:1], []).append(key)
        return listed

    def budgets(self) -> dict[tuple[str, ...], float]:
        """Return how many steps the environment may take, by the actions that share a budget."""
        layout = self.running.layout
        budgets = {(*sorted({*self.listed, *self.running.actions.bare}),): layout.net.at_most}
        for action, limit in self.running.actions.fault_budgets().items():
            budgets[
                (action, CRASH_IN_HANDLER) if action == "fail" and layout.cuts else (action,)
            ] = limit
        budgets["act",] = ALL if self.acting else 0
        return {actions: count for actions, count in budgets.items() if actions and count}

    def note(self, move: Key) -> None:
        """Remember a move that was made, so that later ones can be aimed at it."""
        self.recent += filter(self.running.layout.nodes.__contains__, move[1])
        if move[0] == "call":
            self.functions.note(move)
        self.latest = move

    def offer(self, action: str, name: str) -> Key | None:
        """Return a step for a random timer or action of the node `name`, or None if it has none."""
        options = self.running.offered(action, name)
        return (action, (name,), stable_str(self.rng.choice(options))) if options else None

    def node(self) -> str:
        """Draw a node for a move. With probability `aim`, it is busy or recently moved."""
        rng = self.rng
        if rng.random() >= self.aim:
            return rng.choice(self.names)
        if (pending := self.running.pending()) and rng.random() < 0.5:
            slot: tuple[str, ...] = rng.choice(pending)
            return rng.choice([name for name in slot[-2:] if name] or self.names)
        return rng.choice(self.recent[-4:])

    def propose(self, action: str) -> Key | None:
        """Return a step of the environment that is likely to be enabled."""
        running = self.running
        rng = self.rng
        if action in MESSAGE_FAULTS:
            channels = [*filter(is_channel, running.pending())]
            return (action, rng.choice(channels), "") if channels else None
        if action == "early":
            ends = rng.sample(rng.choice(running.pending() or [("", "")])[-2:], 2)
            return action, (ends[0],), ends[1]
        who = self.node()
        if action == CRASH_IN_HANDLER:
            return action, rng.choice([(), (who,)]), ""
        if action == "call":
            return self.functions.draw(who)
        if action == "split":
            return action, self.side_around(who), rng.choice(("", "", ONE_WAY))
        if action == "act":
            return self.offer(action, who if who in self.acting else rng.choice(self.acting))
        key = (action, self.nodes_for(action, who), "")
        is_free = action in ("fail", "cut") or action in running.actions.bare
        if is_free or key in running.actions.optional:
            return key
        by_node = self.listed[action]
        return rng.choice(by_node.get(key[1][:1]) or rng.choice([*by_node.values()]))

    def side_around(self, who: str) -> tuple[str, ...]:
        """Draw a mostly connected group around `who`, and return it or the other nodes."""
        rng = self.rng
        everyone = self.running.layout.participants
        most = min(len(everyone) // 2, MAX_BLOCKED_PAIRS // len(self.names))
        side = [who]
        for _ in range(rng.randrange(max(1, most))):
            near = {v for u in side for v in self.running.state[u].links}.difference(side)
            side.append(rng.choice(sorted(near) if near and rng.random() < 0.8 else everyone))
        is_inside = rng.random() < 0.5  # in a one-way partition, the order of the sides matters
        return tuple(name for name in everyone if (name in side) == is_inside)

    def nodes_for(self, action: str, who: str) -> tuple[str, ...]:
        rng = self.rng
        state = self.running.state
        if action in ("up", "down") and self.latest[0] in ("up", "down") and rng.random() < 0.2:
            return tuple(rng.sample(self.latest[1], 2))  # a link flaps
        if action == "up":
            other = self.node()
            return who, rng.choice(self.names) if other == who else other
        if action in ("down", "cut", "walk"):
            peer = rng.choice(sorted(state[who].links - {who}) or [who])
            return (who, peer, self.node()) if action == "walk" else (who, peer)
        if action == "restart":
            return (rng.choice([name for name in self.names if not state[name].up] or [who]),)
        return (who,)
