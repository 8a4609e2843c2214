"""Elect a leader among the brokers and build their spanning tree, by flooding heartbeats.

The papers describe this tree, the overlay, without pseudocode (section 4 of the 2019 and 2023
papers, section 3.3 of the 2016 paper). A leader floods one heartbeat in each numbered round. A
broker that receives a new round makes the sender its next hop and forwards the heartbeat. After too
many missed rounds, a broker declares itself leader. Between two leaders, the smaller name wins.
Options called readings settle what the papers leave unclear.

Only the order and age of rounds matter. So a caller may advance time in either of two ways:
increase the current round `now`, or keep it fixed and decrease all stored round numbers.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from typing import Any, NamedTuple

from roamcheck.nodes.interface import LATER, Close, Open, Sends
from roamcheck.nodes.violation import Violation

from .messages import BrokerId
from .readings import PRINTED, Readings


class Heartbeat(NamedTuple):
    """A leader's heartbeat for one round."""

    leader: BrokerId
    round: int

    def __str__(self) -> str:
        return f"{self.leader}'s round"

    @property
    def since(self) -> int:
        """The leader's first round. Always 0 here, so that only names decide between leaders."""
        return 0


class Senior(NamedTuple):
    """A heartbeat that says since which round its leader leads, so that the oldest can win."""

    leader: BrokerId
    round: int
    since: int


@cache
def priority(b: BrokerId) -> tuple[tuple[str | int, ...], str]:
    """Return the election key; the smallest wins. Numbers sort naturally: b2 before b10."""
    parts = re.split("([0-9]+)", b)
    return tuple(int(part) if part.isdecimal() else part for part in parts), b


@dataclass(frozen=True, slots=True)
class Member:
    """What one broker knows of its leader, and of its next hop towards that leader."""

    me: BrokerId
    leader: BrokerId
    hop: BrokerId | None  # the next hop to the leader; None at the leader
    newest: int  # the leader's latest known round
    missed: int = 0  # consecutive rounds without a new heartbeat
    last: BrokerId | None = None  # at a leader, its previous next hop
    # the leader's first round, under the reading priority = oldest
    since: int = field(default=0, metadata={"omit_if_empty": True})

    def takes(self, beat: Heartbeat | Senior, now: int, misses: int, readings: Readings) -> bool:
        """Return whether to accept a heartbeat: it has a newer round or a better leader.

        `now` is the current round. With the option stale = refused, a heartbeat that is more than
        `misses` rounds old is rejected. A leader, which has no `hop`, ignores its own heartbeats.
        """
        if readings.stale == "refused" and now - beat.round > misses:
            return False
        if beat.leader == self.leader:
            return self.hop is not None and beat.round > self.newest
        return self.prefers(beat)

    def prefers(self, beat: Heartbeat | Senior) -> bool:
        """Return whether the heartbeat's leader outranks the current one, by age and then name."""
        return (beat.since, priority(beat.leader)) < (self.since, priority(self.leader))

    def follows(self, beat: Heartbeat | Senior, sender: BrokerId) -> Member:
        """Accept the heartbeat, making its sender the next hop."""
        return Member(self.me, beat.leader, sender, beat.round, since=beat.since)

    def stands(self, now: int) -> Member:
        """Become leader, without having sent a heartbeat yet."""
        return Member(self.me, self.me, None, now - 1, last=self.hop)

    def begins(self, now: int) -> Member:
        """Start round `now` as leader."""
        return replace(self, newest=now)


PERIOD = 1.0  # seconds from one round to the next


