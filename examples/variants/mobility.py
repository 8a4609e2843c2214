"""Write logs for `sweep --mobility` from movement in a plane, with a broker in each cell of a grid.

    python mobility.py walks --speed 1 --files 20       random waypoint
    python mobility.py campus --read *.movements.gz     BonnMotion or ns-2, one log for each file

Edit it for another model, format or tree: a walk is only a list of (seconds, x, y).
"""

import argparse
import gzip
import re
import zlib
from bisect import bisect_right
from itertools import batched, pairwise, product
from math import dist
from operator import itemgetter
from pathlib import Path
from random import Random

MAX_COORDINATE = 1e7  # metres, as from the equator to a pole
MAX_SECONDS = 1e7
MAX_CHARACTERS = 50_000_000  # of a file, once it is unpacked
MAX_LEGS = 200_000  # of a random walk; `--mobility` reads no more rows than this
TICK = 0.001  # the resolution of a log, in seconds
NS2_NODE = re.compile(
    r'(?:\$ns_?\s+at\s+(?P<time>\S+)\s+")?\s*\\?\$node_\((?P<node>\d+)\)\s+'
    r'(?:set\s+(?P<axis>[XYZ])_|setdest)\s+(?P<numbers>[^"]*)"?'
)


def random_waypoint(rng, speed, seconds, side):
    """Return a walk between random points. It begins before time 0, to forget its uniform start."""
    walk = [(-10 * side / speed, rng.uniform(0, side), rng.uniform(0, side))]
    while walk[-1][0] < seconds:
        if len(walk) > MAX_LEGS:
            raise ValueError("the walks are too long; lower --speed or --seconds")
        goal = rng.uniform(0, side), rng.uniform(0, side)
        walk.append((walk[-1][0] + dist(walk[-1][1:], goal) / speed, *goal))
    return walk


def position(walk, time):
    index = bisect_right(walk, time, key=itemgetter(0))
    if index in (0, len(walk)):
        return walk[max(index - 1, 0)][1:]
    (start, *here), (end, *there) = walk[index - 1 : index + 1]
    share = (time - start) / (end - start)
    return tuple(a + (b - a) * share for a, b in zip(here, there, strict=True))


def number(text, name, least, most):
    value = float(text)
    if not least <= value <= most:  # which refuses nan too
        raise ValueError(f"the {name} {text} is not from {least:,.10g} to {most:,.10g}")
    return value


def add_bonnmotion(walks, line, width, area):
    """Add the walk of a line `t x y t x y …`, whose waypoints have `width` numbers."""
    if len(line.split()) % width:
        raise ValueError(f"expected {width} numbers for each waypoint")
    walk = [
        (number(t, "time", 0, MAX_SECONDS), *(number(v, "coordinate", *area) for v in (x, y)))
        for t, x, y, *_ in batched(line.split(), width, strict=True)
    ]
    if any(later[0] < earlier[0] for earlier, later in pairwise(walk)):
        raise ValueError("the times go back")
    walks[len(walks)] = walk


def add_ns2(orders, line, area):
    """Add a line that places a node or sends it somewhere, as (time, axis or None, numbers)."""
    if "$node_" not in line:
        return  # such as the distances that `setdest` writes for $god_
    match = NS2_NODE.fullmatch(line)
    if not match or len(match["numbers"].split()) != (1 if match["axis"] else 3):
        raise ValueError("expected `set X_ x`, `set Y_ y` or `setdest x y speed`")
    if match["axis"] != "Z":
        texts = match["numbers"].split()
        numbers = [number(text, "coordinate", *area) for text in texts[:2]]
        numbers += [number(text, "speed", 0, MAX_COORDINATE) for text in texts[2:]]
        time = number(match["time"] or 0, "time", 0, MAX_SECONDS)
        orders.setdefault(int(match["node"]), []).append((time, match["axis"], numbers))


def ns2_walk(node, orders):
    """Return a node's walk. Each order interrupts the leg before it."""
    if {axis for time, axis, _ in orders if axis and not time} != {"X", "Y"}:
        raise ValueError(f"node {node} needs a `set X_` and a `set Y_` at the start")
    start = {axis: numbers[0] for time, axis, numbers in orders if axis and not time}
    walk = [(0, start["X"], start["Y"])]
    for time, axis, numbers in sorted(orders, key=itemgetter(0)):
        if axis and not time:
            continue
        x, y = position(walk, time)
        while walk and walk[-1][0] > time:
            walk.pop()
        walk.append((time, x, y))
        if axis:
            walk.append((time, numbers[0], y) if axis == "X" else (time, x, numbers[0]))
        elif numbers[2]:
            walk.append((time + dist((x, y), numbers[:2]) / numbers[2], *numbers[:2]))
    return walk


