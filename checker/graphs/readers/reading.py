"""Load a user's network graph from a file or a Python object. A file's suffix tells its format."""

from __future__ import annotations

import csv
import json
import os
import re
import unicodedata
import warnings
from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import networkx as nx

from roamcheck.checker.graphs.adjacency import named
from roamcheck.checker.graphs.topology import Topology
from roamcheck.nodes.errors import UsageError, why_not_text
from roamcheck.nodes.support.parsing import LimitError
from roamcheck.nodes.support.quoting import printable, show

from .node_link import parse_node_link
from .size_limit import MAX_CHARACTERS, limit_gml, limit_graphml, limit_nodes, limit_rows
from .tables import parse_table
from .times import times_warning

JSON_ABOVE_TABLE = re.compile(r"\s*\{.*\}[^\S\n]*\n\s*[^\s{}\],]")
GML_START = re.compile(r"^[^\S\n]*graph\s*\[", re.MULTILINE)
# Invisible characters that a name may contain: emoji and Persian need joiners, and Scotland's flag
# needs tags. After an ASCII character they would only make two names look alike.
JOINERS = re.compile(r"(?<=[^\0-\x7f])[\u200c\u200d\U000e0020-\U000e007f]")
PASTED_MARKS = re.compile("[\ufeff\u200b\x1a]")  # invisible; joining or pasting files leaves them


def read_topology(source: object) -> Topology:
    """Read a graph from a path, a networkx graph or a dict of neighbours. Raises UsageError."""
    file = None
    try:
        if isinstance(source, str | os.PathLike):
            file = printable(os.fspath(source))
            source = parse(read_file(Path(source)), Path(source).suffix.lower())
        graph = as_networkx(source)
        return replace(topology_of(graph), warning=times_warning(graph, file or "graph"), file=file)
    except OSError as error:
        problem = f"cannot be read: {error.strerror}"
    except json.JSONDecodeError as error:
        problem = f"is not valid JSON: {error}"
    except RecursionError:  # in the data of a Python object's links
        problem = "is nested too deeply"
    except MemoryError:
        problem = str(LimitError.of_memory())
    except (ValueError, csv.Error) as error:
        problem = str(error)
    raise UsageError(f"{file or 'graph'}: {problem}")


def as_networkx(source: object) -> nx.Graph[Any]:
    if isinstance(source, nx.Graph):
        return source
    lists = (list, tuple, set, frozenset, Mapping)
    if isinstance(source, Mapping) and all(isinstance(near, lists) for near in source.values()):
        limit_nodes(source)
        graph = nx.from_dict_of_lists(dict(source))
        for u, near in source.items():
            if isinstance(near, Mapping):
                graph.add_edges_from((u, v, {"data": data}) for v, data in near.items())
        return graph
    raise ValueError(
        f"expected a file, a networkx.Graph or {{name: [neighbours]}}, got {show(source)}"
    )


def read_file(path: Path) -> str:
    """Return the text of a file or a pipe, with one spelling for each accented letter.

    Raises OSError and ValueError.
    """
    with path.open(encoding="utf-8-sig", errors="surrogateescape") as file:
        text = file.read(MAX_CHARACTERS + 1)
    if len(text) > MAX_CHARACTERS:
        raise ValueError(f"has over {MAX_CHARACTERS:,} characters; keep only what is needed")
    # A surrogate stands for an invalid byte, and U+FFFD for a letter that an earlier program lost.
    if re.search("[\0\udc80-\udcff\ufffd]", text):
        raise ValueError(why_not_text(text.encode(errors="surrogateescape")))
    return unicodedata.normalize("NFC", PASTED_MARKS.sub("", text))


def parse(text: str, suffix: str) -> nx.Graph[Any]:
    if JSON_ABOVE_TABLE.match(text):
        raise ValueError("begins with a line of JSON; if a table follows, put # before that line")
    if suffix == ".json":
        return parse_node_link(text)
    if suffix not in (".graphml", ".xml", ".gml"):
        if re.match(r"\s*[{<]", text) or GML_START.search(text):
            raise ValueError(
                "is not a table; give JSON, GraphML or GML the suffix .json, .graphml or .gml"
            )
        limit_rows(text)
        return parse_table(text.replace("\xa0", " "))
    if len(re.findall(r"<graph[\s>]", text)) > 1:  # networkx would read only the first
        raise ValueError("has several graphs, or nested ones; save only one")
    try:
        with warnings.catch_warnings(action="ignore"):  # of ports and attributes, which are unused
            graph = parse_gml(text) if suffix == ".gml" else parse_graphml(text.lstrip())
    except LimitError, MemoryError:
        raise
    except Exception as error:  # networkx passes on whatever a damaged file causes
        reason = printable(str(error).partition("\n")[0][:200])
        raise ValueError(
            f"is not valid {'GML' if suffix == '.gml' else 'GraphML'}: {reason}"
        ) from None
    return labelled(graph)


def parse_graphml(text: str) -> Any:
    limit_graphml(text)
    return nx.parse_graphml(text)


def parse_gml(text: str) -> Any:
    """Parse GML, after escaping non-ASCII text and declaring a multigraph, as networkx requires."""
    limit_gml(text)
    text = GML_START.sub(r"\g<0> multigraph 1 ", text, count=1)
    return nx.parse_gml(text.encode("ascii", "xmlcharrefreplace").decode(), label="id")


def labelled(graph: nx.Graph[Any]) -> nx.Graph[Any]:
    """Rename numbered nodes to their labels. Duplicate labels get the number too: "Paris (7)"."""
    if not all(re.fullmatch(r"n?\d+", str(node)) for node in graph):
        return graph
    labels = {
        node: " ".join(str(data.get("label") or data.get("name") or "").split()) or str(node)
        for node, data in graph.nodes(data=True)
    }
    counts = Counter(labels.values())
    names = {
        node: f"{text} ({node})" if counts[text] > 1 else text for node, text in labels.items()
    }
    return nx.relabel_nodes(graph, names) if len({*names.values()}) == len(graph) else graph


def topology_of(graph: nx.Graph[Any]) -> Topology:
    limit_nodes(graph)
    names = {node: str(node) for node in graph}
    for name, count in Counter(names.values()).items():
        if count > 1:
            raise ValueError(f"has {count} nodes called {show(name)}; rename one")
        visible = JOINERS.sub("", name)
        if not visible or not visible.isprintable():
            raise ValueError(f"has a node called {show(name)}; give it a printable name")
    simple: nx.Graph[Any] = nx.empty_graph(names)
    simple.add_edges_from((u, v) for u, v in graph.edges() if u != v)
    if not simple:
        raise ValueError("has no nodes")
    has_one_way_links = any(not graph.has_edge(v, u) for u, v in graph.edges())
    return Topology(named(simple, names), was_directed=has_one_way_links)
