"""Renumber the sequence numbers in a state to small values, so that states are finitely many.

The result is a *normal form*. It keeps the numbers' order, and any distance below `gap`. A larger
distance is open: it only means "at least `gap`". With a gap of 2, the numbers 7, 8 and 15 become 0,
1 and "3 or more".

Suppose that a step then adds one to the middle number. Its distance to the largest may now be
exactly 1, or still at least 2. So the next state has two normal forms. Both are needed, or a stale
number could never catch up and real bugs would be missed.

In the code, each number is a *point*: (family, tier, least possible value). A family holds the
numbers that may be compared. Each open distance starts a new tier.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import groupby
from operator import itemgetter

from .ledger import Ledger, Resolution
from .number import Point


def normal_forms(points: Iterable[Point], ledger: Ledger) -> list[dict[Point, Point]]:
    """Return the normal forms of `points`, each as a map from old point to new point.

    Points whose values are all known exactly have only one form.
    """
    forms: list[dict[Point, Point]] = [{}]
    for _, family in groupby(sorted(set(points)), key=itemgetter(0)):
        ways = family_forms([*family], ledger)
        forms = [form | way for form in forms for way in ways]
    return forms


def family_forms(points: list[Point], ledger: Ledger) -> list[dict[Point, Point]]:
    """Return the normal forms of the sorted points of one family."""
    modulus, floor = ledger.has.modulus, ledger.has.floor
    family, tier, least = below = points[0]
    if floor is None:
        if tier == 0 and points[-1][1]:  # `counter` was called again, as after a restart
            ledger.need_floor(0)
        top = family, 1, least % modulus
        placed = {below: top}
    else:
        below = top = family, 0, floor
        placed = {point: point for point in points if point <= top}
    forms = [(placed, top)]
    for point in points[len(placed) :]:
        distance = point[2] - below[2]
        if distance < 0:  # a step may have jumped over the gap, so the order is not known
            increments = ledger.increments
            if floor is not None or below[1]:
                ledger.need_gap(-distance, increments[max(increments)] if increments else "")
            distance %= modulus
        longer = []
        for rise, gap in gaps(distance, point[1] != below[1], ledger.has):
            for form, (_, tier, least) in forms:
                top = family, tier + rise, least + gap
                longer.append((form | {point: top}, top))
        forms = longer
        below = point
    return [form for form, _ in forms]


def gaps(least: int, is_open: bool, resolution: Resolution) -> Iterator[tuple[int, int]]:
    """Yield each way to represent the distance between two neighbouring numbers in a normal form.

    Each is (0, exact distance) or (1, least distance), where 1 starts a new tier.
    """
    gap, modulus = resolution.gap, resolution.modulus
    if least < gap and not is_open:
        yield 0, least
        return
    for size in range(least, gap, modulus):
        yield 0, size
    yield 1, gap + (least - gap) % modulus
