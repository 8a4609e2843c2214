"""Draw how the tree of brokers changes during a trace, as a row of pictures for an HTML report.

A sequence chart shows the messages, but not the changes behind them, such as b2 becoming a child of
b3. A report cannot animate those changes, since it has no script and must be printable. So it gets
one panel for the start and one for each change of a link.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import count
from math import atan2, degrees, dist

from roamcheck.app.pages.chart import Box, Point, draw_text, text_width
from roamcheck.app.pages.view import Topology, TraceView
from roamcheck.checker.support.html import escape
from roamcheck.model.papers.scenario import Scenario

MAX_PANELS = 8  # if there are more, the middle panels are left out
LEVEL = 48  # pixels between a node and its children
NODE_HEIGHT = 20
GAP = 12
MAX_BEND = 64  # pixels; a long arrow bends round the nodes between its ends
Places = dict[str, Point]
LEGEND = (
    "Boxes are brokers, with the leader on top; ovals are clients. An amber link is new, and a"
    " dashed client is away."
)


def topology_strip(view: TraceView) -> str:
    """Return the panels of a trace, or nothing if its nodes form no tree of brokers."""
    states = view.topologies
    if not states[0].follows:
        return ""
    changed = [n for n in range(1, len(states)) if edges(states[n]) != edges(states[n - 1])]
    panels = [panel(states[0], states[0], "at the start" if changed else "throughout")]
    for row, following in zip(changed, [*changed[1:], len(states)], strict=False):
        # The tree gets its new leader some steps after the links change, so draw the last state
        # that has these links.
        caption = f"after step {view.step_numbers[row]}"
        panels.append(panel(states[following - 1], states[row - 1], caption))
    if len(panels) > MAX_PANELS:
        omitted = f"<small>{len(panels) - MAX_PANELS + 1} more changes</small>"
        panels[MAX_PANELS // 2 : 1 - MAX_PANELS // 2] = [omitted]
    legend = LEGEND
    if (subscriber := view.selected_subscriber) and next_hops(states[-1], subscriber):
        caption = f"routes to {escape(subscriber)} at the end"
        panels.append(panel(states[-1], states[-1], caption, subscriber))
        legend += " An arrow is a broker's next hop, and is dashed if it is wrong."
    return strip(panels, legend)


def start_strip(scenario: Scenario) -> str:
    """Return a picture of the scenario's initial topology, for a trace that cannot be replayed."""
    homes = {p.name: p.at for p in scenario.publishers}
    homes |= {s.name: s.at for s in scenario.subscribers}
    start = Topology(
        links=scenario.links,
        follows=dict.fromkeys(scenario.leaders)
        | {b: "" for b in scenario.brokers if b not in scenario.leaders},
        attachments=homes,
    )
    return strip([panel(start, start, "at the start")])


def strip(panels: list[str], legend: str = LEGEND) -> str:
    return f'<div class="topology">{"".join(panels)}<small class="legend">{legend}</small></div>'


def edges(topology: Topology) -> list[tuple[str, str]]:
    """Return the links between brokers, and the link of each attached client to its broker."""
    links = [(min(link), max(link)) for link in topology.links]
    return sorted(links) + [(b, c) for c, b in sorted(topology.attachments.items()) if b]


def panel(topology: Topology, before: Topology, caption: str, subscriber: str | None = None) -> str:
    names = (*topology.follows, *topology.attachments)
    width = max(30, *(text_width(name) + GAP for name in names))
    places = place(topology, width + GAP)
    old = edges(before)
    parts = []
    for u, v in edges(topology):
        (x1, y1), (x2, y2) = places[u], places[v]
        css_class = "" if (u, v) in old else ' class="new"'
        parts.append(f'<path{css_class} d="M{x1:.1f} {y1:.1f}L{x2:.1f} {y2:.1f}"/>')
    parts += nodes(topology, places, width)
    left, right = 0.0, max(x for x, _ in places.values()) + (width + GAP) / 2
    if subscriber is not None:
        parts += routes(topology, subscriber, places, width)
        left, right = left - MAX_BEND / 2, right + MAX_BEND / 2
    bottom = max(y for _, y in places.values()) + NODE_HEIGHT / 2 + 2
    label = escape(", ".join(f"{u}–{v}" for u, v in edges(topology)) or "no links")
    return (
        f'<figure><figcaption>{caption}</figcaption><svg width="{right - left:.0f}"'
        f' viewBox="{left:.0f} 0 {right - left:.0f} {bottom:.0f}" role="img" aria-label="{label}">'
        f"{''.join(parts)}</svg></figure>"
    )


