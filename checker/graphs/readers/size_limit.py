"""Bound the time and memory that are spent on a user's graph.

networkx parses GML and GraphML whole, so a quick scan applies the limits to those formats first.
"""

import re
from collections.abc import Sized
from xml.parsers import expat

from roamcheck.checker.graphs.adjacency import MAX_GIVEN_NODES
from roamcheck.nodes.support.parsing import LimitError

MAX_CHARACTERS = 20_000_000  # 4 kB for each node; parsing may take 30 times as much memory
MAX_ROW_CHARACTERS = 1 << 17  # in a table; the `csv` module allows one cell as many
MAX_NESTING = 100
GML_TOKEN = re.compile(r'(?P<open>(?P<node>\bnode\s*)?\[)|(?P<close>\])|"[^"]*"|#.*')


def limit_nodes(nodes: Sized) -> None:
    """Raise LimitError if there are too many nodes. A reader calls this while its graph grows."""
    if len(nodes) > MAX_GIVEN_NODES:
        limit = f"a hunt takes at most {MAX_GIVEN_NODES:,}"
        raise LimitError(f"has at least {len(nodes):,} nodes, but {limit}")


def limit_rows(text: str) -> None:
    """Raise LimitError if a line of a table is too long."""
    if re.search(rf"(?m)^.{{{MAX_ROW_CHARACTERS + 1}}}", text):
        raise LimitError(f"a line {LimitError.of_size(MAX_ROW_CHARACTERS, 'characters')}")


def limit_gml(text: str) -> None:
    """Raise LimitError if GML has too many nodes or levels."""
    depth = nodes = 0
    for token in GML_TOKEN.finditer(text):
        if token["close"]:
            depth -= 1
        elif token["open"]:
            depth += 1
            if depth > MAX_NESTING:
                raise LimitError.of_nesting(MAX_NESTING)
            if token["node"] and depth == 2:  # directly within `graph [`
                nodes += 1
                limit_nodes(range(nodes))


def limit_graphml(text: str) -> None:
    """Raise LimitError if GraphML has too many nodes or levels. Raises ExpatError if it is no XML.

    Declarations are refused too, since an entity or an attribute's default multiplies the text.
    """
    open_tags: list[str] = []
    nodes: set[str | None] = set()

    def start(name: str, attributes: dict[str, str]) -> None:
        open_tags.append(name.rpartition(":")[2])
        if len(open_tags) > MAX_NESTING:
            raise LimitError.of_nesting(MAX_NESTING)
        match open_tags:
            case [_, "graph", "node"]:
                nodes.add(attributes.get("id"))
            case [_, "graph", "edge"]:  # networkx adds the ends that no `node` declares
                nodes.update(map(attributes.get, ("source", "target")))
        limit_nodes(nodes)

    def refuse_declaration(*_: object) -> None:
        raise LimitError("declares XML entities or attributes; save it without <!DOCTYPE …>")

    parser = expat.ParserCreate()
    parser.StartElementHandler = start
    parser.EndElementHandler = lambda _: open_tags.pop()
    parser.EntityDeclHandler = parser.AttlistDeclHandler = refuse_declaration
    parser.Parse(text, True)
