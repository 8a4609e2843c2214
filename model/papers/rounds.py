"""The model's steps for brokers that build their own tree, the overlay, by radio heartbeats.

In each round, a leader sends a heartbeat, and the other brokers relay it. A broker that accepts one
makes its sender the next hop. The scenario's link moves change only who is in radio range, and the
tree then adapts through the heartbeats.

Options called readings settle what the papers leave unclear. An action that cannot happen returns a
text that names its unmet precondition.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from itertools import combinations
from typing import NamedTuple

from roamcheck.model.compiler.layout import ENVIRONMENT_SLOT
from roamcheck.model.interface import StepKind
from roamcheck.model.network import Change
from roamcheck.spec.heartbeats import Heartbeat, Member
from roamcheck.spec.messages import BrokerId

from .action import ScenarioAction, ends_to_await
from .budget import PERIODS, MoveCost
from .heartbeats import HeartbeatOverlay, RadioChannel
from .layout import ScenarioLayout
from .overlay import link


class OverlayStep(NamedTuple):
    """An action that the overlay takes by itself."""

    action: ScenarioAction
    kind: StepKind
    cost: MoveCost | None = None
    only_when_quiescent: bool = False  # wait until nothing but heartbeats is pending


class HeartbeatRounds:
    """A builder of the heartbeat actions for one scenario."""

    def __init__(self, layout: ScenarioLayout) -> None:
        """Collect the brokers, their possible radio channels and the overlay's settings.

        With the option next-hop = patient, a broker waits half a round for its current next hop
        before it accepts a heartbeat from another neighbour.
        """
        assert layout.scenario.overlay is not None
        self.layout = layout
        self.readings = layout.rules.readings
        self.rules = layout.scenario.overlay
        self.brokers = [BrokerId(b) for b in layout.scenario.brokers]
        self.channels = [(u, v) for u in self.brokers for v in layout.linkable[u]]
        self.patient = self.readings.next_hop == "patient"
        # Whether messages may still be in flight between former neighbours.
        self.drains = bool(layout.broker) and self.readings.old_link != "falls"

    def steps(self) -> Iterator[OverlayStep]:
        """Yield the steps of the heartbeat protocol.

        A leader begins a round (`beat`), a broker receives a heartbeat (`hear`), or it becomes a
        leader after missing too many (`stand`). Time advances by half or whole rounds once nothing
        else is pending. Heartbeats may also be lost or delayed, within the scenario's budgets.
        """
        for b in self.brokers:
            yield OverlayStep(self.beat(b), StepKind.PROTOCOL)
            yield OverlayStep(self.stand(b), StepKind.PROTOCOL)
        for channel in self.channels:
            yield OverlayStep(self.hear(channel), StepKind.PROTOCOL)
        if self.patient:
            yield OverlayStep(
                self.internal_action("half", (), self.second_half),
                StepKind.PROTOCOL,
                only_when_quiescent=True,
            )
        period_cost = None if not self.rules.periods else MoveCost(free_budget=PERIODS)
        yield OverlayStep(
            self.internal_action("period", (), self.next_period),
            StepKind.MAY,
            period_cost,
            only_when_quiescent=True,
        )
        for channel in self.channels:
            ends = (("from", channel[0]), ("to", channel[1]))
            if self.rules.lost:
                lost = self.internal_action(
                    "miss", ends, partial(self.lose_or_delay, channel, late=False)
                )
                yield OverlayStep(lost, StepKind.LOSS, MoveCost(free_budget="heartbeats-lost"))
            if self.rules.late:
                late = self.internal_action(
                    "delay", ends, partial(self.lose_or_delay, channel, late=True)
                )
                yield OverlayStep(late, StepKind.LOSS, MoveCost(free_budget="heartbeats-late"))
            # Yield one step for each delayed heartbeat that the channel can hold. Heartbeats differ
            # only in their leader and their round, which ranges from 0 down to -(misses + 2).
            kinds = len(self.brokers) * (self.rules.misses + 3)  # distinct heartbeats
            for number in range(min(self.rules.late, kinds)):
                yield OverlayStep(self.hear(channel, number), StepKind.LOSS)

    def is_deferred(self, overlay: HeartbeatOverlay, channel: RadioChannel) -> bool:
        """Return whether the channel's first heartbeat waits for the second half of the round.

        With the option next-hop = patient, it waits if accepting it would replace the receiver's
        next hop, whose own heartbeat may still come.
        """
        if not self.patient or overlay.half:
            return False
        u, receiver = channel
        beat = dict(overlay.air)[channel][0]
        i = overlay.member(receiver)
        # Do not wait if the receiver is a leader, if the sender u is already its next hop, or if it
        # has missed too many rounds.
        if i.hop in (None, u) or i.missed > self.rules.misses:
            return False
        assert i.hop is not None
        return link(receiver, i.hop) in overlay.radio and self.accepts(i, beat)

    def accepts(self, i: Member, beat: Heartbeat) -> bool:
        """Return whether broker i accepts the heartbeat in the current round."""
        # Rounds are numbered relative to the current one, 0.
        return i.takes(beat, 0, self.rules.misses, self.readings)

    # ---- steps -----------------------------------------------------------------------------------

    def internal_action(
        self,
        action: str,
        arguments: tuple[tuple[str, str], ...],
        effect: Callable[[HeartbeatOverlay], HeartbeatOverlay | str],
    ) -> ScenarioAction:
        """Return an action that changes only the overlay, unseen by the pub/sub layer."""

        def change(overlay: HeartbeatOverlay) -> Change | str:
            after = effect(overlay)
            return after if isinstance(after, str) else Change(environment=after)

        return ScenarioAction(
            action=action,
            arguments=arguments,
            input_slot=ENVIRONMENT_SLOT,
            effect=change,
            max_change=Change(),
        )

    def next_period(self, overlay: HeartbeatOverlay) -> HeartbeatOverlay | str:
        """Begin the next round, ageing all round numbers, or return the unmet condition."""
        if not overlay.idle:
            return "the current round is complete"
        # Round numbers count back from the current round, 0. They never fall below `oldest`, which
        # keeps the state space finite. A leader cannot miss a round.
        oldest = -self.rules.misses - 2
        members = tuple(
            [
                replace(i, newest=max(i.newest - 1, oldest), missed=i.missed + (i.hop is not None))
                for i in overlay.members
            ]
        )
        late = tuple(
            [(channel, Heartbeat(who, max(n - 1, oldest))) for channel, (who, n) in overlay.late]
        )
        return replace(overlay, members=members, late=late, half=False)

    def second_half(self, overlay: HeartbeatOverlay) -> HeartbeatOverlay | str:
        """Begin the round's second half, or return the unmet condition.

        From then on, a broker that has not heard its next hop accepts other heartbeats.
        """
        # The first half ends when nothing else can happen in it. No broker may be due to begin the
        # round or become a leader, and the first heartbeat of every channel must be deferred.
        all_deferred = (
            overlay.air
            and not overlay.has_pending_leader
            and all(self.is_deferred(overlay, channel) for channel, _ in overlay.air)
        )
        if overlay.half or not all_deferred:
            return "every heartbeat in flight waits for the second half of the round"
        return replace(overlay, half=True)

    def lose_or_delay(
        self, channel: RadioChannel, overlay: HeartbeatOverlay, late: bool
    ) -> HeartbeatOverlay | str:
        """Return the overlay with the channel's first heartbeat lost, or delayed if `late`."""
        # `air` holds the heartbeats in flight, in FIFO order, by (sender, receiver).
        if channel not in dict(overlay.air):
            return f"a heartbeat of {channel[0]} is in flight to {channel[1]}"
        after = overlay.without_head(channel)
        delayed = [(channel, dict(overlay.air)[channel][0])] if late else []
        return replace(after, late=tuple(sorted([*overlay.late, *delayed])))

    def beat(self, b: BrokerId) -> ScenarioAction:
        """Return the action in which leader b begins a round, and sends its heartbeat."""

        def effect(overlay: HeartbeatOverlay) -> HeartbeatOverlay | str:
            i = overlay.member(b)
            # A leader has no next hop. `newest` is its latest round, and 0 is the current one.
            if i.hop is not None or i.newest == 0:
                return f"{b} leads, and has yet to begin this round"
            return overlay.with_member(i.begins(0)).with_broadcast(b, Heartbeat(b, 0))

        return self.internal_action("beat", (("broker", b),), effect)

    def stand(self, b: BrokerId) -> ScenarioAction:
        """Return the action in which b becomes a leader, after missing too many rounds."""

        def effect(overlay: HeartbeatOverlay) -> Change | str:
            i = overlay.member(b)
            if i.missed <= self.rules.misses:
                return f"{b} has missed more than {self.rules.misses} of its leader's rounds"
            # 0 is the current round. Only pub/sub brokers need `last`, the previous next hop.
            after = i.stands(0)
            after = after if self.layout.broker else replace(after, last=None)
            return self.next_hop_change(overlay, overlay.with_member(after), b)

        return ScenarioAction(
            action="stand",
            arguments=(("broker", b),),
            input_slot=ENVIRONMENT_SLOT,
            effect=effect,
            max_change=self.max_change(b),
            awaited_ends=self.awaited_ends(b),
        )

    def hear(self, channel: RadioChannel, late: int | None = None) -> ScenarioAction:
        """Return the action in which b receives a heartbeat on the channel (u, b).

        If b accepts the heartbeat, it takes u as its next hop and relays it. `late` selects a
        delayed heartbeat by index, instead of the channel's first.
        """
        u, b = channel
        arguments: tuple[tuple[str, str], ...] = (("from", u), ("to", b))
        if late is not None:
            arguments = (*arguments, ("late", str(late + 1)))

        def effect(overlay: HeartbeatOverlay) -> Change | str:
            beats = dict(overlay.air).get(channel, ())
            if late is not None:
                beats = tuple(
                    sorted({beat for other, beat in overlay.late if other == channel})[late:]
                )
            if not beats:
                return f"a heartbeat of {u} is in flight to {b}"
            if late is None and self.is_deferred(overlay, channel):
                return f"{b} has stopped waiting for its next hop"
            beat = beats[0]
            i = overlay.member(b)
            after = overlay.without_head(channel)
            if late is not None:
                index = overlay.late.index((channel, beat))
                after = replace(overlay, late=overlay.late[:index] + overlay.late[index + 1 :])
            if not self.accepts(i, beat):
                return Change(environment=after)
            excluded = u if self.readings.broadcast == "all-but-source" else None
            after = after.with_member(i.follows(beat, u)).with_broadcast(b, beat, excluded)
            return self.next_hop_change(overlay, after, b)

        return ScenarioAction(
            action="hear",
            arguments=arguments,
            input_slot=ENVIRONMENT_SLOT,
            effect=effect,
            max_change=self.max_change(b, u),
            awaited_ends=self.awaited_ends(b, u),
        )

    # ---- effects on the pub/sub layer ------------------------------------------------------------

    def next_hop_change(
        self, overlay: HeartbeatOverlay, after: HeartbeatOverlay, b: BrokerId
    ) -> Change:
        """Return the link changes that result when b takes another next hop or becomes a leader.

        `overlay` and `after` are the states before and after b's decision. A dropped link either
        fails or closes gracefully, depending on the option old-link. b opens a link to its new next
        hop, unless that link is already up. If b's old next hop is back in radio range (`healed`),
        b rejoins it as if it were new.
        """
        # A model of the overlay alone has no pub/sub brokers to notify.
        if not self.layout.broker:
            return Change(environment=after)
        hop = after.member(b).hop
        old = overlay.member(b).hop
        after = replace(after, healed=tuple([other for other in overlay.healed if other != b]))
        after = after.with_members(after.members, after.radio)
        dropped = tuple(
            [(b, v if u == b else u) for u, v in overlay.links if (u, v) not in after.links]
        )
        falls, parts = (dropped, ()) if self.readings.old_link == "falls" else ((), dropped)
        if hop is None or (hop == old and b not in overlay.healed):
            return Change(falls=falls, parts=parts, environment=after)
        # (broker, new parent, former parent)
        joins = ((b, hop, overlay.parent(b)),)
        opens, follows = ((), joins) if link(b, hop) in overlay.links else (joins, ())
        return Change(falls=falls, opens=opens, follows=follows, parts=parts, environment=after)

    def max_change(self, b: BrokerId, u: BrokerId | None = None) -> Change:
        """Return every link change that can occur when b leaves its parent, and joins u if given.

        The result tells the search which parts of the state the step may touch. Dropped links fail
        (`falls`) or close gracefully (`parts`), depending on the option old-link. The link to u is
        either new (`opens`) or already up (`follows`).
        """
        # A model of the overlay alone has no pub/sub brokers to notify.
        if not self.layout.broker:
            return Change()
        dropped = tuple([(b, v) for v in self.layout.linkable[b]])
        falls, parts = (dropped, ()) if self.readings.old_link == "falls" else ((), dropped)
        # The former parent is left as None: it does not affect what the step may touch.
        joins = () if u is None else ((b, u, None),)
        return Change(falls=falls, opens=joins, follows=joins, parts=parts)

    def awaited_ends(self, b: BrokerId, *to: BrokerId) -> tuple[tuple[str, str], ...]:
        """Return the link ends that must have detected any disconnect before b changes parent."""
        return ends_to_await(self.layout, b, *to) if self.layout.broker else ()

    # ---- moves -----------------------------------------------------------------------------------

    def link_move(self, do: str, u: BrokerId, v: BrokerId) -> ScenarioAction:
        """Return the action in which brokers u and v enter or leave each other's radio range.

        `do` is "link-up" or "link-down". The pub/sub brokers are told if a tree link changes. With
        `self.drains`, they are told of every link-down, since former neighbours may still have
        messages in flight.

        With the option short-break = migrates, a restored tree link waits for the next heartbeat.
        """
        pair = link(u, v)
        up = do == "link-up"

        def effect(overlay: HeartbeatOverlay) -> Change | str:
            if (pair in overlay.radio) == up:
                return f"{u} and {v} {'do not hear' if up else 'hear'} each other"
            radio = (
                (*overlay.radio, pair)
                if up
                else tuple([other for other in overlay.radio if other != pair])
            )
            if up and self.layout.broker and self.readings.short_break == "migrates":
                rejoining = [
                    i.me for i in overlay.members if i.hop is not None and link(i.me, i.hop) == pair
                ]
                overlay = replace(overlay, healed=tuple(sorted({*overlay.healed, *rejoining})))
            after = overlay.with_radio(radio)
            changes = self.layout.broker and (pair in overlay.links) != (pair in after.links)
            if up:
                return Change(meets=(pair,) if changes else (), environment=after)
            return Change(cuts=(pair,) if changes or self.drains else (), environment=after)

        max_change = Change()
        if self.layout.broker:
            max_change = Change(meets=(pair,)) if up else Change(cuts=(pair,))
        awaited_ends = ((u, v), (v, u)) if up and self.layout.broker else ()
        return ScenarioAction(
            action=do,
            arguments=(("link", f"{u}–{v}"),),
            input_slot=ENVIRONMENT_SLOT,
            effect=effect,
            max_change=max_change,
            awaited_ends=awaited_ends,
        )

    def crash(self, b: BrokerId, volatile: bool) -> ScenarioAction:
        """Return the action in which broker b crashes, and loses all its radio and client links.

        After a `volatile` crash, b has also lost its pub/sub state, and is its own leader.
        """
        layout = self.layout
        clients = self.layout.visitors[b]

        def effect(overlay: HeartbeatOverlay) -> Change:
            after = overlay.with_radio(
                tuple([radio_link for radio_link in overlay.radio if b not in radio_link])
            )
            if volatile:
                # b leads itself. Round -1 means that it has yet to begin the current round, 0.
                after = after.with_member(Member(b, b, None, -1))
            peers = (*clients, *overlay.neighbours(b)) if layout.broker else ()
            falls = tuple((b, z) for z in peers)
            # Former neighbours may still have messages in flight (`drains`), so cut those links
            # too.
            others = tuple(
                pair for pair in overlay.radio if b in pair and pair not in overlay.links
            )
            cuts = others if self.drains else ()
            return Change(falls=falls, environment=after, cuts=cuts, forgets=forgets)

        forgets = (b,) if volatile and layout.broker else ()
        cuts = tuple(link(b, z) for z in layout.linkable[b]) if self.drains else ()
        falls = tuple((b, z) for z in (*clients, *layout.linkable[b]))
        max_change = Change(falls=falls, cuts=cuts, forgets=forgets)
        arguments = (("broker", b), ("state", "volatile" if volatile else "durable"))
        max_change = max_change if layout.broker else Change()
        return ScenarioAction(
            action="crash",
            arguments=arguments,
            input_slot=ENVIRONMENT_SLOT,
            effect=effect,
            max_change=max_change,
            awaited_ends=self.awaited_ends(b),
        )

    def free_link_moves(self) -> Iterator[tuple[ScenarioAction, MoveCost]]:
        """Yield a link-down and a link-up move for every possible link."""
        for u, v in combinations(self.brokers, 2):
            for do in ("link-down", "link-up") if v in self.layout.linkable[u] else ():
                yield self.link_move(do, u, v), MoveCost(free_budget="link-changes")
