"""Read a graph from JSON whose `links` or `edges` each have a `source` and a `target`.

networkx, D3, NetJSON and meshviewer all write this format. They differ in the key that names a
node, and in whether a link gives the names of its ends or their positions in `nodes`.
"""

from __future__ import annotations

import json
from typing import Any

import networkx as nx

from roamcheck.nodes.support.quoting import show

from .size_limit import limit_nodes
from .times import keys_in, with_times

NAME_KEYS = ("id", "node_id", "key", "name")
EXAMPLE = '{"links": [{"source": "a", "target": "b"}]}'


def parse_node_link(text: str) -> tuple[nx.Graph[str], str | None]:
    """Return the graph, and a warning if it is a guess. Raises ValueError."""
    try:
        return graph_of(json.loads(text))
    except json.JSONDecodeError as error:
        if text.startswith(("#", "%", "//", "/*"), error.pos):
            problem = f"line {error.lineno} has a comment, which JSON does not allow; remove it"
            raise ValueError(problem) from None
        raise ValueError(f"is not valid JSON: {error}") from None
    except RecursionError:
        raise ValueError(f"is nested too deeply; write JSON such as {EXAMPLE}") from None


def graph_of(document: Any) -> tuple[nx.Graph[str], str | None]:
    owner, links = find_links(document)
    nodes = owner.get("nodes") or []
    if not isinstance(nodes, list | dict):
        raise ValueError(f"has {show(nodes)} for its nodes; write a list, or leave them out")
    ids = [id_of(node, default=position) for position, node in enumerate(nodes)]
    names = [*map(name_of, ids)]
    limit_nodes(names)
    ends: list[Any] = []
    for number, link in enumerate(links, 1):
        if not isinstance(link, dict) or not link.keys() >= {"source", "target"}:
            raise ValueError(f"link {number} lacks a source or a target; write {EXAMPLE}")
        # Pop the ends, so that `keys_in` later sees only the link's own attributes.
        for end in link.pop("source"), link.pop("target"):
            if id_of(end) is None:
                raise ValueError(
                    f"link {number} has {show(end)} for a node; write a string, a number, or an"
                    f" object with one of the keys {', '.join(NAME_KEYS)}"
                )
            ends.append(id_of(end))

    listed = {*names}
    linked = [*map(name_of, ends)]
    limit_nodes(linked)
    unlisted = [name for name in linked if name not in listed]
    are_positions = unlisted and all(type(end) is int and 0 <= end < len(ids) for end in ends)
    # Refuse different ids with one name, such as 1 and "1". A repeated id is harmless, unless links
    # refer to nodes by position.
    if len(listed) < len(ids if are_positions else {*map(repr, ids)}):
        raise ValueError("has two nodes of the same name; give each an id of its own")
    is_guess = bool(listed and unlisted)
    if are_positions:
        is_guess = not listed.isdisjoint(linked)
        linked = [names[end] for end in ends]

    graph: nx.Graph[str] = nx.DiGraph() if owner.get("directed") is True else nx.Graph()
    graph.add_nodes_from(names)
    graph.add_edges_from(zip(linked[::2], linked[1::2], strict=True))
    if not is_guess:
        return graph, with_times(None, keys_in(links))
    doubt = (
        f"a link ends at {show(unlisted[0])}, which is not among the nodes; took"
        f" {show(linked[0])}–{show(linked[1])} as the first link; list each end as an id in `nodes`"
    )
    return graph, with_times(doubt, keys_in(links))


def find_links(document: Any) -> tuple[dict[str, Any], list[Any]]:
    """Return the links and the object that has them, which may be wrapped: {"graph": {...}}."""
    owners = [document, *document.values()] if isinstance(document, dict) else []
    if owners and isinstance(collection := document.get("collection"), list):
        owners += collection  # a NetJSON collection; not all its members are graphs
    found = [
        (owner, owner[key])
        for owner in owners
        for key in ("links", "edges")
        if isinstance(owner, dict) and isinstance(owner.get(key), list)
    ]
    if not found:
        raise ValueError(f"is JSON without a list of links or edges; write {EXAMPLE}")
    filled = [(owner, links) for owner, links in found if links]
    if len(filled) > 1:
        raise ValueError("has several lists of links or edges; keep only one")
    return (filled or found)[0]


def id_of(node: Any, default: int | None = None) -> Any:
    if isinstance(node, dict):
        return next((node[key] for key in NAME_KEYS if key in node), default)
    return node


def name_of(value: object) -> str:
    if isinstance(value, list):  # networkx names the nodes of a grid by tuples
        return f"({', '.join(map(name_of, value))})"
    if type(value) not in (str, int, float):
        raise ValueError(f"has {show(value)} for a node; write a string or a number")
    return str(int(value) if isinstance(value, float) and value.is_integer() else value)
