"""Read a table with one link in each line, as people type it and spreadsheets save it.

Almost any text can be split into pairs, and a misread file would be hunted without complaint: a
header becomes two nodes, and a list of neighbours loses most links. So whatever could have two
meanings raises a ValueError that names its line.
"""

from __future__ import annotations

import csv
import re
import unicodedata
from typing import NamedTuple

import networkx as nx

from roamcheck.nodes.quoting import show

ARROW = r"\s*(?:<?-+>|--|–)\s*|\s+-\s+"
SEPARATORS = ("\t", ";", ",", "|", ARROW, " ")  # a name or a weight may contain a later one
# Comments, Excel's hint, and the attributes that networkx writes.
IGNORED = re.compile(r"""^\s*"?(#|%|//|sep=).*|\s(#|//)(?!\d)[^"]*$|\{('.*)?\}\s*$""")
WEIGHT = re.compile(r"[-+]?[.,]?\d[\d.,]*(e[-+]?\d+)? ?[a-zµ%/]*|inf|nan|n/?a|null|-|", re.I)
SOURCES = {"source", "src", "from", "start", "origin"}
TARGETS = {"target", "dst", "dest", "destination", "to", "end"}
EITHER_END = re.compile(r"(node|site|host|router|switch|vertex|peer|neighbou?r)[ _]?[ab12]?|[uv]")
ADD_HEADER = "begin with a header that names the columns source and target"


class Line(NamedTuple):
    number: int
    cells: list[str]

    def error(self, problem: str) -> ValueError:
        return ValueError(f"line {self.number} {problem}")


def parse_edge_list(text: str) -> nx.Graph[str]:
    lines = split_lines(text)
    if is_matrix([line.cells for line in lines]):
        raise ValueError("looks like an adjacency matrix; write one link in each line")
    links = below_header(lines)
    if links is None:
        links = without_header(lines)
    spellings: dict[str, str] = {}
    for line in links:
        for name in ends(line):
            plain = unicodedata.normalize("NFKC", name).casefold().removesuffix(".0").rstrip(".")
            other = spellings.setdefault(plain, name)
            if other != name:
                raise line.error(f"has {show(name)}, which may be {show(other)}; use one spelling")
    return nx.Graph(map(ends, links))


def split_lines(text: str) -> list[Line]:
    """Split at the separator that suits the most lines, and leave out empty rows and columns."""
    texts = [IGNORED.sub("", line) for line in text.replace("\xa0", " ").splitlines()]
    for number, content in enumerate(texts, 1):
        if content.count('"') % 2:
            raise ValueError(f"line {number} has an unclosed quote; keep each link in one line")
    tables = {each: [split(line, each) for line in texts] for each in SEPARATORS}
    separator = max(tables, key=lambda each: sum(len(row) > 1 for row in tables[each]))
    if separator == "," and all(re.fullmatch(r"([^\s,]+ +){2}\d+,\d+ *|", each) for each in texts):
        separator = " "  # the commas are decimal
    lines = [Line(number, row) for number, row in enumerate(tables[separator], 1) if row]
    while lines and not any(line.cells[0] for line in lines):
        lines = [Line(number, cells[1:]) for number, cells in lines]
    if separator == " " and lines and named_columns(lines[0].cells):
        for line in lines:
            if not all(map(WEIGHT.fullmatch, line.cells[len(lines[0].cells) :])):
                raise line.error("has more columns than the header; quote a name with a space")
    return lines


def split(line: str, separator: str) -> list[str]:
    if separator == ARROW:
        line = re.sub(ARROW, "\t", line)
        separator = "\t"
    elif separator == " ":
        line = " ".join(line.split())
    quote = "'" if re.search(r"(?<!\w)'.+'(?!\w)", line) and '"' not in line else '"'
    reader = csv.reader(
        [line.rstrip(" ;,")], delimiter=separator, quotechar=quote, skipinitialspace=True
    )
    cells = [cell.strip() for cell in next(reader)]
    while cells and not cells[-1]:
        cells.pop()
    return cells


