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
        """If only late ends have anything left to do, also let one of them notice."""
        if not await super().is_quiescent(reports):
            return False
        late = [name for name, report in reports.items() if report["withheld"]]
        if late and self.detection_delay is None and not any(self.requests.values()):
            await self.nodes[self.rng.choice(late)].request("release")
        return not late

    async def try_move(self, move: RuntimeMove) -> bool:
        if move.action not in ("walk", "crash"):
            return await super().try_move(move)
        await self.nodes[move.actor].request("hold")  # its links are now up to date
        is_done = await super().try_move(move)
        await self.nodes[move.actor].request("go")
        return is_done

    async def apply(self, effect: Any, actor: str, action: str) -> bool:
        if not isinstance(effect, Crash):
            return await super().apply(effect, actor, action)
        links = [(actor, peer) for peer in sorted(self.view.links[actor])]
        held = await self.hold_and_sever(Change(falls=links), is_graceful=False)
        is_done = await super().apply(effect, actor, action)
        await self.broadcast("go", held)
        return is_done

    async def apply_change(self, change: Change, actor: str, action: str) -> bool:
        parts = self.split(change)
        held = await self.hold_and_sever(change, is_graceful=action == "relink")
        for dialler, acceptor in change.opens:
            self.requests[acceptor] = without_close(self.requests[acceptor], dialler)
        await self.dial(change.opens)
        is_done = await self.send_parts(parts, actor, action)
        await self.broadcast("go", held - parts.keys())
        return is_done

    async def hold_and_sever(self, change: Change, is_graceful: bool) -> set[str]:
        """Pause and return the ends of a change's links, and end the connections that it closes."""
        links = (*change.falls, *change.cuts, *change.opens)
        held = {name for link in links for name in link if name in self.nodes}
        await self.broadcast("hold", held)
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
