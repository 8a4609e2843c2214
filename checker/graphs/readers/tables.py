"""Read a graph from a table with one link per line, typed by hand or saved by a spreadsheet.

Either a header titles every column, or each row has exactly two names. A third cell without a title
is refused, even a number: `1 2 3` may be a weighted link, a time and a link, or a node with two
neighbours.
"""

from __future__ import annotations

import csv
import re
from collections.abc import Iterable, Iterator
from io import StringIO
from itertools import chain, islice
from typing import NamedTuple

import networkx as nx

from roamcheck.nodes.support.quoting import show

from .directions import as_listed
from .headers import end_columns, named_columns
from .lookalikes import refuse_lookalikes, refuse_odd_names
from .size_limit import limit_nodes

ARROW = " -> "
ARROWS = re.compile(r"(?:<|(?<!-))-+>|--|–|\s-\s")  # tries a long run of dashes only once
SEPARATORS = ("\t", ";", ",", "|", ARROW, " ")  # by priority: cells may contain later separators
CELL_ERROR = r"#(N/A|(REF|VALUE|DIV/0|NUM|NULL)!|NAME\?)"  # a spreadsheet's; it is no comment
# Matches text to skip: comments, Excel's `sep=` line, and networkx's link attributes.
SKIPPED = re.compile(
    rf"""^\s*"?(?!{CELL_ERROR})(#|%|//|sep=).*|\s(#|//)(?!\d)[^"]*$|\{{('.*)?\}}\s*(#.*)?$"""
)
ATTRIBUTE = re.compile(r"[{,] ?'([^']+)': ")  # an attribute's name, as networkx writes it
# Matches a comment that may be the end of a name, as in `Rack #A` or `Rack # 2`.
NAME_SUFFIX = re.compile(r" (#|//)([^\s#/]| (\w|\d+) *($|[,;|\t]))")
NO_NAME = re.compile(r"^\W*$|[{};\t]|^[\[(]|[^:]:( |$)|,$|" + CELL_ERROR)
SEPARATOR_LINES = 1_000  # enough to tell a long file's separator
LAYOUT_ROWS = 50_000  # kept in memory, to tell a header or a list of nodes from links


class Row(NamedTuple):
    number: int  # of its line, from 1
    cells: list[str]  # without empty ones at the end
    skipped: str  # its comment or attributes

    def error(self, problem: str) -> ValueError:
        return ValueError(f"line {self.number} {problem}")


def parse_table(text: str) -> nx.Graph[str]:
    """Return the graph. The keys of a link's data are the titles of its other filled cells."""
    separator = separator_of(text)
    rows = split_rows(text, separator)
    head = [*islice(rows, LAYOUT_ROWS)]
    graph: nx.DiGraph[str] = nx.DiGraph()
    if not head:
        return graph
    header, columns = layout_of(head)
    titles = {k: title for k, title in enumerate(header.cells) if k not in columns}
    for row in chain(head, rows):
        if row.number > header.number and row.cells != header.cells:
            keys = [titles[k] for k, cell in enumerate(row.cells) if cell and k in titles]
            data = dict.fromkeys(keys + ATTRIBUTE.findall(row.skipped), True)
            graph.add_edges_from([(*ends(row, columns, header, separator), data)])
            limit_nodes(graph)
    undirected = graph.to_undirected(as_view=True)
    refuse_odd_names(undirected, has_header=bool(header.cells))
    if not header.cells:
        links = {row.number: ends(row, columns, header, separator) for row in head}
        refuse_lookalikes(undirected, links, text)
    return as_listed(graph)


def separator_of(text: str) -> str:
    """Return the separator that reveals a header, or else the one that splits the most lines."""
    contents = (SKIPPED.sub("", line).strip("\n") for line in StringIO(text))
    lines = [*islice(filter(str.strip, contents), SEPARATOR_LINES)]
    if all(re.fullmatch(r"([^\s,]+ +){2,}\d+,\d+ *|[\w ]+", line) for line in lines):
        return " "  # any commas are decimal, as in `a b 1,5`

    def fit(separator: str) -> tuple[bool, int]:
        rows = (split(line, separator) for line in lines)
        # An odd quote means that a name was cut, as at the comma of `a "b, c"`.
        wide = [row for row in rows if len(row) > 1 and not any(c.count('"') % 2 for c in row)]
        return bool(wide and named_columns(wide[0], [])), len(wide)

    return max(SEPARATORS, key=fit)


def split_rows(text: str, separator: str) -> Iterator[Row]:
    """Yield the rows that are not empty."""
    for number, line in enumerate(StringIO(text), 1):
        content = SKIPPED.sub("", line).rstrip("\n")
        if content.count('"') % 2:
            raise ValueError(f"line {number} has an unclosed quote; keep each row in one line")
        if cells := split(content, separator):
            yield Row(number, cells, line[len(content) :].rstrip())


def split(line: str, separator: str) -> list[str]:
    if separator == ARROW:
        line, separator = ARROWS.sub("\t", line), "\t"
    elif separator == " ":
        line = " ".join(line.split())
    quote = "'" if '"' not in line and re.search(r"(?<!\w)'.+'(?!\w)", line) else '"'
    lines = [line.rstrip(" \t;," + separator)]
    reader = csv.reader(lines, delimiter=separator, quotechar=quote, skipinitialspace=True)
    cells = [cell.strip() for cell in next(reader)]
    while cells and not cells[-1]:
        cells.pop()
    return cells


def layout_of(rows: list[Row]) -> tuple[Row, tuple[int, int]]:
    """Return the header, which may follow captions of one cell, and the columns of a link's ends.

    A table without a header gets an empty one, at line 0.
    """
    wide = [row for row in rows if sum(map(bool, row.cells)) > 1] or rows
    first, *body = (row.cells for row in wide)
    if columns := end_columns(first, body):
        return wide[0], columns
    indent = next(k for k, cell in enumerate(first) if cell)
    return Row(0, [], ""), (indent, indent + 1)


def ends(row: Row, columns: Iterable[int], header: Row, separator: str) -> tuple[str, str]:
    """Return the two names of a row's link. Raises ValueError if the row may mean anything else."""
    cells = row.cells
    u, v = ("".join(cells[k : k + 1]) for k in columns)
    count = sum(map(bool, cells))
    shown = show(separator.join(cells))
    if header.cells and len(cells) > len(header.cells):
        advice = "title every column, and quote a name that contains the separator"
        raise row.error(f"has more columns than the header: {shown}; {advice}")
    if not header.cells and count > 2:
        titles = ["source", "target", "weight", *(f"column{k}" for k in range(4, count + 1))]
        raise row.error(
            f"has {count} cells, but no header says which two are nodes: {shown}; if each line is"
            f" one link, begin with a header such as {show(separator.join(titles))}, in the order"
            " of your columns"
        )
    if not u or not v:
        raise row.error(
            f"does not have two names: {shown}; write one link in each line, a lone node twice, a"
            " name with # in quotes, and # before a title"
        )
    for name in filter(NO_NAME.search, (u, v)):
        raise row.error(f"has {show(name)} for a name; write two names and one separator")
    if separator != " " and cells[-1] in (u, v) and NAME_SUFFIX.match(row.skipped):
        raise row.error(
            f"has {show(cells[-1] + row.skipped)}, which may be one name; put it in double quotes,"
            " or the comment on a line of its own"
        )
    return u, v
