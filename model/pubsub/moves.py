"""The moves of a scenario (docs/semantics.md, section 3): what clients, links and brokers do.

Each follows from one slot, the overlay or a client, and is a change of the network: links fall,
links open, nodes are told something.  All else that comes of it is what the nodes do.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import combinations, permutations

from roamcheck.model.compiler.layout import GROUND
from roamcheck.model.network import Change, PermanentReason
from roamcheck.model.scenario import Move
from roamcheck.spec.messages import BrokerId, FilterId
from roamcheck.spec.pubsub import ANEW, Wish

from .action import Happening, settled
from .bounds import may_attach, may_come_up, may_fall, may_merge, possible_parents
from .budget import Claim
from .overlay import Overlay
from .rounds import Rounds
from .world import World


def moves(w: World) -> Iterator[tuple[Happening, Claim, bool]]:
    """The scenario's moves in their order, then the free ones: each with what it costs, and whether
    it waits for silence.
    """
    for move in w.scenario.moves:
        lands = move.subscriber or "" if move.do == "attach" else ""
        one = of_scenario(w, move)
        arguments = (*one.arguments, ("move", move.id))
        claim = Claim(move.id, move.after, lands=lands)
        yield replace(one, arguments=arguments), claim, move.when == "quiescent"
    for one, claim in free(w):
        yield one, claim, False


def of_scenario(w: World, move: Move) -> Happening:
    """One of the scenario's own."""
    client, broker, to = (move.subscriber or move.publisher), move.broker, move.to
    match move.do:
        case "publish":
            return publish(w, str(move.event))
        case "subscribe" | "unsubscribe":
            return change_filter(w, move.do, str(client), str(move.filter))
        case "attach":
            return attach(w, str(client), BrokerId(str(to)), move.replay)
        case "detach":
            return detach(w, str(client))
        case "link-up" | "link-down":
            assert move.link is not None
            u, v = map(BrokerId, move.link)
            by_messages = w.scenario.overlay is not None
            return Rounds(w).link_move(move.do, u, v) if by_messages else link_down(w, u, v)
        case "migrate":
            return migrate(w, BrokerId(str(broker)), BrokerId(str(to)))
        case "merge":
            return merge(w, BrokerId(str(broker)), BrokerId(str(to)))
    return crash(w, BrokerId(str(broker)), move.state == "volatile")


def free(w: World) -> Iterator[tuple[Happening, Claim]]:
    """The free moves: the explorer chooses what, where and when."""
    left, pairs = w.scenario.free, list(permutations(w.broker, 2))
    reserved = {move.event for move in w.scenario.moves}
    if left.publish:
        for event in w.scenario.events:
            if event.name not in reserved:
                yield publish(w, event.name), Claim(costs="publish")
    if left.client_moves:
        for s in w.subscriber:
            yield detach(w, s), Claim(costs="client-moves", leaves=s)
            for b in w.broker:
                yield attach(w, s, b), Claim(lands=s)
    if left.link_failures:
        for u, v in combinations(w.broker, 2):
            if v in w.linkable[u]:
                yield link_down(w, u, v), Claim(costs="link-failures")
    if left.broker_moves:
        yield from ((migrate(w, b, to), Claim(costs="broker-moves")) for b, to in pairs)
    if left.link_changes:
        yield from Rounds(w).free()
    if left.merges:
        yield from ((merge(w, b, to), Claim(costs="merges")) for b, to in pairs)
    brokers = [BrokerId(b) for b in w.scenario.brokers]
    if left.crashes:
        yield from ((crash(w, b, False), Claim(costs="crashes")) for b in brokers)
    if left.volatile_crashes:
        yield from ((crash(w, b, True), Claim(costs="volatile-crashes")) for b in brokers)


# ---- clients -------------------------------------------------------------------------------------


def gone(w: World, client: str) -> str:
    """Why a detached client cannot do something."""
    why = f"{client} is attached"
    return why if may_attach(w.scenario, client) else PermanentReason(why)


def publish(w: World, event: str) -> Happening:
    """publish(e): its publisher hands it to the broker that it is attached to."""
    p = next(one.publisher for one in w.scenario.events if one.name == event)
    told = Change(tells=((p, event),))
    return Happening(
        "publish",
        (("publisher", p), ("event", event)),
        p,
        lambda links: told if links else gone(w, p),
        told,
        later=PermanentReason(f"{event} has not been published yet"),
    )


def change_filter(w: World, do: str, s: str, f: str) -> Happening:
    """subscribe(s, f), unsubscribe(s, f): while detached this changes only what s wants."""
    told = Change(tells=((s, Wish(do, FilterId(f))),))
    later = f"{s} {'does not want' if do == 'subscribe' else 'wants'} {f}"
    arguments = (("subscriber", s), ("filter", f))
    return Happening(do, arguments, s, lambda links: told, told, later=later)


def attach(w: World, c: str, b: BrokerId, replay: bool | None = None) -> Happening:
    """attach(c, b): the client's link comes up and the client acts, in one step.

    `replay`: whether a subscriber wants what it has missed; None: as reading replay says.
    """
    wanted = w.rules.readings.replay == "wanted" if replay is None else replay
    change = Change(opens=((c, b, None if wanted else ANEW),))
    return Happening(
        "attach",
        ((w.kind_of(c), c), ("to", b)),
        c,
        lambda links: f"{c} is detached" if links else change,
        change,
        ((b, c),),
    )


