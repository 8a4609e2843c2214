"""Load a user's network graph from a file or a Python object. A file's content tells its format."""

from __future__ import annotations

import codecs
import csv
import os
import re
import unicodedata
import warnings
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import replace
from io import StringIO
from pathlib import Path
from typing import Any
from xml.etree.ElementTree import iterparse

import networkx as nx

from roamcheck.checker.graphs.adjacency import named
from roamcheck.checker.graphs.topology import Topology
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.quoting import printable, show
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .edge_lists import parse_edge_list
from .node_link import parse_node_link
from .size_limit import TooManyNodesError, limit_nodes
from .times import keys_in, with_times

GML_START = re.compile(r"^[^\S\n]*graph\s*\[", re.MULTILINE)
GML_NODE = re.compile(r'"[^"]*"|#.*|\b(node)\s*\[')  # the group skips strings and comments
GRAPHML_TAG = re.compile(r"(\{http://graphml.graphdrawing.org/xmlns\})?(node|edge)")
# After comments, a bracket alone does not indicate JSON: an edge list may have names like [::1].
JSON_START = re.compile(r"""\s*[\[{]|(?:\s|(?:[#%]|//).*|/\*(?s:.*?)\*/)++[\[{]\s*["\[{]""")
# Invisible characters that a name may contain: emoji and Persian need joiners, and Scotland's flag
# needs tags. After an ASCII character they would only make two names look alike.
JOINERS = re.compile(r"(?<=[^\0-\x7f])[\u200c\u200d\U000e0020-\U000e007f]")
FORMATS = "an edge list, CSV, JSON, GraphML or GML"
MAX_JSON_BYTES = 20_000_000  # 4 kB for each node; parsing may take 30 times as much memory
# Unsupported formats: a regex for the start of a typical line, and networkx's reader for the
# format.
OTHER_FORMATS = {
    "GEXF": (r"(<.*)?<gexf\b", "read_gexf"),
    "DOT": (r"""(strict )?(di)?graph\b\s*("[^"]*"|\w+)?\s*\{(?!['}])""", "nx_pydot.read_dot"),
    "Pajek": (r"\*vertices\s+\d", "read_pajek"),
    "LEDA": (r"LEDA\.GRAPH", "read_leda"),
}
# Lines that explain why a file could not be parsed. A list in JSON, such as [null], is no section.
FOREIGN_LINES = {
    r"```|~~~": "is a Markdown fence; save only the text between the fences",
    r"\[\[?(?!null|true|false)[^\W\d][^][=,]*\]\]?\s*([#;].*)?$": (
        "begins a section, as in INI or TOML; save only the links"
    ),
}


def read_topology(source: object) -> Topology:
    """Read a graph from a path, a networkx graph or a dict of neighbours. Raises UsageError."""
    where = "graph"
    file = None
    guess = None
    try:
        if isinstance(source, str | os.PathLike):
            where = file = printable(os.fspath(source))
            graph, guess = parse_or_explain(decode(read_bytes(Path(source))))
        else:
            graph = as_networkx(source)
        topology = topology_of(graph)
        guess = with_times(guess, keys_in([data for *_, data in graph.edges(data=True)]))
        warning = CodedWarning(Code.AMBIGUOUS_GRAPH, f"{where}: {guess}") if guess else None
        return replace(topology, guess=warning, file=file)
    except OSError as error:
        raise UsageError(f"{where}: cannot be read: {error.strerror}") from None
    except (ValueError, csv.Error) as error:
        raise UsageError(f"{where}: {error}") from None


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


def read_bytes(path: Path) -> bytes:
    with path.open("rb") as file:
        data = file.read(MAX_JSON_BYTES + 1)
        # The character class skips byte order marks, and the zero bytes of UTF-16.
        if len(data) > MAX_JSON_BYTES and re.match(rb"[\s\0\xbb-\xff]*[\[{]", data):
            raise ValueError(f"is JSON of over {MAX_JSON_BYTES // 10**6} MB; keep only the links")
        return data + file.read()


def decode(data: bytes) -> str:
    is_wide = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    try:
        text = data.decode("utf-16" if is_wide else "utf-8-sig")
    except UnicodeDecodeError:
        text = data.decode("cp1252", errors="replace")  # as Excel saves CSV
    if "\0" in text or "\ufffd" in text:
        raise ValueError(f"is not text in a known encoding; save it in UTF-8, as {FORMATS}")
    return unicodedata.normalize("NFC", re.sub("[\ufeff\u200b\x1a]", "", text))


def parse_or_explain(text: str) -> tuple[nx.Graph[Any], str | None]:
    """Call `parse`. If it fails on a text with one of `FOREIGN_LINES`, blame that line."""
    try:
        return parse(text)
    except TooManyNodesError:
        raise
    except (ValueError, csv.Error):
        for number, line in enumerate(text.splitlines(), 1):
            for start, problem in FOREIGN_LINES.items():
                if re.match(start, line.strip()):
                    raise ValueError(f"line {number} {problem}, as {FORMATS}") from None
        raise


def parse(text: str) -> tuple[nx.Graph[Any], str | None]:
    """Return the graph, and a warning if it is a guess."""
    if JSON_START.match(text):
        return parse_node_link(text)
    for name, (start, reader) in OTHER_FORMATS.items():
        if re.search(rf"^[ \t]*{start}", text, re.MULTILINE | re.IGNORECASE):
            # The suggested command copies only nodes and links, since GraphML cannot hold every
            # attribute.
            raise ValueError(
                f"looks like {name}; convert it with networkx: nx.write_graphml("
                f"nx.Graph(nx.to_dict_of_lists(nx.{reader}(FILE))), 'site.graphml')"
            )
    is_xml = text.lstrip().startswith("<")
    if not is_xml and not GML_START.search(text):
        return parse_edge_list(text)
    if is_xml and "graphml" not in text:
        raise ValueError(f"is XML, but not GraphML; save it as {FORMATS}")
    if is_xml and len(re.findall(r"<graph[\s>]", text)) > 1:
        raise ValueError("has several graphs, or nested ones; save only one")
    try:
        limit_nodes(graphml_nodes(text) if is_xml else gml_nodes(text))
        with warnings.catch_warnings(action="ignore"):  # of ports and attributes, which are unused
            graph = nx.parse_graphml(text.lstrip()) if is_xml else parse_gml(text)
        return labelled(graph), None
    except TooManyNodesError:
        raise
    except Exception as error:  # networkx passes on whatever a damaged file causes
        reason = printable(str(error).partition("\n")[0])
        raise ValueError(f"is not valid {'GraphML' if is_xml else 'GML'}: {reason}") from None


def graphml_nodes(text: str) -> Iterator[str]:
    """Yield the ids of nodes and the ends of links, reading only as far as they are asked for."""
    for _, element in iterparse(StringIO(text.lstrip())):
        if tag := GRAPHML_TAG.fullmatch(element.tag):
            yield from map(element.get, ["id"] if tag[2] == "node" else ["source", "target"])
        element.clear()


def gml_nodes(text: str) -> Iterator[int]:
    """Yield the position of each node in the text. GML must declare every node exactly once."""
    return (match.start() for match in GML_NODE.finditer(text) if match[1])


def parse_gml(text: str) -> Any:
    """Parse GML, after escaping non-ASCII text and declaring a multigraph, as networkx requires."""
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
