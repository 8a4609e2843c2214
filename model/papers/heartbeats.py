"""The model's state for a tree of brokers that builds itself by heartbeats (the overlay).

The state has the radio links, each broker's leader and next hop, and the heartbeats in flight. The
brokers' behaviour is in `spec/heartbeats.py`. A leader floods one heartbeat per round. To keep the
state space finite, the current round is always numbered 0, and earlier rounds are negative.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from roamcheck.model.papers.scenario import Scenario
from roamcheck.nodes.values.identity import serialized_as
from roamcheck.spec.heartbeats import Heartbeat, Member
from roamcheck.spec.messages import BrokerId

from .overlay import Link, Overlay, initial_overlay, link

RadioChannel = tuple[BrokerId, BrokerId]  # sender, receiver


@serialized_as("Heartbeats")
@dataclass(frozen=True, slots=True)
class HeartbeatOverlay(Overlay):
    """A tree of brokers that is maintained by heartbeats.

    The fields of `Overlay` are computed from the brokers' next hops: a link joins a broker to its
    next hop while the two are in radio range.
    """

    radio: tuple[Link, ...] = ()  # the pairs that are in radio range
    members: tuple[Member, ...] = ()
    air: tuple[tuple[RadioChannel, tuple[Heartbeat, ...]], ...] = ()  # in flight, in FIFO order
    late: tuple[tuple[RadioChannel, Heartbeat], ...] = ()  # delayed; may arrive at any later time
    misses: int = 1  # missed rounds that a broker tolerates before it becomes leader
    half: bool = False  # the round's second half has begun (option next-hop = patient)
    # The brokers whose next hop is back in range, and which rejoin it on its next heartbeat. This
    # is used only with the option short-break = migrates.
    healed: tuple[BrokerId, ...] = ()

    @property
    def has_pending_leader(self) -> bool:
        """Whether a leader has yet to send this round's heartbeat, or a broker must become leader.

        A broker must become leader once it has missed more than `misses` rounds.
        """
        return any(i.newest < 0 if i.hop is None else i.missed > self.misses for i in self.members)

    @property
    def idle(self) -> bool:
        """Whether the current round is complete."""
        return not self.air and not self.has_pending_leader

    def member(self, b: BrokerId) -> Member:
        """Return b's local state."""
        return next(i for i in self.members if i.me == b)

    def with_member(self, i: Member) -> HeartbeatOverlay:
        """Return the overlay with one broker's state replaced."""
        members = tuple([i if other.me == i.me else other for other in self.members])
        return self.with_members(members, self.radio)

    def with_members(
        self, members: tuple[Member, ...], radio: tuple[Link, ...]
    ) -> HeartbeatOverlay:
        """Return the overlay with these broker states and radio links, and recompute its tree.

        Each broker is linked to its next hop if the two are in radio range. Brokers in `healed`
        have just come back into range, and stay unlinked until the next heartbeat. `tops` lists the
        brokers that have lost their next hop, which `parents` still remembers.
        """
        hops = {i.me: link(i.me, i.hop) for i in members if i.hop is not None}
        healed = tuple([b for b in self.healed if hops.get(b) in radio])
        joined = {pair for b, pair in hops.items() if b not in healed}
        return replace(
            self,
            radio=radio,
            members=members,
            links=tuple(sorted(joined.intersection(radio))),
            parents=tuple([(i.me, i.hop or i.last) for i in members]),
            tops=tuple([i.me for i in members if i.hop is None and i.last is not None]),
            healed=healed,
        )

    def in_range_of(self, b: BrokerId) -> list[BrokerId]:
        """Return the brokers in radio range of b."""
        return [v if u == b else u for u, v in self.radio if b in (u, v)]

    def with_broadcast(
        self, b: BrokerId, beat: Heartbeat, excluded: BrokerId | None = None
    ) -> HeartbeatOverlay:
        """Return the overlay after b sends a heartbeat to all in range except `excluded`.

        `air` holds the heartbeats in flight, by (sender, receiver).
        """
        air = dict(self.air)
        for to in self.in_range_of(b):
            if to != excluded:
                air[b, to] = (*air.get((b, to), ()), beat)
        return replace(self, air=tuple(sorted(air.items())))

    def without_head(self, channel: RadioChannel) -> HeartbeatOverlay:
        """Return the overlay without the first heartbeat on a channel."""
        air = ((other, beats[1:] if other == channel else beats) for other, beats in self.air)
        return replace(self, air=tuple([(other, beats) for other, beats in air if beats]))

    def with_radio(self, pairs: tuple[Link, ...]) -> HeartbeatOverlay:
        """Return the overlay with these radio links. Heartbeats on removed links are lost.

        Each entry of `air` (in flight) and `late` (delayed) begins with its (sender, receiver).
        """
        radio = tuple(sorted(pairs))
        pruned = replace(
            self,
            air=tuple([item for item in self.air if link(*item[0]) in radio]),
            late=tuple([item for item in self.late if link(*item[0]) in radio]),
        )
        return pruned.with_members(self.members, radio)


def initial_ground(scenario: Scenario) -> Overlay:
    """Return the initial broker topology, with heartbeat state (between rounds) if it has any."""
    tree = initial_overlay(scenario)
    rules = scenario.overlay
    if rules is None:
        return tree
    leader = {b: tree.path_to_leader(b)[-1] for b, _ in tree.parents}
    # Each broker knows its leader and next hop, and has heard the current round, number 0.
    members = tuple([Member(b, leader[b], tree.parent(b), 0) for b, _ in tree.parents])
    radio = tuple(sorted(link(BrokerId(u), BrokerId(v)) for u, v in rules.radio))
    return HeartbeatOverlay((), (), misses=rules.misses).with_members(members, radio)