def detach(w: World, c: str) -> Happening:
    """detach(c): the client's link goes down."""
    return Happening(
        "detach",
        ((w.kind_of(c), c),),
        c,
        lambda links: Change(falls=tuple((c, b) for b in links)) if links else gone(w, c),
        Change(falls=tuple((c, b) for b in w.places(c))),
    )


# ---- the overlay ---------------------------------------------------------------------------------


def link_down(w: World, u: BrokerId, v: BrokerId) -> Happening:
    """link_down(u, v): an overlay link disappears."""
    down = f"the link {u}–{v} is up"
    down = down if may_come_up(w.scenario, u, v) else PermanentReason(down)

    def happens(o: Overlay) -> Change | str:
        return Change(cuts=((u, v),), ground=o.without_link(u, v)) if o.is_up(u, v) else down

    ever = Change(cuts=((u, v),)) if v in w.linkable[u] else None
    return Happening("link-down", (("link", f"{u}–{v}"),), GROUND, happens, ever)


def migrate(w: World, b: BrokerId, to: BrokerId) -> Happening:
    """migrate(b, b_o → to): the old link falls if it is still up, the new one comes up."""

    def happens(o: Overlay) -> Change | str:
        old, parent = o.follows(b), o.parent(b)
        if old == to:
            return f"{to} is not the parent of {b} already"
        if to in o.branch(b):
            return f"{to} is not in the branch of {b}"
        if w.rules.readings.merges == "wait" and o.would_cross(b, to):
            return f"no other merge is still turning next hops where {to} is"
        opens, left = ((b, to, parent),), o if old is None else o.without_link(b, old)
        return Change(() if old is None else ((b, old),), opens, ground=left.moved(b, to))

    parents = (other for other in possible_parents(w.scenario, b, w.linkable[b]) if other != to)
    ever = Change(tuple((b, old) for old in parents), ((b, to, None),))
    waits = settled(w, b, to)
    return Happening("migrate", (("broker", b), ("to", to)), GROUND, happens, ever, waits)


def merge(w: World, u: BrokerId, v: BrokerId) -> Happening:
    """merge(u, v): a link joins two components; u, on the side whose leader yields, migrates to v,
    and the hops up to its old leader will turn.
    """
    joined = f"{u} and {v} are in different components"
    joined = joined if may_fall(w.scenario) else PermanentReason(joined)

    def happens(o: Overlay) -> Change | str:
        if v in o.component(u):
            return joined
        both = {*o.component(u), *o.component(v)}
        if w.rules.readings.merges == "wait" and any(path[0] in both for path in o.turning):
            return "no earlier merge is still turning next hops there"
        path = o.path_to_leader(u)
        after = o.with_link(u, v).with_parent(u, v)
        after = replace(after, turning=(*o.turning, *((path,) if len(path) > 1 else ())))
        return Change(opens=((u, v, o.parent(u)),), ground=after)

    ever, waits = Change(opens=((u, v, None),)), settled(w, u, v)
    return Happening("merge", (("broker", u), ("to", v)), GROUND, happens, ever, waits)


def crash(w: World, b: BrokerId, volatile: bool) -> Happening:
    """crash(b): all its links go down at once; its state is kept (durable) or emptied (volatile),
    and with it what was to come back to it.
    """
    if w.scenario.overlay is not None:
        return Rounds(w).crash(b, volatile)
    forgets, clients = ((b,) if volatile else ()), w.visitors[b]

    def happens(o: Overlay) -> Change:
        neighbours, after = o.neighbours(b), o
        for n in neighbours:
            after = after.without_link(b, n)
        after = after.with_parent(b, None) if volatile else after
        falls = tuple((b, z) for z in (*clients, *neighbours))
        return Change(falls, ground=after, forgets=forgets)

    ever = Change(tuple((b, z) for z in (*clients, *w.linkable[b])), forgets=forgets)
    arguments = (("broker", b), ("state", "volatile" if volatile else "durable"))
    return Happening("crash", arguments, GROUND, happens, ever, settled(w, b))


def turn(w: World, b: BrokerId) -> Happening:
    """The new leader's heartbeat reaches b, whose next hop turns round (reading reroot: and b
    migrates).
    """
    migrates = w.protocol.turns_migrate and w.rules.readings.reroot == "every-changed-hop"
    migrates |= "reroot-is-nothing" in w.rules.readings.removed
    not_yet = "the heartbeat of a new leader has reached its neighbour"
    not_yet = not_yet if may_merge(w.scenario) else PermanentReason(not_yet)

    def happens(o: Overlay) -> Change | str:
        turns = o.next_turns()
        if b not in turns:
            return not_yet
        return Change(follows=((b, turns[b], o.parent(b)),) * migrates, ground=o.turned(b))

    ever = Change(follows=((b, b, None),) * migrates) if may_merge(w.scenario) else None
    return Happening("turn", (("broker", b),), GROUND, happens, ever)
