"""How TCP connections begin and end within a step.

Two nodes share at most one *live* connection, whose messages are on the ordinary channels. Each
end may also hold *ended* connections that it has not noticed yet. A node is linked to a peer until
it notices the end of its newest connection, which is the live one or else the last ended one.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import compress, count, product
from typing import Self

from roamcheck.model.compiler.channels import Ended
from roamcheck.model.compiler.dialling import without_close
from roamcheck.model.compiler.execution import StepExecution
from roamcheck.model.compiler.layout import Channel
from roamcheck.model.interface import Disabled
from roamcheck.model.network import Change
from roamcheck.nodes.recording import LINK_DOWN


class TcpExecution(StepExecution):
    """A step over `transport="tcp"`.

    The slot ("live", u, v) holds u's number for its open connection with v, or None. The slot
    ("ended", u, v) lists the connections whose end v has not noticed, each with v's number for it
    and the messages from u that v can still read. Both channels and "ended" slots are thus named
    sender first.
    """

    def connection(self, node: str, other: str) -> int:
        """Return the node's number for its live connection to `other`, or its last ended one."""
        live = self.values["live", node, other]
        return int(self.values["ended", other, node][-1].number if live is None else live)

    def is_live(self, node: str, other: str) -> bool:
        return node == other or self.values["live", node, other] is not None

    def has_traffic(self, channel: Channel) -> bool:
        """Return whether a live or ended connection has messages that no partition holds back."""
        ended = self.values["ended", *channel]
        has_messages = bool(self.values[channel]) or any(each.messages for each in ended)
        return has_messages and not self.values.get(("blocked", *channel))

    def put_on_channel(self, channel: Channel, message: object) -> None:
        if self.is_live(*channel):  # a send on an ended connection vanishes
            super().put_on_channel(channel, message)
        else:
            self.layout.on_disturbed(LINK_DOWN, *channel)
            self.events.append((channel[0], "discarded", (channel[1], message)))

    def pending_detection(
        self, change: Change, ends: Sequence[Channel] | None = None
    ) -> Disabled | None:
        """Connecting waits for the peer to be reachable, not for it to notice old connections."""
        for node, other, *_ in change.opens:  # `opens` has (dialler, peer, ...)
            if not self.can_reach(node, other):
                return Disabled(f"{other} is running, and no partition separates it from {node}")
        return None

    def link(self, node: str, other: str) -> None:
        """Open the node's end of a new connection to `other`, and give it a number.

        A node numbers its connections to a peer so that its handlers can tell them apart. The new
        one gets the lowest number that is not taken by an ended connection which the node has yet
        to notice.
        """
        super().link(node, other)
        # "ended" is keyed (sender, receiver) and the node reads from it, so `other` comes first.
        # "live" is keyed by the owner of the number, so `node` comes first.
        used = {ended.number: ended for ended in self.values["ended", other, node]}
        # None of them is the newest any more, so their age no longer tells states apart.
        self.values["ended", other, node] = tuple(used[number] for number in sorted(used))
        self.values["live", node, other] = next(n for n in count() if n not in used)

    def apply_request(self, change: Change) -> Iterator[StepExecution]:
        """Apply a node's own `Close` and `Open`. What it sent before closing still arrives."""
        return self.apply_change(change, is_graceful=True)

    def apply_change(self, change: Change, is_graceful: bool = False) -> Iterator[StepExecution]:
        """End the change's connections, then open its new ones. Yield each resulting branch.

        A node that leaves gets `link_down` now, and its peer in a later step. Unless `is_graceful`,
        any prefix of the messages in flight may survive.
        """
        # `left` holds (leaving node, peer) pairs. `ending` holds the directions (sender, receiver)
        # whose receiver will notice the end later; a cut ends both.
        left = [(u, v) for u, v in change.falls if self.values[u].linked(v)]
        # `link_down` needs the connection numbers, so read them before `abandon` drops them.
        numbers = [self.connection(*end) for end in left]
        ending = [end for end in left if self.is_live(*end)]
        ending += [end for u, v in change.cuts for end in ((u, v), (v, u))]
        for end in left:
            self.abandon(*end)
        # A pending `Close` in the acceptor's request queue must not hit the new connection.
        for dialler, acceptor, *_ in change.opens:
            if (requests := ("wish", acceptor, "")) in self.values:
                self.values[requests] = without_close(self.values[requests], dialler)
        for branch in self.end_directions(ending, is_graceful):
            for (node, other), number in zip(left, numbers, strict=True):
                branch.call(node, "link_down", other, connection=number)
            yield from branch.open_and_inject(change, left)

    def crash(self, name: str) -> Iterator[StepExecution]:
        """End all of a node's connections, then stop it."""
        peers = [other for other in self.layout.nodes if ("live", name, other) in self.values]
        # The peers of live connections notice the end later. The node itself loses whatever it
        # could still have read, from ended connections too.
        ending = [(name, other) for other in peers if self.is_live(name, other)]
        for other in peers:
            self.abandon(name, other)
            self.values["ended", other, name] = ()
        for branch in self.end_directions(ending):
            yield from StepExecution.crash(branch, name)

    def abandon(self, node: str, other: str) -> None:
        """Make a node drop its newest connection without reading any more from it."""
        # With no live connection, the newest is the last ended one.
        if not self.is_live(node, other):
            self.values["ended", other, node] = self.values["ended", other, node][:-1]
        # The channel (other, node) holds the messages that the node will now never read.
        if self.values.get((other, node)):
            self.layout.on_disturbed(LINK_DOWN, other, node)
        self.values |= {("live", node, other): None, (other, node): ()}
        self.values[node] = self.values[node].without_link(other)

    def end_directions(
        self, channels: Sequence[Channel], is_graceful: bool = False
    ) -> Iterator[Self]:
        """End live connections at their receivers. Yield a branch per choice of what survives.

        Each of `channels` is (sender, receiver). Any prefix of its messages may survive, or all of
        them if `is_graceful`. They move to a new ended connection, which keeps the receiver's
        number.
        """
        contents = [self.values.get(channel, ()) for channel in channels]
        for channel in compress(channels, contents):
            self.layout.on_disturbed(LINK_DOWN, *channel)
        prefixes = [
            [messages] if is_graceful else [messages[:n] for n in range(len(messages), -1, -1)]
            for messages in contents
        ]
        for survivors in product(*prefixes):
            branch = self.fork()
            for (u, v), messages in zip(channels, survivors, strict=True):
                branch.values["ended", u, v] += (Ended(branch.values["live", v, u], messages),)
                branch.values |= {("live", v, u): None, (u, v): ()}
            yield branch

    def take_message(self, channel: Channel, connection: Ended) -> None:
        """Remove the first surviving message of an ended connection."""
        self.values["ended", *channel] = tuple(
            replace(each, messages=each.messages[1:]) if each is connection else each
            for each in self.values["ended", *channel]
        )

    def notice(self, node: str, other: str, connection: Ended) -> None:
        """Call `link_down` for an ended connection, which frees its number."""
        ended = self.values["ended", other, node]
        # The node stays linked to `other` until it notices the end of its newest connection.
        if connection is ended[-1] and not self.is_live(node, other):
            self.values[node] = self.values[node].without_link(other)
        self.values["ended", other, node] = tuple(each for each in ended if each is not connection)
        self.call(node, "link_down", other, connection=connection.number)
