"""Read a graph from JSON whose `links` or `edges` each have a `source` and a `target`.

networkx, D3, NetJSON and meshviewer all write this format. They differ in the key that names a
node, and in whether a link gives the names of its ends or their positions in `nodes`.
"""

from __future__ import annotations

import unicodedata
from typing import Any

import networkx as nx

from roamcheck.nodes.support.parsing import parse_json
from roamcheck.nodes.support.quoting import show

from .directions import as_listed
from .size_limit import MAX_NESTING, limit_nodes

NAME_KEYS = ("id", "node_id", "key", "name")
EXAMPLE = '{"links": [{"source": "a", "target": "b"}]}'


def parse_node_link(text: str) -> nx.Graph[str]:
    """Return the graph, with the other keys of each link as its data. Raises ValueError."""
    owner, links = find_links(parse_json(text, MAX_NESTING))
    nodes = owner.get("nodes") or []
    if not isinstance(nodes, list | dict):
        raise ValueError(f"has {show(nodes)} for its nodes; write a list, or leave them out")
    limit_nodes(nodes)
    ids = [id_of(node, default=position) for position, node in enumerate(nodes)]
    names = [name_of(each, "`nodes`") for each in ids]
    if not all(isinstance(link, dict) and link.keys() >= {"source", "target"} for link in links):
        raise ValueError(f"has a link that lacks a source or a target; write {EXAMPLE}")
    ends = [id_of(link.pop(key)) for link in links for key in ("source", "target")]
    linked = [name_of(end, f"link {k // 2 + 1}") for k, end in enumerate(ends)]
    limit_nodes({*linked})
    are_positions = bool(ends) and {*names}.isdisjoint(linked)
    are_positions &= all(type(end) is int and 0 <= end < len(ids) for end in ends)
    # Refuse different ids with one name, such as 1 and "1". A repeated id is harmless, unless links
    # refer to nodes by position.
    if len({*names}) < len(ids if are_positions else {*map(repr, ids)}):
        raise ValueError("has two nodes of the same name; give each an id of its own")
    if are_positions:
        linked = [names[end] for end in ends]
    if names and (unlisted := {*linked} - {*names}):
        advice = "list each end as an id in `nodes`, or leave `nodes` out"
        raise ValueError(f"a link ends at {show(min(unlisted))}, which is not a node; {advice}")
    graph: nx.DiGraph[str] = nx.DiGraph()
    graph.add_nodes_from(names)
    graph.add_edges_from(zip(linked[::2], linked[1::2], links, strict=True))
    is_directed = owner.get("directed")
    if not isinstance(is_directed, bool):
        return as_listed(graph)
    return graph if is_directed else graph.to_undirected(as_view=True)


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


def name_of(value: object, where: str) -> str:
    if isinstance(value, list):  # networkx names the nodes of a grid by tuples
        return f"({', '.join(name_of(part, where) for part in value)})"
    if type(value) not in (str, int, float):
        advice = f"a string, a number, or an object with one of the keys {', '.join(NAME_KEYS)}"
        raise ValueError(f"{where} has {show(value)} for a node; write {advice}")
    name = str(int(value) if isinstance(value, float) and value.is_integer() else value)
    return unicodedata.normalize("NFC", name)  # JSON's escapes may spell an accent separately
