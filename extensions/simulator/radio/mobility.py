"""Move the nodes of the radio simulation, and compute the signal strength between them.

The models are random waypoint movement, and log-distance path loss with log-normal shadowing.
"""

from __future__ import annotations

from math import hypot
from random import Random

import numpy as np
from numpy.typing import NDArray

from .parameters import RadioParameters


class RandomWaypoint:
    """The positions of nodes that move at constant speed in a square."""

    def __init__(self, nodes: int, side: float, world: RadioParameters, rng: Random) -> None:
        self.side = side
        self.world = world
        self.rng = rng
        self.positions = [self.random_point() for _ in range(nodes)]
        self.waypoints = [self.random_point() for _ in range(nodes)]
        self.cells_per_side = int(side // world.cell) + 1
        self.strength = self.cell_gains()

    def random_point(self) -> tuple[float, float]:
        return self.rng.uniform(0, self.side), self.rng.uniform(0, self.side)

    def advance(self, seconds: float) -> None:
        """Move every node, choosing a new waypoint whenever it reaches one."""
        for k, (x, y) in enumerate(self.positions):
            remaining = self.world.speed * seconds
            while remaining > 0:
                gx, gy = self.waypoints[k]
                distance = hypot(gx - x, gy - y)
                if distance > remaining:
                    x, y = x + (gx - x) * remaining / distance, y + (gy - y) * remaining / distance
                    break
                x, y = gx, gy
                remaining -= distance
                self.waypoints[k] = self.random_point()
            self.positions[k] = x, y

    def power(self) -> list[list[float]]:
        """Return the received power in mW, by sender and receiver. Every node transmits 1 mW."""
        across = self.cells_per_side
        side = self.world.cell
        cells = [int(x // side) * across + int(y // side) for x, y in self.positions]
        matrix: list[list[float]] = self.strength[np.ix_(cells, cells)].tolist()
        return matrix

    def cell_gains(self) -> NDArray[np.float64]:
        """Return the received power in mW for each pair of cells, with random shadowing.

        The path loss in dB grows with the logarithm of the distance, from `near` at one metre.
        Gaussian shadowing adds a part that both directions share (`shadow`), and a part in which
        they differ (`skew`). There is no loss within a cell. A signal below `floor` does not arrive
        at all, so it does not interfere.
        """
        world = self.world
        x, y = np.divmod(np.arange(self.cells_per_side**2), self.cells_per_side)
        distance = world.cell * np.hypot(x[:, None] - x, y[:, None] - y)
        np.fill_diagonal(distance, 1.0)  # avoids log(0)
        loss = world.near + 10 * world.exponent * np.log10(distance)
        if world.shadow:
            rng = np.random.default_rng(self.rng.getrandbits(64))
            symmetric, directional = np.triu(rng.normal(0, 1, (2, *distance.shape)), 1)
            loss += world.shadow * (symmetric + symmetric.T) + world.skew / 2 * (
                directional - directional.T
            )
        np.fill_diagonal(loss, 0.0)
        loss[-loss < world.floor] = np.inf
        return np.asarray(10 ** (-loss / 10))
