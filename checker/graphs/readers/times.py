"""Warn if the links of a user's graph have times, since the checker treats links as permanent.

Times and weights can both be numbers, so the title of the column or attribute decides. It must
contain a word for a time, and usually only known words besides: `start_utc` is a time, but
`start_port` and `travel_time` are not.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

import networkx as nx

from roamcheck.nodes.support.quoting import show
from roamcheck.nodes.warning_codes import Code, CodedWarning

TIME = (
    "start|begin|end|stop|finish|from|to|until|till|since|time|date|day|epoch|t|when|aos|los"
    "|onset|terminus|expir(?:es|y)|(?:up|down|open|close)s?at|departure|arrival"
    "|interval|window|spell|schedule|contacts|slot"
)
FILLER = (
    "contact|link|edge|pass|valid|active|available|up|down|open|close|first|last|rise|set|of|at"
    "|stamp|step|offset|unix|utcg?|gmt|iso|s|ms|sec|second|min|minute|h|hour"
)
TIME_TITLE = re.compile(rf"(?:{FILLER})*(?:{TIME})(?:{TIME}|{FILLER})*|.*(?:start|end|stop)time.*")
WEIGHT_TITLE = re.compile(r"uptime|time *[_(\[]? *ms\W?|tos", re.IGNORECASE)
MAX_TITLE = 40  # characters; this bounds the backtracking in `TIME_TITLE`


def times_warning(graph: nx.Graph[Any], where: str) -> CodedWarning | None:
    """Return a warning if a key in the data of the graph's links names a time."""
    keys = dict.fromkeys(keys_in([data for *_, data in graph.edges(data=True)]))
    times = ", ".join(map(show, [*filter(is_time, keys)][:3]))
    text = (
        f"{where}: the times of its links ({times}) are ignored, so links that are never up"
        " together may form a path; keep only links that are, and remove the times"
    )
    return CodedWarning(Code.AMBIGUOUS_GRAPH, text) if times else None


def is_time(title: str) -> bool:
    letters = re.sub(r"[\W\d_]", "", title[:MAX_TITLE].lower())
    return bool(TIME_TITLE.fullmatch(letters)) and not WEIGHT_TITLE.fullmatch(title)


def keys_in(value: object, depth: int = 5) -> Iterator[str]:
    """Yield the keys that have values, also nested ones, as in NetJSON's `properties`."""
    if depth and isinstance(value, Mapping):
        yield from (str(key) for key, item in value.items() if item is not None)
        yield from keys_in([*value.values()], depth)
    elif depth and isinstance(value, list | tuple):
        for item in value:
            yield from keys_in(item, depth - 1)
