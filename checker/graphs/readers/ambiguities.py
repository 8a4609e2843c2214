"""Detect tables that look like lists of links but may mean something else, to warn the user.

The row `1 2 3` could be a link with a weight, an id and then a link, or a node with two neighbours.
The first meaning is by far the most common, so it is always assumed. The tests here never change
the graph.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

import networkx as nx

from roamcheck.nodes.support.quoting import show

Rows = Sequence[Sequence[str]]
NUMBER = re.compile(r"[-+]?\d+(\.\d+)?")
ADDRESS = re.compile(r"\d+(\.\d+){3}")
# An attribute such as `delay=5ms`, or a quantity such as `10 Mbit/s` or `delay:5ms`. These names
# must not match: a key in Base64 that ends with `=`, `host:80`, `5G`, and the hexadecimal `12db`.
UNIT = r"[sm%]|dB|[kKMG]i?B|(?i:[mnuµμ]s|m?secs?|min|km|dbm|[kmg]?(hz|bps|bits?|b(its?)?/s))"
ATTRIBUTE_OR_QUANTITY = re.compile(rf"\w ?= ?[^=]|(^|[:\s])[-+]?\d*[.,]?\d+ ?({UNIT})$")
ID_OR_TIME = "the first column may be an id or a time"


def doubt_without_header(rows: Rows) -> str | None:
    """Return a reason to doubt that the first two cells of each row are a link, or None."""
    if any(len(row) > 3 for row in rows):
        return "no header says which columns are nodes"
    if len(rows) > 1 and may_be_header(rows[0], rows[1:]):
        return "the first line may be a header, or each line a node"
    names = names_in(rows)
    for cell in (row[2] for row in rows if len(row) == 3):
        if ADDRESS.match(cell) or (cell in names and not NUMBER.fullmatch(cell)):
            return f"{show(cell)} may be a third node"
    if len(rows) > 2 and all(len(row) == 3 for row in rows):
        return doubt_of_weights(rows)
    return None


def may_be_header(first: Sequence[str], rest: Rows) -> bool:
    names = names_in(rest)
    if [*first] == [str(len(names)), str(len(rest))]:  # the numbers of nodes and of links
        return True
    if not names.isdisjoint(first[:2]):
        return False
    # A first row is no header if its names look like the others, as `n1 n2` does above `n3 n4`.
    return pattern(first[0]) != pattern(first[1]) or pattern(first[0]) not in map(pattern, names)


def pattern(name: str) -> str:
    return re.sub(r"\d+", "0", re.sub(r"^[a-zA-Z]$", "a", name))


def doubt_of_weights(rows: Rows) -> str | None:
    firsts, seconds, thirds = zip(*rows, strict=True)
    if not all(map(NUMBER.fullmatch, seconds + thirds)):
        return None
    if len(rows) == 3 and (is_symmetric(rows) or any("." in cell for cell in seconds)):
        return "the table may be a matrix"
    near = {name: others for name, *others in rows}
    has_row_per_name = len(near) == len(rows)
    if has_row_per_name and all(u in near.get(v, ()) for u in near for v in near[u]):
        return "each line may be a node with its neighbours"
    flaws = count_flaws(zip(firsts, seconds, strict=True))
    if flaws and {*map(pattern, firsts)}.isdisjoint(map(pattern, seconds)):
        return "the first two columns hold different kinds of names"
    is_rising = all(map(NUMBER.fullmatch, firsts)) and [*firsts] == sorted(firsts, key=float)
    may_be_nodes = len({*thirds}) > 1 and not {*thirds}.isdisjoint(seconds)
    if flaws and is_rising and may_be_nodes and not count_flaws(zip(seconds, thirds, strict=True)):
        return ID_OR_TIME
    return ID_OR_TIME if may_be_contacts(rows) else None


def may_be_contacts(rows: Rows) -> bool:
    """Return whether the rows may have the form `time a b`, rather than `a b weight`.

    The sign is that columns 2 and 3 share values that column 1 lacks. In a sorted list of links, a
    weight may equal such a node by chance. So if column 1 also looks like nodes, the other two must
    share at least half of their values.
    """
    firsts, seconds, thirds = map(set, zip(*rows, strict=True))
    shared = seconds & thirds
    names = seconds | thirds
    if 2 * len(firsts - names) > len(firsts):
        return bool(shared)
    if any(a == b for _, a, b in rows):  # no node meets itself
        return False
    return bool(shared - firsts) and 2 * len(shared) >= len(names)


def list_among_names(links: Sequence[tuple[str, str]]) -> str | None:
    """Return a node name that seems to list several nodes, such as "b, c", or None.

    Every part of the name must be a node too. In a disconnected graph, one such part is enough.
    """
    names = names_in(links)
    enough = any if links and not nx.is_connected(nx.Graph(links)) else all
    for name in sorted(names):
        parts = re.split(r"[\s,|/:]+", name)
        if len(parts) > 1 and enough(part in names for part in parts):
            return name
    return None


def count_flaws(links: Iterable[tuple[str, str]]) -> int:
    """Count the extra components and the self-loops, both of which are rare in real networks."""
    graph = nx.Graph([*links])
    return nx.number_connected_components(graph) - 1 + nx.number_of_selfloops(graph)


def is_symmetric(rows: Rows) -> bool:
    return [*map(tuple, rows)] == [*zip(*rows, strict=False)]


def names_in(rows: Rows) -> set[str]:
    return {name for row in rows for name in row[:2]}
