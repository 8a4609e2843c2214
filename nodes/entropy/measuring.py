"""Give each run of a measurement a draw seed, and count draws to tell what depends on that seed."""

from __future__ import annotations

import threading
from random import Random

from roamcheck.nodes.learned import new_draw_seed


class DrawCounter(threading.local):
    count = 0


DRAWS = DrawCounter()


def run_draw_seed(run: str) -> int:
    """Return the draw seed of the simulated or real run whose own seed is `run`."""
    return new_draw_seed(Random(f"draws {run}"))
