"""Find the two columns that a table's header names as the ends of its links.

Their titles differ only in a pair of words, as `from_site` and `to_site` do. Some such pairs may
title other things: `start` may be a time, and `src_port` is a port. Those count only if no other
column could hold the nodes.
"""

from __future__ import annotations

import re
from itertools import permutations

from .lookalikes import shape

# These match the words in which two titles differ, joined by a comma.
ENDS = re.compile(
    r"(source|src|from|origin),(target|dst|dest|destination|to)|sender,receiver|u,v"
    r"|,(neighbou?r|peer)"
)
POSSIBLE_ENDS = re.compile(r"start,end|tx,rx|parent,child|tail,head|(?P<series>a,b|1,2|i,j)")
NODE_WORDS = {"node", "site", "host", "router", "switch", "vertex", "device", "city"}
NODE_WORDS |= {"id", "name", "ip", "mac", "addr", "address"}
MEASURES = {
    *("weight", "cost", "metric", "km", "length", "distance", "delay", "latency", "loss", "rssi"),
    *("bandwidth", "capacity", "rate", "quality", "time", "date", "port", "interface", "type"),
}
MAX_TITLES = 200  # every two titles are compared


def end_columns(first: list[str], body: list[list[str]]) -> tuple[int, int] | None:
    """Return the columns of a link's ends if the `first` row is a header, and otherwise None."""
    columns = named_columns(first, body[0] if body else [])
    if columns is None or not MEASURES.isdisjoint(map(str.lower, first)):
        return columns
    # The row is a link if it belongs among the names, as `node1 node2` does above `node3 node4`.
    u, v = (first[k] for k in columns)
    names = {name for row in body if row != first for k in columns for name in row[k : k + 1]}
    shapes = {*map(shape, names or [v])}
    is_link = u in names or v in names or (shape(u) in shapes and u.lower() != "u")
    if is_link and u.lower() == "source":
        advice = "begin with a header that titles the columns source_node and target_node"
        raise ValueError(f"its first row may be a header or a link; {advice}")
    return None if is_link else columns


def named_columns(titles: list[str], row: list[str]) -> tuple[int, int] | None:
    """Return the only two columns that `titles` name as ends, or None. `row` is the next row."""
    plain = [title.lower() for title in titles]
    if plain.count("source") == plain.count("target") == 1:  # the titles that errors advise
        return plain.index("source"), plain.index("target")
    if any(re.match(r"[-+]?\d|\W+$", title) for title in titles):  # a weight, or an arrow
        return None
    words = [{*map(str.lower, re.findall(r"[A-Z]?[a-z]+|[A-Z]+|\d+", each))} for each in titles]
    unknown = [k for k, each in enumerate(words) if plain[k] and not each & MEASURES]
    rivals = {k for k in unknown if plain[k] not in ("start", "end")}
    found = []
    for i, j in permutations(unknown[:MAX_TITLES], 2):
        shared = words[i] & words[j]
        pair = ",".join(" ".join(words[k] - shared - NODE_WORDS) for k in (i, j))
        if not (match := ENDS.fullmatch(pair) or POSSIBLE_ENDS.fullmatch(pair)):
            continue
        is_clear = shared <= {*NODE_WORDS, "peer"} and (match.re is ENDS or bool(shared))
        is_above_number = bool(re.match(r"\+?\d", "".join(row[i : i + 1])))
        if match.lastgroup and len(titles) == 2 and not (is_clear or is_above_number):
            continue  # `s1 s2` is a link
        others = len(rivals - {i, j})
        may_be_times = plain[i] == "from" and is_above_number and others > 1  # bus,stop,from,to
        if not others or (is_clear and not may_be_times):
            found.append((i, j))
    return found[0] if len(found) == 1 else None
