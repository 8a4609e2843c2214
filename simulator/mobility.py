"""Where everybody is: nodes that walk to a random point, and on to the next; and how strong a
signal is from one place to the other.
"""

from __future__ import annotations

from math import hypot
from random import Random

import numpy as np
from numpy.typing import NDArray

from .parameters import World


class Walkers:
    """Nodes in a square."""

    def __init__(self, nodes: int, side: float, world: World, draw: Random) -> None:
        self.side, self.world, self.draw = side, world, draw
        self.at = [self.point() for _ in range(nodes)]
        self.goal = [self.point() for _ in range(nodes)]
        self.across = int(side // world.cell) + 1  # so many cells
        self.strength = self.between_cells()

    def point(self) -> tuple[float, float]:
        """Any."""
        return self.draw.uniform(0, self.side), self.draw.uniform(0, self.side)

    def walk(self, seconds: float) -> None:
        """All go on."""
        for k, (x, y) in enumerate(self.at):
            left = self.world.speed * seconds
            while left > 0:
                gx, gy = self.goal[k]
                far = hypot(gx - x, gy - y)
                if far > left:
                    x, y = x + (gx - x) * left / far, y + (gy - y) * left / far
                    break
                x, y, left = gx, gy, left - far
                self.goal[k] = self.point()
            self.at[k] = x, y

    def power(self) -> list[list[float]]:
        """mW, from each to each; all send with one."""
        across, side = self.across, self.world.cell
        cells = [int(x // side) * across + int(y // side) for x, y in self.at]
        found: list[list[float]] = self.strength[np.ix_(cells, cells)].tolist()
        return found

    def between_cells(self) -> NDArray[np.float64]:
        """mW from one cell to another: by distance, and by what stands between them."""
        world = self.world
        x, y = np.divmod(np.arange(self.across**2), self.across)
        far = world.cell * np.hypot(x[:, None] - x, y[:, None] - y)
        np.fill_diagonal(far, 1.0)
        loss = world.near + 10 * world.exponent * np.log10(far)
        if world.shadow:
            draw = np.random.default_rng(self.draw.getrandbits(64))
            both, one = np.triu(draw.normal(0, 1, (2, *far.shape)), 1)
            loss += world.shadow * (both + both.T) + world.skew / 2 * (one - one.T)
        np.fill_diagonal(loss, 0.0)
        return np.asarray(10 ** (-loss / 10))
