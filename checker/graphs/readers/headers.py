"""Find the two columns that a table's header names as the ends of its links.

The titles `src_node` and `node1` can only mean nodes. But `start` may be a time, and `src_port` is
a port. Such ambiguous titles are chosen last, and trusted only if no other column could hold the
nodes.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import NamedTuple

SOURCES = {"source", "src", "from", "start", "origin"}
TARGETS = {"target", "dst", "dest", "destination", "to", "end"}
NODE = "node|site|host|router|switch|vertex|peer"
EITHER_END = re.compile(rf"({NODE}|neighbou?r)[ _]?[ab12]?|[uv]")
# These two match a pair of titles: sorted, in lower case, and joined by a comma.
BOTH_ENDS = re.compile(rf"({NODE})[ _]?[a1]?,\1[ _]?[b2]?|u,v|neighbou?r,({NODE})|node,peer")
LIKELY_ENDS = re.compile(r"(.*)[a1],\1[b2]|i,j|rx,tx|child,parent|head,tail")
NODE_WORDS = {*NODE.split("|"), "device", "city", "id", "name", "ip", "mac", "addr", "address"}
MEASURES = {
    *("weight", "cost", "metric", "km", "length", "distance", "delay", "latency", "loss", "rssi"),
    *("bandwidth", "capacity", "rate", "quality", "time", "date", "port", "interface", "type"),
}
TIMES = {"start", "end"}


class Ends(NamedTuple):
    columns: list[int]
    is_clear: bool


def named_ends(titles: list[str], first_row: list[str]) -> Ends | None:
    """Return the two columns that `titles` name as a link's ends, or None if they name no ends."""
    plain = [title.lower() for title in titles]
    if plain.count("source") == plain.count("target") == 1:  # the titles that we advise
        return Ends([plain.index("source"), plain.index("target")], is_clear=True)
    words = [*map(words_of, titles)]
    sources = [k for k, each in enumerate(words) if each & SOURCES]
    targets = [k for k, each in enumerate(words) if each & TARGETS and k not in sources]
    either = [k for k, title in enumerate(plain) if EITHER_END.fullmatch(title)]
    node_sources = [k for k in sources if is_node_title(words[k])]
    node_targets = [k for k in targets if is_node_title(words[k])]

    def shortest(*sides: list[int]) -> list[int]:
        return [min(side, key=lambda k: len(words[k])) for side in sides]

    def rivals(columns: list[int]) -> int:
        others = (each for k, each in enumerate(words) if k not in columns)
        return sum(not (each & MEASURES or each <= TIMES) for each in others)

    if node_sources and node_targets:
        columns = shortest(node_sources, node_targets)
        is_clear = len(node_sources) == len(node_targets) == 1 and len(either) < 2
        cell = "".join(first_row[columns[0] :][:1])
        if plain[columns[0]] == "from" and re.match(r"\+?\d", cell):  # as in bus,stop,from,to
            is_clear &= rivals(columns) < 2
        return Ends(columns, is_clear)
    if len(either) == 2 and BOTH_ENDS.fullmatch(joined(plain[k] for k in either)):
        has_third = any(re.fullmatch(rf"({NODE})[ _]?[c03]", title) for title in plain)
        may_be_neighbours = all("peer" in plain[k] for k in either) and rivals(either) > 0
        return Ends(either, is_clear=not has_third and not may_be_neighbours)
    if first_row and plain.count("sender") == plain.count("receiver") == 1:
        return Ends([plain.index("sender"), plain.index("receiver")], is_clear=True)
    if sources and targets:
        columns = shortest(sources, targets)
        is_odd = any(words[k] & MEASURES or plain[k][-1].isdigit() for k in columns)
        return Ends(columns, is_clear=not is_odd and not rivals(columns))
    return Ends(either, is_clear=False) if len(either) == 2 else None


def begins_with_ends(titles: list[str]) -> bool:
    """Return whether a header is like `a,b,cost`: the two ends of a link, then only measures."""
    has_only_measures = all(words_of(title) & MEASURES for title in titles[2:])
    return has_only_measures and bool(LIKELY_ENDS.fullmatch(joined(titles[:2])))


def is_node_title(words: set[str]) -> bool:
    return words <= SOURCES | TARGETS | NODE_WORDS and not words <= TIMES


def words_of(title: str) -> set[str]:
    return {word.lower() for word in re.findall(r"[A-Z]?[a-z]+|[A-Z]+|\d+", title)}


def joined(titles: Iterable[str]) -> str:
    return ",".join(sorted(map(str.lower, titles)))
