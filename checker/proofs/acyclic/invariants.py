"""Guess invariants of node states and messages, for the proof that routes form no loops.

A shape's `Invariants` start as all the instances of `templates` that fit one example, such as "this
integer is at most that one". Each counterexample weakens them.

Invariants compare the items of a `vector`, which holds 0, the shape's integers, each node name's
position in sorted order, and those nodes' ranks. A rank's first item is -1 for the destination, 1
for an unranked node, and otherwise 0.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import permutations, product
from typing import NamedTuple

from .shapes import Named, Path
from .solver import all_of, lower
from .symbols import term

Side = tuple[tuple[int, int, int], ...]  # a tuple of `sign * vector[index] + constant`
ZERO = (0, 0, 0)


class Hints(NamedTuple):
    """Traits of the protocol that choose the templates. A bad choice cannot make a proof false."""

    columns: Sequence[tuple[int, type]]  # the sign and the type of each part of the rank
    large: Sequence[int]  # numbers in the code that may mean "no route"
    has_parity: bool


class Layout(NamedTuple):
    paths: Sequence[Path]  # where each integer is stored
    names: int
    me: int | None  # the index of the node's own name; None for a message


class Claim(NamedTuple):
    """`left` is lexicographically at most `right`, unless vector[unless[0]] >= unless[1]."""

    left: Side
    right: Side
    is_strict: bool
    unless: tuple[int, int] | None = None

    def holds(self, vector: Sequence[int]) -> bool:
        if self.unless and vector[self.unless[0]] >= self.unless[1]:
            return True
        for (s, i, c), (t, j, d) in zip(self.left, self.right, strict=True):
            if gap := t * vector[j] + d - s * vector[i] - c:
                return gap > 0
        return not self.is_strict

    def implied(self) -> Iterator[Claim]:
        """Yield the weaker claims: the non-strict version, and comparisons of prefixes."""
        if self.is_strict:
            yield self._replace(is_strict=False)
        for width in range(1, len(self.left)):
            yield Claim(self.left[:width], self.right[:width], False, self.unless)

    def stronger(self) -> Iterator[Claim]:
        if self.unless:
            yield self._replace(unless=None)
        for width in range(1, len(self.left)):
            yield Claim(self.left[:width], self.right[:width], True)

    def template(self) -> str:
        left, right = (
            [term(c) if not s else f"{{{i}}}" if s > 0 else f"(- {{{i}}})" for s, i, c in side]
            for side in (self.left, self.right)
        )
        order = lower(left, right, self.is_strict)
        return f"(or (>= {{{self.unless[0]}}} {self.unless[1]}) {order})" if self.unless else order


def rank_like(layout: Layout, hints: Hints, places: range) -> list[Side]:
    """Return the tuples of a shape's values that may hold a rank, such as (-seqno, metric).

    A tuple's integers are in the same container, or are stored under the same node name.
    """
    groups: dict[object, list[int]] = defaultdict(list)
    for index, path in enumerate(layout.paths, 1):
        for key in (path[:-1], *(part for part in path if type(part) is Named)):
            groups[key].append(index)
    found: set[Side] = {(ZERO,)}
    for group in groups.values() or [[]]:
        sides: list[Side] = [(ZERO,)]
        for sign, kind in hints.columns:
            options = [(sign, index, 0) for index in (places if kind is str else group)]
            if kind is bool:
                options = [ZERO, (0, 0, sign)]
            sides = [
                (*side, part)
                for side, part in product(sides, options)
                if kind is bool or all(part[1] != index for _, index, _ in side)
            ]
            found.update(sides)
    return sorted(found)


def templates(layout: Layout, hints: Hints) -> Iterator[Claim]:
    """Yield all candidate claims about a shape.

    Another node's rank is only bounded from above. Ranks never rise, so such a bound stays true.
    """
    width = 1 + len(hints.columns)
    places = range(1 + len(layout.paths), 1 + len(layout.paths) + layout.names)
    ranks = [
        tuple((1, places.stop + k * width + column, 0) for column in range(width))
        for k in range(layout.names)
    ]
    sides = rank_like(layout, hints, places)
    for is_strict in (False, True):
        for rank, side in product(ranks, sides):
            yield Claim(rank[: len(side)], side, is_strict)
            for limit in hints.large[-2:] if len(side) == width else ():
                yield Claim(rank, side, is_strict, unless=(side[-1][1], limit))
        if layout.me is not None:
            mine = ranks[layout.me]
            others = (side for side in (*sides, *ranks) if side != mine)
            yield from (Claim(side, mine[: len(side)], is_strict) for side in others)
    for i, j in permutations(places, 2):
        yield Claim(((1, i, 0),), ((1, j, 0),), True)


class Invariants:
    def __init__(self, vector: Sequence[int], layout: Layout, hints: Hints) -> None:
        self.layout = layout
        self.large = hints.large
        indices = range(1 + len(layout.paths))
        # Each is an upper bound of vector[i] - vector[j].
        self.bounds = {(i, j): vector[i] - vector[j] for i, j in permutations(indices, 2)}
        self.parities = {i: vector[i] % 2 for i in indices[1:] if hints.has_parity}
        self.claims = [claim for claim in templates(layout, hints) if claim.holds(vector)]
        self.version = 0
        self.text: str | None = None

    def admit(self, vector: Sequence[int]) -> bool:
        """Weaken the invariants until `vector` satisfies them. Return whether any changed."""
        wrong = [(i, j) for (i, j), bound in self.bounds.items() if vector[i] - vector[j] > bound]
        for i, j in wrong:
            limits = [-1, 0, 1, *(n + d for n in self.large for d in (-1, 0) if not j)]
            if wider := [limit for limit in limits if limit >= vector[i] - vector[j]]:
                self.bounds[i, j] = min(wider)
            else:
                del self.bounds[i, j]
        parities = {i: rest for i, rest in self.parities.items() if vector[i] % 2 == rest}
        claims = [claim for claim in self.claims if claim.holds(vector)]
        if not wrong and len(claims) == len(self.claims) and parities == self.parities:
            return False
        self.claims = claims
        self.parities = parities
        self.text = None
        self.version += 1
        return True

    def formula(self, terms: Sequence[str]) -> str:
        if self.text is None:
            self.text = all_of(self.conjuncts())
        return self.text.format(*terms)

    def conjuncts(self) -> Iterator[str]:
        """Yield the invariants as SMT-LIB text. Omit implied ones, since Z3 rereads it often."""
        bounds = self.bounds
        for (i, j), bound in bounds.items():
            if not ((i, 0) in bounds and (0, j) in bounds and bounds[i, 0] + bounds[0, j] <= bound):
                yield f"(<= (- {{{i}}} {{{j}}}) {term(bound)})"
        yield from (f"(= (mod {{{i}}} 2) {rest})" for i, rest in self.parities.items())
        known = {*self.claims}
        needed = [claim for claim in self.claims if known.isdisjoint(claim.stronger())]
        implied = {weaker for claim in needed for weaker in claim.implied()}
        yield from (claim.template() for claim in needed if claim not in implied)
