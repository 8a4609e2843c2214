"""Apply a test run's moves, faults and link requests to running nodes with `transport="tcp"`.

This code runs in the driver, the process that directs the run. The driver also decides when each
node notices that a connection has ended, that is, when the node gets `link_down`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from roamcheck.model.compiler.dialling import peers_of
from roamcheck.model.network import Change, Crash
from roamcheck.model.runtime.connections import ConnectionPlan
from roamcheck.model.runtime.environment import TcpEnvironment
from roamcheck.model.runtime.moves import RuntimeMove

from .cluster import Cluster

# By default, half of the ended connections are noticed late: after this many seconds, or when
# nothing else is left to do. This lets a reconnect precede `link_down` on a machine of any speed.
LATE_DETECTION = 0.25


class TcpCluster(Cluster):
    """The driver's handle on nodes that are linked by TCP connections, which never reopen."""

    view_class = TcpEnvironment
    view: TcpEnvironment

    def on_notification(self, node: str, kind: str, data: Any) -> None:
        if kind == "noticed":
            self.view.release(node, *data)
        elif kind == "wish":
            self.view.table.enqueue(node, self.codec.decode(data))
        else:
            super().on_notification(node, kind, data)
        self.notified.set()

    def draw_detection_delay(self) -> float:
        is_late = self.detection_delay is None and self.rng.random() < 0.5
        return LATE_DETECTION if is_late else super().draw_detection_delay()

    async def is_quiescent(self, reports: Mapping[str, Any]) -> bool:
        """Return whether the nodes are idle and have noticed every ended connection.

        If only delayed `link_down` calls remain, release one early to save time. Delays that the
        user set with `detection_delay` run in full.
        """
        if not await super().is_quiescent(reports):
            return False
        late = [name for name, report in reports.items() if report["withheld"]]
        has_requests = any(map(self.has_request, self.nodes))
        if late and self.detection_delay is None and not has_requests:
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

    def has_request(self, node: str) -> bool:
        """Return whether the node has a link request, or has yet to learn of a connection."""
        return bool(self.view.table.requests(node) or self.view.table.unaware_of(node))

    def request_plans(self, node: str) -> list[ConnectionPlan]:
        return self.view.table.serve(node, self.view.unreachable_from(node))

    def would_fail(self, node: str) -> bool:
        calls = (call for plan in self.request_plans(node) for call in plan.calls.get(node, ()))
        return any(call.handler == "open_failed" for call in calls)

    async def relink(self, node: str) -> bool:
        """Carry out a node's first link request, or tell the node of a new connection.

        Return False if neither is possible.
        """
        table = self.view.table
        await self.nodes[node].request("hold")  # its queue is now up to date
        requested = [peer for request in table.requests(node)[:1] for peer in peers_of(request)]

        def plans() -> list[ConnectionPlan]:
            learning = [plan for peer in table.unaware_of(node) for plan in table.learn(node, peer)]
            return [*learning, *self.request_plans(node)]

        return await self.perform(plans, [node, *requested], node, "relink")

    async def apply(self, effect: Any, actor: str, action: str) -> bool:
        """Apply a move's effect. A crash of `actor` first breaks all its connections."""
        if not isinstance(effect, Crash):
            return await super().apply(effect, actor, action)
        peers = [peer for peer in self.nodes if peer != actor and self.view.is_live(actor, peer)]
        await self.broadcast("hold", peers)
        await self.change_sockets(self.view.table.crash(actor)[0])
        is_done = await super().apply(effect, actor, action)
        await self.broadcast("go", peers)
        return is_done

    async def apply_change(self, change: Change, actor: str, action: str) -> bool:
        """End and open the connections that `change` names, or else inject its messages.

        Return False if the change is impossible or a node defers an injected message.
        """
        if change.tells:
            return await self.send_parts(self.split(change), actor, action)
        table = self.view.table
        ends = [name for link in (*change.falls, *change.cuts, *change.opens) for name in link]
        if action == "disconnect":
            return await self.perform(lambda: table.disconnect(*ends), ends, actor, action)
        return await self.perform(lambda: table.apply(change), ends, actor, action)

    async def perform(
        self,
        plans: Callable[[], list[ConnectionPlan]],
        names: Iterable[str],
        actor: str,
        action: str,
    ) -> bool:
        """Pause the nodes `names`, and apply a random one of `plans()`. Return False if there is
        none.

        A plan says which connections end and open, and which handlers are called. `actor` is the
        node that logs the step, under the name `action`.
        """
        held = self.nodes.keys() & {*names}
        await self.broadcast("hold", held)  # only then is the table up to date
        calls = {}
        if options := plans():
            plan = self.rng.choice(options)
            await self.change_sockets(plan)
            calls = plan.calls
        await asyncio.gather(
            *(
                self.nodes[name].request("relink", calls=own, moves=action if name == actor else "")
                for name, own in calls.items()
            )
        )
        await self.broadcast("go", held - calls.keys())  # "relink" has resumed the rest
        return bool(options)

    async def change_sockets(self, plan: ConnectionPlan) -> None:
        """Record `plan` in the driver's view, and end and open the connections that it names."""
        self.view.commit(plan)
        for node, peer, number, is_graceful in plan.severed:
            if node not in self.nodes:  # a monitor has no process
                continue
            after = self.draw_detection_delay()
            await self.nodes[node].request(
                "sever", of=peer, number=number, is_graceful=is_graceful, after=after
            )
        for dialler, acceptor in plan.dials:
            await self.open_socket(dialler, acceptor)