@dataclass(frozen=True, slots=True)
class Station:
    """A node that runs the heartbeat protocol for one broker, with ever-growing round numbers.

    Heartbeats travel over radio links. The node also opens and closes the links of the tree, which
    notifies the brokers at both ends. A tree link that went out of range is reopened at the next
    heartbeat.
    """

    member: Member
    misses: int = 1
    readings: Readings = PRINTED
    now: int = 0  # the latest known round of any leader
    # The leader that last timed out, and how far its round numbers lag behind `now`.
    gone: tuple[str, int] = ("", 0)
    hears: tuple[str, ...] = ()
    joined: bool = False  # the tree link to the next hop is open

    def timers(self) -> dict[str, float]:
        """Return the leader's timer for its next round, or a follower's timer for a missed round.

        A follower's first timeout has half a period of slack.
        """
        i = self.member
        if i.hop is None:
            return {f"round {self.now + 1}": PERIOD}
        name = f"nothing after round {i.newest} of {i.leader}, {i.missed} missed"
        return {name: PERIOD if i.missed else 1.5 * PERIOD}

    def timeout(self, name: str) -> tuple[Station, Sends]:
        """Start the next round, or count a missed one and become leader after too many.

        A leader sends a heartbeat to the radio neighbours in `hears`. A follower tolerates `misses`
        missed rounds, then closes its tree link and starts to lead.
        """
        i = self.member
        now = self.now + 1
        closes = []
        if i.hop is not None:
            closes = [Close(i.hop)] if self.joined else []
            i = replace(i, missed=i.missed + 1)
            if i.missed <= self.misses:
                return replace(self, member=i), ()
            # Remember the lost leader, and how far its round numbers lag behind `now`. `receive`
            # needs this to tell the age of that leader's late heartbeats.
            self = replace(self, gone=(i.leader, now - i.newest - i.missed))
            i = i.stands(now)
            i = replace(i, since=now if self.readings.priority == "oldest" else 0)
        beat = Senior(i.me, now, i.since) if i.since else Heartbeat(i.me, now)
        after = replace(self, member=i.begins(now), now=now, joined=False)
        return after, [*closes, *((b, beat) for b in self.hears)]

    def receive(self, sender: str, beat: Heartbeat | Senior) -> Any:
        """Accept a heartbeat, drop it (None), or defer it (LATER).

        Accepting makes `sender` the next hop and forwards the heartbeat. With the option next-hop =
        patient, a broker defers heartbeats from other neighbours while its next hop is in range and
        has missed no round.
        """
        i = self.member
        # Each leader numbers its own rounds, so estimate the current round of this heartbeat's
        # leader. `gone` holds the leader that last timed out, and its lag behind `now`.
        if beat.leader == self.gone[0]:
            newest = self.now - self.gone[1]
        elif beat.leader == i.leader:
            newest = i.newest + i.missed
        else:
            newest = beat.round
        if not i.takes(beat, max(newest, beat.round), self.misses, self.readings):
            return None
        is_patient = self.readings.next_hop == "patient" and i.hop in self.hears and not i.missed
        if is_patient and i.hop != sender:
            return LATER
        changes: list[Close | Open] = []
        if i.hop != sender or not self.joined:
            if self.joined and i.hop is not None:
                changes.append(Close(i.hop))
            changes.append(Open(sender))
        excluded = sender if self.readings.broadcast == "all-but-source" else None
        now = max(self.now, beat.round)
        member = i.follows(beat, BrokerId(sender))
        after = replace(self, member=member, now=now, gone=("", 0), joined=True)
        return after, [*changes, *((b, beat) for b in self.hears if b != excluded)]

    def link_up(self, other: str) -> Station:
        return replace(self, hears=tuple(sorted({*self.hears, other})))

    def link_down(self, other: str) -> tuple[Station, Sends]:
        """Forget the radio neighbour, and close the tree link if it is the next hop."""
        after = replace(self, hears=tuple(b for b in self.hears if b != other))
        if other != self.member.hop or not self.joined:
            return after, ()
        return replace(after, joined=False), [Close(other)]


# ---- properties ----------------------------------------------------------------------------------

Links = Iterable[tuple[BrokerId, BrokerId]]


def no_hop_cycle(members: Sequence[Member]) -> Violation | None:
    """Check that the next hops form no cycle, counting those over links that are down."""
    hop = {i.me: i.hop for i in members}
    for b in hop:
        path: list[BrokerId] = []
        current: BrokerId | None = b
        while current is not None and current not in path:
            path.append(current)
            current = hop[current]
        if current is not None:
            cycle = " → ".join([*path[path.index(current) :], current])
            return Violation("next hops never form a cycle", (("next hops", cycle),))
    return None


def next_hops(members: Sequence[Member]) -> Violation:
    """Return all next hops, packed as a Violation, to check that they eventually stop changing.

    The `Violation` is only a container here. Nothing has failed.
    """
    return Violation(
        "next hops eventually stop changing",
        tuple((i.me, i.hop or "leads") for i in members),
    )


def one_leader(members: Sequence[Member], links: Links) -> Violation | None:
    """Check that every broker follows the highest-priority broker of its component."""
    for component in components(members, links):
        best = min(component, key=priority)
        for i in members:
            if i.me in component and i.leader != best:
                details = (("broker", i.me), ("follows", i.leader), ("the best is", best))
                return Violation("all connected nodes follow the best leader among them", details)
    return None


def spanning_tree(members: Sequence[Member], links: Links) -> Violation | None:
    """Check that the next hops lead to the leader over links that are up."""
    up = {frozenset(pair) for pair in links}
    hop = {i.me: i.hop for i in members}
    for i in members:
        current = i.me
        path = [i.me]
        while current != i.leader:
            parent = hop[current]
            if parent is None or parent in path or frozenset((current, parent)) not in up:
                details = (("broker", i.me), ("its leader", i.leader), ("path", " → ".join(path)))
                return Violation(
                    "next hops go over links that are up, and lead to the leader", details
                )
            current = parent
            path.append(current)
    return None


def components(members: Sequence[Member], links: Links) -> list[set[BrokerId]]:
    """Return the connected components of the brokers."""
    component_of = {i.me: {i.me} for i in members}
    for u, v in links:
        if component_of[u] is not component_of[v]:
            merged = component_of[u] | component_of[v]
            component_of |= dict.fromkeys(merged, merged)
    return [*{id(component): component for component in component_of.values()}.values()]
