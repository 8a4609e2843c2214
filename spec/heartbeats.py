"""The overlay by messages: brokers that find a leader, and their way to it, by heartbeats.

TR19 section 4 (WN23 has the same text) and RP16 section 3.3 describe it and print no algorithm.  A
leader sends numbered rounds.  Whoever hears a new one takes its sender as next hop to the leader,
and sends it on; whoever misses too many stands as leader.  Of two leaders that one yields whose
name comes later.

Of two rounds nobody ever asks more than which is newer, and how old they are.  So it does not
matter whether `now` grows from round to round, or stays where it is while all others fall behind.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from typing import Any, NamedTuple

from .messages import BrokerId
from .node import LATER, Close, Open, Sends
from .readings import PRINTED, Readings
from .violation import Violation


class Heartbeat(NamedTuple):
    """A round of a leader, on its way through the network."""

    leader: BrokerId
    round: int

    def __str__(self) -> str:
        return f"{self.leader}'s round"

    @property
    def since(self) -> int:
        """When it began to lead: nobody asks."""
        return 0


class Senior(NamedTuple):
    """The same where the leader that began first is the better one."""

    leader: BrokerId
    round: int
    since: int


@cache
def priority(b: BrokerId) -> tuple[tuple[str | int, ...], str]:
    """Who leads rather than others: b2 before b10."""
    parts = re.split("([0-9]+)", b)
    return tuple(int(part) if part.isdecimal() else part for part in parts), b


@dataclass(frozen=True, slots=True)
class Member:
    """What a broker knows of the overlay."""

    me: BrokerId
    leader: BrokerId
    hop: BrokerId | None  # to the leader; None: it leads
    newest: int  # the newest round of its leader that it knows of
    missed: int = 0  # rounds in which it heard nothing new
    last: BrokerId | None = None  # the last next hop of one that leads
    # when its leader began to lead, if that decides who does
    since: int = field(default=0, metadata={"seldom": True})

    def takes(self, beat: Heartbeat | Senior, now: int, misses: int, readings: Readings) -> bool:
        """The heartbeat tells something new, or of a better leader."""
        if readings.stale == "refused" and now - beat.round > misses:
            return False
        if beat.leader == self.leader:
            return self.hop is not None and beat.round > self.newest
        return self.prefers(beat)

    def prefers(self, beat: Heartbeat | Senior) -> bool:
        """The heartbeat is of a leader that its own yields to.  Reading priority."""
        return (beat.since, priority(beat.leader)) < (self.since, priority(self.leader))

    def follows(self, beat: Heartbeat | Senior, sender: BrokerId) -> Member:
        """It has taken the heartbeat: its sender is the way to the leader."""
        return Member(self.me, beat.leader, sender, beat.round, since=beat.since)

    def stands(self, now: int) -> Member:
        """Nobody is heard any more: it leads, and has yet to say so."""
        return Member(self.me, self.me, None, now - 1, last=self.hop)

    def begins(self, now: int) -> Member:
        """A leader begins a round."""
        return replace(self, newest=now)


PERIOD = 1.0  # seconds from one round to the next


@dataclass(frozen=True, slots=True)
class Station:
    """A broker's part in the overlay as a node that runs (`node.py`); its rounds have numbers.

    Its links are those of the radio.  The tree's it opens and closes: the broker above it is told
    of these, at both ends.  One that was out of reach is opened anew when it is heard again.
    """

    member: Member
    misses: int = 1
    readings: Readings = PRINTED
    now: int = 0  # the newest round that it knows of, whoever leads
    # a leader that it has given up, and how much farther its own rounds are
    gone: tuple[str, int] = ("", 0)
    hears: tuple[str, ...] = ()
    joined: bool = False  # with its next hop

    def timers(self) -> dict[str, float]:
        """A leader waits for its next round; who follows, half a period longer than for the next
        that it should hear.
        """
        i = self.member
        if i.hop is None:
            return {f"round {self.now + 1}": PERIOD}
        after = f"nothing after round {i.newest} of {i.leader}, {i.missed} missed"
        return {after: PERIOD if i.missed else 1.5 * PERIOD}

    def timeout(self, name: str) -> tuple[Station, Sends]:
        """The next round begins, or one was missed."""
        i, now, left = self.member, self.now + 1, []
        if i.hop is not None:
            i = replace(i, missed=i.missed + 1)
            if i.missed <= self.misses:
                return replace(self, member=i), ()
            left = [Close(i.hop)] * self.joined if i.hop is not None else []
            self = replace(self, gone=(i.leader, now - i.newest - i.missed))
            i = i.stands(now)
            i = replace(i, since=now if self.readings.priority == "oldest" else 0)
        beat = Senior(i.me, now, i.since) if i.since else Heartbeat(i.me, now)
        after = replace(self, member=i.begins(now), now=now, joined=False)
        return after, [*left, *((b, beat) for b in self.hears)]

    def receive(self, sender: str, beat: Heartbeat | Senior) -> Any:
        """A heartbeat is taken, dropped, or held back until the next hop is late."""
        i, hop = self.member, BrokerId(sender)
        # by what it knows of that very leader, since each counts for itself
        newest = i.newest + i.missed if beat.leader == i.leader else beat.round
        newest = self.now - self.gone[1] if beat.leader == self.gone[0] else newest
        if not i.takes(beat, max(newest, beat.round), self.misses, self.readings):
            return None
        waits = self.readings.next_hop == "patient" and i.hop in self.hears and not i.missed
        if waits and i.hop != sender:
            return LATER
        changes: list[Any] = []
        if i.hop != sender or not self.joined:
            changes = [*([Close(i.hop)] if self.joined and i.hop is not None else []), Open(sender)]
        but = sender if self.readings.broadcast == "all-but-source" else None
        now, member = max(self.now, beat.round), i.follows(beat, hop)
        after = replace(self, member=member, now=now, gone=("", 0), joined=True)
        return after, [*changes, *((b, beat) for b in self.hears if b != but)]

    def link_up(self, other: str) -> Station:
        """Somebody is heard."""
        return replace(self, hears=tuple(sorted({*self.hears, other})))

    def link_down(self, other: str) -> tuple[Station, Sends]:
        """Somebody is out of reach."""
        after = replace(self, hears=tuple(b for b in self.hears if b != other))
        if other != self.member.hop or not self.joined:
            return after, ()
        return replace(after, joined=False), [Close(other)]


# ---- what must hold ------------------------------------------------------------------------------

Links = Iterable[tuple[BrokerId, BrokerId]]


def no_hop_cycle(members: Sequence[Member]) -> Violation | None:
    """Next hops never lead round, those over fallen links included."""
    hop = {i.me: i.hop for i in members}
    for b in hop:
        path: list[BrokerId] = []
        here: BrokerId | None = b
        while here is not None and here not in path:
            path.append(here)
            here = hop[here]
        if here is not None:
            ring = " → ".join([*path[path.index(here) :], here])
            return Violation("next hops never lead round", (("next hops", ring),))
    return None


def next_hops(members: Sequence[Member]) -> Violation:
    """What is to stay as it is, from some point on."""
    return Violation(
        "next hops stay as they are from some point on",
        tuple((i.me, i.hop or "leads") for i in members),
    )


def one_leader(members: Sequence[Member], links: Links) -> Violation | None:
    """All who can hear of each other follow the best of them."""
    for component in components(members, links):
        best = min(component, key=priority)
        for i in members:
            if i.me in component and i.leader != best:
                where = (("broker", i.me), ("follows", i.leader), ("the best is", best))
                return Violation("all who can hear of each other follow the best of them", where)
    return None


def spanning_tree(members: Sequence[Member], links: Links) -> Violation | None:
    """Next hops go over links that are up, and lead to the leader."""
    up, hop = {frozenset(pair) for pair in links}, {i.me: i.hop for i in members}
    for i in members:
        here, path = i.me, [i.me]
        while here != i.leader:
            there = hop[here]
            if there is None or there in path or frozenset((here, there)) not in up:
                where = (("broker", i.me), ("its leader", i.leader), ("path", " → ".join(path)))
                return Violation(
                    "next hops go over links that are up, and lead to the leader", where
                )
            here = there
            path.append(here)
    return None


def components(members: Sequence[Member], links: Links) -> list[set[BrokerId]]:
    """Who can hear of whom."""
    found = {i.me: {i.me} for i in members}
    for u, v in links:
        if found[u] is not found[v]:
            both = found[u] | found[v]
            found |= dict.fromkeys(both, both)
    return [*{id(component): component for component in found.values()}.values()]