def is_matrix(rows: list[list[str]]) -> bool:
    if len(rows) < 3:
        return False
    if [row[0] for row in rows[1:]] in (rows[0], rows[0][1:]):  # names along both sides
        # A spreadsheet may leave its zeros out.
        padded = [row[1:] + [""] * (len(rows) - len(row)) for row in rows[1:]]
        return has_zero_diagonal(padded)
    return has_zero_diagonal(rows) or (len(rows) > 3 and has_zero_diagonal(rows[1:]))


def has_zero_diagonal(rows: list[list[str]]) -> bool:
    """A square of only zeros and ones counts too, since it may link each node to itself."""
    if any(len(row) != len(rows) for row in rows):
        return False
    is_binary = {cell for row in rows for cell in row} <= {"0", "1"}
    return is_binary or all(re.fullmatch(r"[-+0.,e]*", row[k]) for k, row in enumerate(rows))


def named_columns(cells: list[str]) -> list[int]:
    """Return the two columns that these cells would name as a header, or none."""
    words = [{word.lower() for word in re.findall("[A-Z]?[a-z]+|[A-Z]+", cell)} for cell in cells]
    sources = [k for k, each in enumerate(words) if each & SOURCES]
    targets = [k for k, each in enumerate(words) if each & TARGETS and k not in sources]
    if sources and targets:  # "source" comes before "source port"
        return [min(side, key=lambda k: len(words[k])) for side in (sources, targets)]
    either = [k for k, cell in enumerate(cells) if EITHER_END.fullmatch(cell.lower())]
    return either if len(either) == 2 else []


def below_header(lines: list[Line]) -> list[Line] | None:
    """Return the two columns that a header names, if there is one. Titles may precede it."""
    header = next((line for line in lines if len(line.cells) > 1), None)
    if header is None or not (columns := named_columns(header.cells)):
        return None
    links = [
        Line(number, [cells[k] for k in columns if k < len(cells)])
        for number, cells in lines
        if number > header.number and cells != header.cells
    ]
    # Nodes may be called "source", or node1 and node2, but then the other lines have such names.
    titles = {header.cells[k].rstrip("0123456789") for k in columns}
    names = {name for line in links for name in line.cells}
    is_link = any(header.cells[k] in names for k in columns) or (
        len(titles) == 1 and all(name.startswith(min(titles)) for name in names)
    )
    return None if is_link else links


def without_header(lines: list[Line]) -> list[Line]:
    """Return the links of a table that has no header, or one in words that are not known here."""
    links = [*map(ends, lines)]
    rest = nx.Graph(links[1:])
    if rest and not any(name in rest for name in links[0]):
        if has_titles_above_numbers(lines):
            if lines[0].cells[1].lower() in ("weight", "cost"):
                raise lines[0].error(f"names only one column of nodes; {ADD_HEADER}")
            lines = lines[1:]
        elif len(rest) > 2 and nx.is_connected(rest):
            raise lines[0].error(f"may be a header, or a link apart from all others; {ADD_HEADER}")
    is_ragged = len({len(line.cells) for line in lines}) > 1
    for line in lines:
        may_be_neighbours = is_ragged and all(map(str.isdigit, line.cells))
        for cell in line.cells[2:]:
            if may_be_neighbours or not WEIGHT.fullmatch(cell):
                raise line.error(
                    f"has {show(cell)}, which may be a third node; write one link in each line, or"
                    f" {ADD_HEADER}"
                )
    return lines


def has_titles_above_numbers(lines: list[Line]) -> bool:
    columns = zip(*(line.cells for line in lines), strict=False)
    return any(
        not WEIGHT.fullmatch(title) and all(map(WEIGHT.fullmatch, cells))
        for title, *cells in columns
    )


def ends(line: Line) -> tuple[str, str]:
    names = [*filter(None, line.cells[:2])]
    if len(names) < 2:
        raise line.error("does not have two names; write one link in each line")
    for name in names:
        if not re.search(r"\w", name) or re.search(r"[{};\t]|^[\[(]|[^:]:( |$)|,$", name):
            raise line.error(f"has {show(name)} for a name; write two names and one separator")
    return names[0], names[1]
