"""Draw network partitions and TCP connections, which span several rows of a sequence chart."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import count, groupby, pairwise

from roamcheck.checker.counterexamples.traces.links import ConnectionEnd
from roamcheck.checker.support.text import truncate

from .view import Topology

RowCentre = Callable[[float], float]
BAR_SPACING = 6  # pixels


@dataclass(slots=True)
class ConnectionBar:
    """A vertical bar beside a node's lifeline, over the rows in which it holds a connection."""

    label: str
    x: int
    side: int  # 1 if the peer is to the right, otherwise -1
    opened: int
    ended: float  # the row where the connection ends; the node notices only at `released`
    released: float

    def svg(self, y: RowCentre) -> str:
        """Return the bar as SVG: one path while the connection is live, and one after it ended."""
        parts = (("live", self.opened, self.ended), ("ended", self.ended, self.released))
        return "".join(
            f'<path class="connection {kind}" d="M{self.x} {y(top):.0f}V{y(bottom):.0f}"/>'
            for kind, top, bottom in parts
            if top < bottom
        )


def connection_bars(
    topologies: Sequence[Topology], lifelines: Mapping[str, int]
) -> list[ConnectionBar]:
    """Return a bar for each end of each connection. `lifelines` has the position of each lifeline.

    `topologies` has the network's connections at each row of the chart. A bar is a vertical line
    beside a node's lifeline, over the rows in which the node holds the connection.
    """
    bars: list[ConnectionBar] = []
    # The bars that are still open, by (node, peer, the connection's name).
    held: dict[tuple[str, str, int], ConnectionBar] = {}

    def new_bar(end: ConnectionEnd, row: int) -> ConnectionBar:
        """Return a bar that starts at `row`, beside the lifeline of `end.node`.

        It takes the nearest free column on the side that faces the peer.
        """
        side = 1 if lifelines[end.peer] > lifelines[end.node] else -1
        taken = {bar.x for bar in held.values()}
        positions = (lifelines[end.node] + side * BAR_SPACING * column for column in count(1))
        x = next(x for x in positions if x not in taken)
        peer = f"{truncate(end.peer, 8)} " if len(lifelines) > 2 else ""
        return ConnectionBar(f"{peer}#{end.number}", x, side, opened=row, ended=row, released=row)

    for row, topology in enumerate(topologies):
        ends = {
            (end.node, end.peer, end.number): end
            for end in topology.connections
            if end.node in lifelines and end.peer in lifelines
        }
        held = {key: bar for key, bar in held.items() if key in ends}
        for key, end in ends.items():
            if key not in held:
                held[key] = new_bar(end, row)
                bars.append(held[key])
            # Extend the bar to the next row, or to the bottom edge of the last one.
            held[key].released = min(row + 1, len(topologies) - 0.5)
            if end.is_live:
                held[key].ended = held[key].released
    return bars


def draw_partitions(
    topologies: Sequence[Topology], lifelines: Mapping[str, int], y: RowCentre
) -> Iterator[str]:
    """Yield SVG that shades the rows during a network partition, with walls between its sides.

    A wall stands between adjacent lifelines that the partition separates. `topologies` has the
    blocked (sender, receiver) pairs at each row. `lifelines` has the x position of each lifeline,
    and `y` gives a row's vertical centre.
    """
    for blocked, group in groupby(range(len(topologies)), lambda row: topologies[row].blocked):
        rows = [*group]
        # A partition lasts until the next row, or the bottom edge of the last one.
        top, bottom = round(y(rows[0])), round(y(min(rows[-1] + 1, len(topologies) - 0.5)))
        if blocked:
            yield f'<rect class="partition" y="{top}" width="100%" height="{bottom - top}"/>'
        for left, right in pairwise(lifelines):
            if (left, right) in blocked or (right, left) in blocked:
                x = (lifelines[left] + lifelines[right]) // 2
                yield f'<path class="wall" d="M{x} {top}V{bottom}"/>'
