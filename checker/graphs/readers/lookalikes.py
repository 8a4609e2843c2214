"""Refuse a table that splits into pairs of names, but may not be a list of links.

Nothing here changes the graph. Each test raises ValueError, with the edit that settles the matter.
"""

from __future__ import annotations

import re
import unicodedata
from itertools import pairwise

import networkx as nx

from roamcheck.nodes.support.quoting import show

ADD_HEADER = "begin with a header that titles the two columns source and target"
# An attribute such as `delay=5ms`, or a quantity such as `10 Mbit/s` or `delay:5ms`. These names
# must not match: a key in Base64 that ends with `=`, `host:80`, `5G`, and the hexadecimal `12db`.
UNIT = r"[sm%]|dB|[kKMG]i?B|(?i:[mnuµμ]s|m?secs?|min|km|dbm|[kmg]?(hz|bps|bits?|b(its?)?/s))"
ATTRIBUTE_OR_QUANTITY = re.compile(rf"\w ?= ?[^=]|(^|[:\s])[-+]?(\d*[.,])?\d+ ?({UNIT})$")
EXPONENT = re.compile(r"\d(\.\d+)?[eE]\+\d\d")  # as a spreadsheet may write a node's number
# The line between the nodes and the links: `#` in Trivial Graph Format, or a heading.
DIVIDER = re.compile(r"\W*[#%/]\W*$|\W.*\b(edge|link|arc|connection|from\W+to|source\W+t)", re.I)
NODE_HEADING = re.compile(r"\W+(\d+ |the |list of )*(node|vertex|vertices)", re.I)


def refuse_odd_names(graph: nx.Graph[str], has_header: bool) -> None:
    """Refuse a name that may be another node's, a list of nodes such as "b, c", or an attribute."""
    # One node among the parts of a name is suspect only if the graph falls apart, as it does when
    # "b 5" and "b" were meant as one node.
    is_split = not has_header and not nx.is_connected(graph)
    enough = any if is_split else all
    spellings: dict[str, str] = {}
    for name in graph:
        plain = str(float(name)) if EXPONENT.fullmatch(name) else name
        plain = unicodedata.normalize("NFKC", plain).casefold().removesuffix(".0").rstrip(".")
        if (other := spellings.setdefault(plain, name)) != name:
            raise ValueError(f"has {show(name)}, which may be {show(other)}; use one spelling")
        parts = re.split(r"[\s,|/:]+", name)
        if len(parts) > 1 and enough(part in graph for part in parts):
            remedy = "rename it" if all(part in graph for part in parts) else ADD_HEADER
            advice = f"write one link in each line, or if it is one node, {remedy}"
            raise ValueError(f"has {show(name)}, which may be several nodes; {advice}")
        if not has_header and ATTRIBUTE_OR_QUANTITY.search(name):
            raise ValueError(f"has {show(name)}, which may be an attribute; if not, {ADD_HEADER}")


def refuse_lookalikes(graph: nx.Graph[str], links: dict[int, tuple[str, str]], text: str) -> None:
    """Refuse a table without a header if its first lines may be something other than links.

    `links` has the table's first links, by the numbers of their lines in `text`.
    """
    start, *later = links
    first = links[start]
    rest = nx.Graph([links[number] for number in later])
    is_apart = bool(rest) and all({*graph[name]} <= {*first} and name not in rest for name in first)
    is_unlike = shape(first[0]) != shape(first[1]) or shape(first[0]) not in map(shape, rest)
    is_count = first == (str(len(rest)), str(len(later)))  # of the nodes, and of the links
    if is_count or (is_apart and (is_unlike or (len(rest) > 2 and nx.is_connected(rest)))):
        raise ValueError(
            f"line {start} may be a header or a title: {show(' '.join(first))}; if so, put # before"
            f" it; otherwise {ADD_HEADER}"
        )
    lines = text.split("\n", max(links))
    is_headed = any(map(NODE_HEADING.match, lines[: start - 1]))
    ids: set[str] = set()
    labels: set[str] = set()
    for above, below in pairwise(links):
        node, label = links[above]
        if node in ids:  # a list of nodes has each id once
            return
        ids.add(node)
        labels.add(label)
        gap = lines[above : below - 1]
        if gap and (is_headed or any(map(DIVIDER.match, gap))) and labels - ids:
            names = {name for number in links if number >= below for name in links[number]}
            if 2 * len(names & ids) > len(names):
                raise ValueError(
                    f"the lines above line {below} may list nodes, as in Trivial Graph Format; if"
                    f" so, delete them; otherwise {ADD_HEADER}"
                )


def shape(name: str) -> str:
    """Return what the names of one series share: "n0" for n1 and n27, and "a" for any letter."""
    return re.sub(r"\d+", "0", re.sub(r"^[a-zA-Z]$", "a", name))