def read(path, side):
    """Return the walks in a file of BonnMotion or ns-2, which may be compressed."""
    area = (0, side) if side else (-MAX_COORDINATE, MAX_COORDINATE)
    where = path
    try:
        with (gzip.open if path.suffix == ".gz" else open)(
            path, "rt", encoding="utf-8-sig"
        ) as file:
            text = file.read(MAX_CHARACTERS + 1)
        if len(text) > MAX_CHARACTERS:
            raise ValueError(f"has over {MAX_CHARACTERS:,} characters")
        is_ns2 = "$node_" in text
        nodes = {}
        for line_number, line in enumerate(map(str.strip, text.splitlines()), 1):
            where = f"{path}:{line_number}"
            if not line or line.startswith("#"):
                continue
            if is_ns2:
                add_ns2(nodes, line, area)
            else:
                add_bonnmotion(nodes, line, 4 if text.startswith("#3D") else 3, area)
        where = path
        if not nodes:
            raise ValueError("has no node")
        return [ns2_walk(*each) for each in sorted(nodes.items())] if is_ns2 else [*nodes.values()]
    except (OSError, EOFError, ValueError, zlib.error) as error:
        raise ValueError(f"{where}: {error}") from None


def tree_rows(cells):
    """Yield the tree, which is a comb: the middle row of cells, with a tooth in each column."""
    middle = cells // 2
    for x, y in product(range(cells), repeat=2):
        if y != middle:
            yield f"0,c{x}-{y},c{x}-{y + 1 if y < middle else y - 1},broker"
        elif x:
            yield f"0,c{x}-{y},c{x - 1}-{y},broker"


def in_cells(walks, cells, side):
    """Return the walks in units of a cell. Without a `side`, the grid just covers all walks."""
    _, xs, ys = zip(*(point for walk in walks for point in walk), strict=True)
    left, bottom = (0, 0) if side else (min(xs), min(ys))
    width = side or max(xs) - left or 1
    height = side or max(ys) - bottom or 1
    return [
        [(t, (x - left) / width * cells, (y - bottom) / height * cells) for t, x, y in walk]
        for walk in walks
    ]


def crossings(walk, cells):
    """Yield the times at which a walk may change its cell."""
    for (start, *here), (end, *there) in pairwise(walk):
        for (a, b), border in product(zip(here, there, strict=True), range(1, cells)):
            if a != b and min(a, b) <= border <= max(a, b):
                yield start + (end - start) * (border - a) / (b - a)


def walk_rows(node, walk, cells, seconds, gap):
    """Yield a node's associations. Each hand-over leaves it without a broker for `gap` seconds."""

    def cell_after(time):
        x, y = (min(int(each), cells - 1) for each in position(walk, time + TICK))
        return f"c{x}-{y}"

    cell, joined = cell_after(0), 0
    yield f"0,{node},{cell}"
    for time in sorted(round(each, 3) for each in crossings(walk, cells)):
        if joined < time < seconds and cell_after(time) != cell:
            joined = round(min(time + gap, seconds), 3)
            cell = cell_after(joined)
            if gap:
                yield f"{time:.3f},{node},OFF"
            yield f"{joined:.3f},{node},{cell}"
    yield f"{seconds:.3f},{node},{cell}"  # no move, but it marks the end of the log


def log_text(walks, cells, seconds, side, gap):
    seconds = seconds or max(walk[-1][0] for walk in walks)
    if not TICK <= seconds <= MAX_SECONDS:
        raise ValueError(f"the walks last {seconds:g} s; pass --seconds")
    rows = ["time,node,broker,role", *tree_rows(cells)]
    for index, walk in enumerate(in_cells(walks, cells, side)):
        rows += walk_rows(f"n{index}", walk, cells, seconds, gap)
    return "\n".join(rows) + "\n"


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("folder", type=Path)
    parser.add_argument("--read", nargs="+", type=Path, metavar="FILE")
    sizes = {  # the type, default, least and greatest value, and help
        "cells": (int, 4, 1, 11, "cells along each side (4)"),
        "gap": (float, 2, 0, MAX_SECONDS, "seconds without a broker in each hand-over (2)"),
        "side": (float, None, 1, MAX_COORDINATE, "of the square, in metres (200, or as read)"),
        "seconds": (float, None, TICK, MAX_SECONDS, "of each log (120, or as read)"),
        "files": (int, 20, 1, 10_000, "logs of random waypoint (20)"),
        "nodes": (int, 4, 1, 256, "subscribers in each of these logs (4)"),
        "speed": (float, 5, TICK, MAX_COORDINATE, "of these subscribers, in metres per second (5)"),
    }
    for name, (kind, default, _, _, text) in sizes.items():
        parser.add_argument(f"--{name}", type=kind, default=default, help=text)
    options = parser.parse_args()
    try:
        for name, (_, _, least, most, _) in sizes.items():
            if getattr(options, name) is not None:
                number(getattr(options, name), f"--{name}", least, most)
        write_logs(options)
    except (OSError, ValueError) as error:
        parser.exit(2, f"error: {error}\n")


def write_logs(options):
    side, seconds = options.side, options.seconds
    if options.read:
        movements = [read(path, side) for path in options.read]
    else:
        side, seconds = side or 200, seconds or 120
        movements = [
            [random_waypoint(rng, options.speed, seconds, side) for _ in range(options.nodes)]
            for rng in map(Random, range(options.files))
        ]
    logs = {
        options.folder / f"{index:03}.csv": log_text(
            walks, options.cells, seconds, side, options.gap
        )
        for index, walks in enumerate(movements)
    }
    for path in sorted({*options.folder.glob("*.csv")}.difference(logs)):
        raise ValueError(f"a sweep would read {path} too; remove it, or name another folder")
    options.folder.mkdir(parents=True, exist_ok=True)
    for path, text in logs.items():
        path.write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
