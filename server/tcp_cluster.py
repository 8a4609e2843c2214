"""Apply moves, faults and link requests over `transport="tcp"`."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any

from roamcheck.model.compiler.dialling import without_close
from roamcheck.model.network import Change, Crash
from roamcheck.model.runtime.environment import TcpEnvironment
from roamcheck.model.runtime.moves import RuntimeMove

from .cluster import Cluster

# By default, half of the ends notice late, so that a reconnect can overtake them on any machine:
# when nothing else is left to do, or after this many seconds.
LATE_DETECTION = 0.25


class TcpCluster(Cluster):
    """The running nodes of a network whose links are connections, each of which ends for good."""

    view_class = TcpEnvironment

    def draw_detection_delay(self) -> float:
        is_late = self.detection_delay is None and self.rng.random() < 0.5
        return LATE_DETECTION if is_late else super().draw_detection_delay()

    async def is_quiescent(self, reports: Mapping[str, Any]) -> bool:
        """Return whether the nodes are idle and have noticed every ended connection.

        If only such detections remain (`withheld`) and their delay was not set by the user, one
        node is told to notice now.
        """
        if not await super().is_quiescent(reports):
            return False
        late = [name for name, report in reports.items() if report["withheld"]]
        if late and self.detection_delay is None and not any(self.requests.values()):
            await self.nodes[self.rng.choice(late)].request("release")
        return not late

    async def try_move(self, move: RuntimeMove) -> bool:
        """Apply a move if it is enabled. A node that moves or crashes is paused first."""
        if move.action not in ("walk", "crash"):
            return await super().try_move(move)
        await self.nodes[move.actor].request("hold")  # its links are now up to date
        is_done = await super().try_move(move)
        await self.nodes[move.actor].request("go")
        return is_done

    async def apply(self, effect: Any, actor: str, action: str) -> bool:
        """Apply a move's effect. A crash of `actor` first breaks all its connections."""
        if not isinstance(effect, Crash):
            return await super().apply(effect, actor, action)
        links = [(actor, peer) for peer in sorted(self.view.links[actor])]
        held = await self.hold_and_sever(Change(falls=links), is_graceful=False)
        is_done = await super().apply(effect, actor, action)
        await self.broadcast("go", held)
        return is_done

    async def apply_change(self, change: Change, actor: str, action: str) -> bool:
        """End and open a change's connections, run its handlers, and return if all accepted.

        Connections end gracefully only if the node `actor` asked for it: `action` is "relink".
        """
        parts = self.split(change)
        held = await self.hold_and_sever(change, is_graceful=action == "relink")
        for dialler, acceptor in change.opens:
            self.requests[acceptor] = without_close(self.requests[acceptor], dialler)
        await self.dial(change.opens)
        is_done = await self.send_parts(parts, actor, action)
        # The nodes in `parts` have resumed by applying their part.
        await self.broadcast("go", held - parts.keys())
        return is_done

    async def hold_and_sever(self, change: Change, is_graceful: bool) -> set[str]:
        """Pause and return the ends of a change's links, and end the connections that it closes."""
        links = (*change.falls, *change.cuts, *change.opens)
        held = {name for link in links for name in link if name in self.nodes}
        await self.broadcast("hold", held)
        # `unaware` holds the (node, peer) ends that have yet to notice.
        ended, unaware = self.view.apply_change(change)
        self.connected -= {*map(frozenset, ended)}
        await asyncio.gather(
            *(
                self.nodes[node].request(
                    "sever", of=peer, is_graceful=is_graceful, after=self.draw_detection_delay()
                )
                for node, peer in unaware
            )
        )
        return held
