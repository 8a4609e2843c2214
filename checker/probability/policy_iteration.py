"""Solve an SCC on which interval iteration is too slow."""

from .iteration import Bounds


def solve_scc(bounds: Bounds, scc: int) -> bool:
    """Tighten the bounds of an SCC, and return whether that is all that can be done."""
    return False