def nodes(topology: Topology, places: Places, width: float) -> Iterator[str]:
    for name, (x, y) in places.items():
        css_class = "broker"
        if name in topology.attachments:
            css_class = "client" if topology.attachments[name] else "client away"
        radius = 3 if css_class == "broker" else NODE_HEIGHT / 2
        yield (
            f'<rect class="{css_class}" x="{x - width / 2:.1f}" y="{y - NODE_HEIGHT / 2:.1f}"'
            f' width="{width:.1f}" height="{NODE_HEIGHT}" rx="{radius:g}"/>'
        )
        yield draw_text(name, Box(x, y, 0, 0))


def next_hops(topology: Topology, subscriber: str) -> list[tuple[str, str]]:
    return [(b, z) for b, table in topology.hops.items() for z in table.get(subscriber, ())]


def routes(topology: Topology, subscriber: str, places: Places, width: float) -> Iterator[str]:
    """Yield an SVG arrow from each broker to its next hop towards `subscriber`.

    The arrows are curved, so that both are visible if two brokers point at each other.
    """
    correct = {subscriber: subscriber}  # by node: its neighbour on the way to the subscriber
    both_ways = [*edges(topology), *((v, u) for u, v in edges(topology))]
    while nearer := {u: v for u, v in both_ways if v in correct and u not in correct}:
        correct |= nearer
    for b, z in next_hops(topology, subscriber):
        if z in places and z != b:
            # Mark a hop as wrong only if its broker has a path to the subscriber.
            css_class = "" if correct.get(b, z) == z else ' class="wrong"'
            yield f"<g{css_class}>{arrow(places[b], places[z], width)}</g>"


def arrow(start: Point, end: Point, width: float) -> str:
    """Draw a curve between the borders of two nodes of this width."""
    (x1, y1), (x2, y2) = start, end
    length = dist(start, end)
    bend = min(0.4 * length, MAX_BEND) / length
    x, y = (x1 + x2) / 2 + (y2 - y1) * bend, (y1 + y2) / 2 - (x2 - x1) * bend

    def border(centre: Point) -> str:
        dx, dy = x - centre[0], y - centre[1]
        scale = max(abs(dx) / (width / 2 + 1), abs(dy) / (NODE_HEIGHT / 2 + 1))
        return f"{centre[0] + dx / scale:.1f} {centre[1] + dy / scale:.1f}"

    turn = f"translate({border(end)}) rotate({degrees(atan2(y2 - y, x2 - x)):.0f})"
    return (
        f'<path class="route" d="M{border(start)}Q{x:.1f} {y:.1f} {border(end)}"/>'
        f'<path class="tip" transform="{turn}" d="M1 0L-8 -4V4Z"/>'
    )


def place(topology: Topology, pitch: float) -> Places:
    """Return node positions: each leaf has a column, and parents are centred over children."""
    neighbours: Mapping[str, list[str]] = {
        name: [] for name in (*topology.follows, *topology.attachments)
    }
    for u, v in edges(topology):
        neighbours[u].append(v)
        neighbours[v].append(u)
    places: Places = {}
    columns = count()

    def visit(name: str, depth: int) -> float:
        places[name] = 0, 0  # mark as visited: links built by heartbeats may form a cycle
        below = [visit(other, depth + 1) for other in neighbours[name] if other not in places]
        x = (below[0] + below[-1]) / 2 if below else (next(columns) + 0.5) * pitch
        places[name] = x, depth * LEVEL + NODE_HEIGHT / 2 + 2
        return x

    leaders = [b for b, parent in topology.follows.items() if parent is None]
    for root in (*leaders, *neighbours):
        if root not in places:
            visit(root, 0)
    return places
