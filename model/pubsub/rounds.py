"""The overlay by messages, closed into steps: leaders begin rounds, brokers hear them, time passes.

What is a migration, a partition or a merge on an abstract overlay follows here from who hears whom.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from itertools import combinations
from typing import NamedTuple

from roamcheck.model.compiler.layout import GROUND
from roamcheck.model.interface import StepKind
from roamcheck.model.network import Change
from roamcheck.spec.heartbeats import Heartbeat, Member
from roamcheck.spec.messages import BrokerId

from .action import Happening, settled
from .budget import PERIODS, Claim
from .heartbeats import Heartbeats, Way
from .overlay import link
from .world import World


class Round(NamedTuple):
    """A step of the overlay."""

    happening: Happening
    kind: StepKind
    claim: Claim | None = None
    quiet: bool = False  # it waits for silence, but for that in the air


class Rounds:
    """The steps of an overlay by messages under a world's readings."""

    def __init__(self, w: World) -> None:
        assert w.scenario.overlay is not None
        self.w, self.readings, self.rules = w, w.rules.readings, w.scenario.overlay
        self.brokers = [BrokerId(b) for b in w.scenario.brokers]
        self.ways = [(u, v) for u in self.brokers for v in w.linkable[u]]
        self.patient = self.readings.next_hop == "patient"
        # those that part may yet have something under way
        self.drains = bool(w.broker) and self.readings.old_link != "falls"

    def steps(self) -> Iterator[Round]:
        """All of them, but for moves."""
        for b in self.brokers:
            yield Round(self.beat(b), StepKind.PROTOCOL)
            yield Round(self.stand(b), StepKind.PROTOCOL)
        for way in self.ways:
            yield Round(self.hear(way), StepKind.PROTOCOL)
        if self.patient:
            yield Round(self.alone("half", (), self.halved), StepKind.PROTOCOL, quiet=True)
        bounded = None if not self.rules.periods else Claim(costs=PERIODS)
        yield Round(self.alone("period", (), self.aged), StepKind.MAY, bounded, quiet=True)
        for way in self.ways:
            ends = (("from", way[0]), ("to", way[1]))
            if self.rules.lost:
                lost = self.alone("miss", ends, partial(self.taken, way, late=False))
                yield Round(lost, StepKind.LOSS, Claim(costs="heartbeats-lost"))
            if self.rules.late:
                late = self.alone("delay", ends, partial(self.taken, way, late=True))
                yield Round(late, StepKind.LOSS, Claim(costs="heartbeats-late"))
            kinds = len(self.brokers) * (self.rules.misses + 3)  # of heartbeats
            for number in range(min(self.rules.late, kinds)):
                yield Round(self.hear(way, number), StepKind.LOSS)

    def held_back(self, o: Heartbeats, way: Way) -> bool:
        """Reading next-hop = patient: what would lead a broker away from a next hop that may yet
        be heard waits for the second half of the round.
        """
        if not self.patient or o.half:
            return False
        (u, me), beat = way, dict(o.air)[way][0]
        i = o.member(me)
        if i.hop in (None, u) or i.missed > self.rules.misses:
            return False
        assert i.hop is not None
        return link(me, i.hop) in o.radio and self.takes(i, beat)

    def takes(self, i: Member, beat: Heartbeat) -> bool:
        """The broker takes the heartbeat."""
        return i.takes(beat, 0, self.rules.misses, self.readings)

    # ---- steps -----------------------------------------------------------------------------------

    def alone(
        self,
        action: str,
        arguments: tuple[tuple[str, str], ...],
        happens: Callable[[Heartbeats], Heartbeats | str],
    ) -> Happening:
        """Something that no broker notices."""

        def change(o: Heartbeats) -> Change | str:
            after = happens(o)
            return after if isinstance(after, str) else Change(ground=after)

        return Happening(action, arguments, GROUND, change, Change())

    def aged(self, o: Heartbeats) -> Heartbeats | str:
        """period: the next round begins."""
        if not o.idle:
            return "the round is at its end"
        oldest = -self.rules.misses - 2
        members = tuple(
            [
                replace(i, newest=max(i.newest - 1, oldest), missed=i.missed + (i.hop is not None))
                for i in o.members
            ]
        )
        late = tuple([(way, Heartbeat(who, max(n - 1, oldest))) for way, (who, n) in o.late])
        return replace(o, members=members, late=late, half=False)

    def halved(self, o: Heartbeats) -> Heartbeats | str:
        """half: whoever has not heard its next hop by now follows others."""
        waits = o.air and not o.owes and all(self.held_back(o, way) for way, _ in o.air)
        if o.half or not waits:
            return "all that is in the air waits for the second half of the round"
        return replace(o, half=True)

    def taken(self, way: Way, o: Heartbeats, late: bool) -> Heartbeats | str:
        """miss, delay: a heartbeat is not heard, or later."""
        if way not in dict(o.air):
            return f"a heartbeat of {way[0]} is on its way to {way[1]}"
        after = o.without_head(way)
        more = [(way, dict(o.air)[way][0])] if late else []
        return replace(after, late=tuple(sorted([*o.late, *more])))

    def beat(self, b: BrokerId) -> Happening:
        """beat(b): a leader begins a round."""

        def happens(o: Heartbeats) -> Heartbeats | str:
            i = o.member(b)
            if i.hop is not None or i.newest == 0:
                return f"{b} leads, and has yet to begin this round"
            return o.with_member(i.begins(0)).sent(b, Heartbeat(b, 0))

        return self.alone("beat", (("broker", b),), happens)

    def stand(self, b: BrokerId) -> Happening:
        """stand(b): it has heard nothing for too long, and leads."""

        def happens(o: Heartbeats) -> Change | str:
            i = o.member(b)
            if i.missed <= self.rules.misses:
                return f"{b} has missed more than {self.rules.misses} of its leader's rounds"
            after = i.stands(0)
            after = after if self.w.broker else replace(after, last=None)
            return self.change(o, o.with_member(after), b)

        return Happening("stand", (("broker", b),), GROUND, happens, self.ever(b), self.waits(b))

    def hear(self, way: Way, late: int | None = None) -> Happening:
        """hear(u, b): b hears a heartbeat of u; with a number, one that comes late."""
        u, b = way
        arguments: tuple[tuple[str, str], ...] = (("from", u), ("to", b))
        if late is not None:
            arguments = (*arguments, ("late", str(late + 1)))

        def happens(o: Heartbeats) -> Change | str:
            beats = dict(o.air).get(way, ())
            if late is not None:
                beats = tuple(sorted({beat for one, beat in o.late if one == way})[late:])
            if not beats:
                return f"a heartbeat of {u} is on its way to {b}"
            if late is None and self.held_back(o, way):
                return f"{b} has waited for its next hop in vain"
            beat, i = beats[0], o.member(b)
            after = o.without_head(way)
            if late is not None:
                place = o.late.index((way, beat))
                after = replace(o, late=o.late[:place] + o.late[place + 1 :])
            if not self.takes(i, beat):
                return Change(ground=after)
            but = u if self.readings.broadcast == "all-but-source" else None
            after = after.with_member(i.follows(beat, u)).sent(b, beat, but)
            return self.change(o, after, b)

        return Happening("hear", arguments, GROUND, happens, self.ever(b, u), self.waits(b, u))

    # ---- what brokers notice of it ---------------------------------------------------------------

    def change(self, o: Heartbeats, after: Heartbeats, b: BrokerId) -> Change:
        """Broker b has another next hop, or leads."""
        if not self.w.broker:
            return Change(ground=after)
        hop, old = after.member(b).hop, o.member(b).hop
        after = replace(after, healed=tuple([other for other in o.healed if other != b]))
        after = after.with_members(after.members, after.radio)
        left = tuple([(b, v if u == b else u) for u, v in o.links if (u, v) not in after.links])
        falls, parts = (left, ()) if self.readings.old_link == "falls" else ((), left)
        if hop is None or (hop == old and b not in o.healed):
            return Change(falls, parts=parts, ground=after)
        one = ((b, hop, o.parent(b)),)
        opens, follows = ((), one) if link(b, hop) in o.links else (one, ())
        return Change(falls, opens, follows=follows, parts=parts, ground=after)

    def ever(self, b: BrokerId, u: BrokerId | None = None) -> Change:
        """All that a step of b may ever change."""
        if not self.w.broker:
            return Change()
        left = tuple([(b, v) for v in self.w.linkable[b]])
        falls, parts = (left, ()) if self.readings.old_link == "falls" else ((), left)
        joins = () if u is None else ((b, u, None),)
        return Change(falls, joins, follows=joins, parts=parts)

    def waits(self, b: BrokerId, *to: BrokerId) -> tuple[tuple[str, str], ...]:
        """What has been noticed before b turns to another."""
        return settled(self.w, b, *to) if self.w.broker else ()

    # ---- moves -----------------------------------------------------------------------------------

    def link_move(self, do: str, u: BrokerId, v: BrokerId) -> Happening:
        """link-up(u, v), link-down(u, v): two brokers hear each other, or do so no longer."""
        pair, up = link(u, v), do == "link-up"

        def happens(o: Heartbeats) -> Change | str:
            if (pair in o.radio) == up:
                return f"{u} and {v} {'do not hear' if up else 'hear'} each other"
            radio = (*o.radio, pair) if up else tuple([one for one in o.radio if one != pair])
            if up and self.w.broker and self.readings.short_break == "migrates":
                back = [i.me for i in o.members if i.hop is not None and link(i.me, i.hop) == pair]
                o = replace(o, healed=tuple(sorted({*o.healed, *back})))
            after = o.with_radio(radio)
            changes = self.w.broker and (pair in o.links) != (pair in after.links)
            if up:
                return Change(meets=(pair,) if changes else (), ground=after)
            return Change(cuts=(pair,) if changes or self.drains else (), ground=after)

        ever = Change()
        if self.w.broker:
            ever = Change(meets=(pair,)) if up else Change(cuts=(pair,))
        waits = ((u, v), (v, u)) if up and self.w.broker else ()
        return Happening(do, (("link", f"{u}–{v}"),), GROUND, happens, ever, waits)

    def crash(self, b: BrokerId, volatile: bool) -> Happening:
        """crash(b): nobody hears it, nor it anybody; one that forgets begins as its own leader."""
        w, clients = self.w, self.w.visitors[b]

        def happens(o: Heartbeats) -> Change:
            after = o.with_radio(tuple([one for one in o.radio if b not in one]))
            if volatile:
                after = after.with_member(Member(b, b, None, -1))
            gone = (*clients, *o.neighbours(b)) if w.broker else ()
            falls = tuple((b, z) for z in gone)
            others = tuple(pair for pair in o.radio if b in pair and pair not in o.links)
            cuts = others if self.drains else ()
            return Change(falls, ground=after, cuts=cuts, forgets=forgets)

        forgets = (b,) if volatile and w.broker else ()
        cuts = tuple(link(b, z) for z in w.linkable[b]) if self.drains else ()
        falls = tuple((b, z) for z in (*clients, *w.linkable[b]))
        ever = Change(falls, cuts=cuts, forgets=forgets)
        arguments = (("broker", b), ("state", "volatile" if volatile else "durable"))
        ever = ever if w.broker else Change()
        return Happening("crash", arguments, GROUND, happens, ever, self.waits(b))

    def free(self) -> Iterator[tuple[Happening, Claim]]:
        """Any link may fall, or come up again."""
        for u, v in combinations(self.brokers, 2):
            for do in ("link-down", "link-up") if v in self.w.linkable[u] else ():
                yield self.link_move(do, u, v), Claim(costs="link-changes")
