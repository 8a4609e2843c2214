"""Tell which optional moves never happen only because `at_most` allows too few moves.

With `may=[LinkDown(a, b), LinkUp(a, b)]` and `at_most=1`, the link never comes back. The pass
states that bound, so this deserves only a note. A walk from a mast that the phone can never reach
is a mistake in the model, whatever the bound.
"""

from __future__ import annotations

from collections.abc import Hashable
from itertools import combinations

from roamcheck.model.network import ALL, Crash, Heal, Move, Network, Partition, Restart, Walk

Facts = set[Hashable]  # such as ("up", {a, b}), for a link that is up in some state


def beyond_at_most(net: Network) -> list[Move]:
    """Return the built-in moves of `may` that other moves could enable, given enough of them.

    Facts are only ever added, so the answer may have too many moves, but none that needs a link
    which no move makes. What a function or a handler could enable is unknown, and is left out.
    """
    if not 0 < net.at_most < ALL:
        return []
    links = {frozenset(link) for link in net.initial_links()}
    pairs = map(frozenset, combinations(net.initial_nodes()[0], 2))
    initial: Facts = {("up" if pair in links else "down", pair) for pair in pairs}
    changes = [needs_and_effects(move) for move in net.all_moves()]
    facts = initial
    while more := {new for needs, effects in changes if needs <= facts for new in effects} - facts:
        facts = facts | more
    needed = ((move, needs_and_effects(move)[0]) for move in net.optional_moves())
    return [move for move, needs in needed if needs <= facts and not needs <= initial]


def needs_and_effects(move: object) -> tuple[Facts, Facts]:
    """Return the facts that enable a move, and the facts that it brings about."""
    match move:
        case Walk(who, leaves, joins):
            ends = [(leaves, "up", "down"), (joins, "down", "up")]
            links = [
                (frozenset((who, peer)), old, new) for peer, old, new in ends if peer is not None
            ]
            return {(old, link) for link, old, _ in links}, {(new, link) for link, _, new in links}
        case Crash(who):
            return set(), {("crashed", who)}
        case Restart(who):
            return {("crashed", who)}, set()
        case Partition():
            return set(), {"partitioned"}
        case Heal():
            return {"partitioned"}, set()
    return set(), set()
