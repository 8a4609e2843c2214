"""Write a table of results as files for a paper: CSV, LaTeX, a caption and a figure.

Equal data produces identical files. Cells and captions may contain names that users chose. So text
is escaped wherever a spreadsheet, TeX or Matplotlib would treat it as a formula or command.
"""

from __future__ import annotations

import csv
import logging
import re
import unicodedata
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from functools import cache
from io import BytesIO, StringIO
from pathlib import Path
from string import ascii_letters
from typing import Any

lazy from matplotlib.figure import Figure
lazy from matplotlib.font_manager import findfont, get_font
lazy from matplotlib.text import Text

from roamcheck.checker.support.extras import install_hint
from roamcheck.checker.support.storage.generated import remove_generated, write_generated
from roamcheck.checker.support.text import escape_controls
from roamcheck.checker.support.wide_tables import Layout, Part
from roamcheck.nodes.errors import EngineSetupError

Cell = str | float | None
Table = Sequence[Sequence[Cell]]  # the first row names the columns
LOG = logging.getLogger("roamcheck")
# Maps each file extension to the metadata to omit. Dates and versions would make the files of equal
# figures differ.
FORMATS: dict[str, dict[str, None]] = {
    "svg": {"Date": None},
    "png": {"Software": None},
    "pdf": {"CreationDate": None, "Creator": None, "Producer": None},
}
STYLE: Any = {
    "font.size": 8,
    "svg.hashsalt": "roamcheck",
    "svg.fonttype": "none",
    "pdf.fonttype": 42,  # publishers reject the default, Type 3
}
# By character, the LaTeX that prints it. Unescaped, <, >, | and " would print as other glyphs.
LATEX_SYMBOLS = {
    **{char: f"\\{char}" for char in "#$%&_{}"},
    **{char: f"{{{char}}}" for char in "[]*"},  # after \\, these would start an argument
    **{"\\": r"\textbackslash{}", "~": r"\textasciitilde{}", "^": r"\textasciicircum{}"},
    **{"<": r"\textless{}", ">": r"\textgreater{}", "|": r"\textbar{}", "`": r"\`{}"},
    **{'"': r"\texttt{\char34}", "–": "--", "—": "---", "±": r"$\pm$", "\u2212": "$-$"},
    **{"ß": r"\ss{}", "ø": r"\o{}", "Ø": r"\O{}", "æ": r"\ae{}", "ł": r"\l{}", "Ł": r"\L{}"},
    **{"Δ": r"$\Delta$", "→": r"$\rightarrow$", "…": r"\ldots{}", "×": r"$\times$", "µ": r"$\mu$"},
}
# An `article` of 10 to 12 points has room for this much, beside a caption.
PAGE_WIDTHS = {"footnotesize": 77, "scriptsize": 84}  # in digits, by the size of the font
PAGE_LINES = 34
GLYPH_WIDTHS = {  # in digits
    **dict.fromkeys("()-ftrs_", 0.85),
    **dict.fromkeys(" .,:ijl", 0.7),
    **dict.fromkeys("0123456789–", 1.0),
    **dict.fromkeys("mw%", 1.7),
    **dict.fromkeys("MW→—…", 2.7),
}
# Maps each Unicode combining accent to its LaTeX command.
LATEX_ACCENTS = dict(
    zip("\u0300\u0301\u0302\u0303\u0308\u030a\u030c\u0327", "`'^~\"rvc", strict=True)
)


@dataclass(frozen=True)
class Exhibit:
    """A table of numbers, with its caption and the function that plots it."""

    table: Table
    caption: str
    plot: Callable[[], Figure]
    typeset: Table | None = None  # a narrower table that replaces `table` in LaTeX
    notes: Sequence[str] = ()  # assumptions, which the LaTeX file has as comments
    keys: int = 2  # how many of the first columns in LaTeX name a row


def write_exhibits(
    folder: Path, exhibits: Mapping[str, Exhibit], formats: Sequence[str] = (*FORMATS,)
) -> list[Path]:
    """Write the files of each exhibit and return their paths. Raises FileError.

    Without Matplotlib, the figures are left out, and a note says so.
    """
    try:
        paths = write_figures(folder, {name: each.plot for name, each in exhibits.items()}, formats)
    except EngineSetupError as error:
        paths = []
        LOG.warning("note: no %s was written, since %s", "/".join(formats).upper(), error)
        for stale in (folder / f"{name}.{kind}" for name in exhibits for kind in formats):
            remove_generated(stale)  # an earlier run's figure would contradict the new table
    for name, exhibit in exhibits.items():
        typeset = exhibit.typeset or exhibit.table
        texts = {
            "csv": csv_table(exhibit.table),
            "tex": latex_table(typeset, exhibit.caption, exhibit.notes, exhibit.keys),
            "caption.txt": escape_controls(exhibit.caption) + "\n",
        }
        for extension, text in texts.items():
            paths.append(folder / f"{name}.{extension}")
            write_generated(paths[-1], text)
    return paths


def listed_files(paths: Sequence[str]) -> str:
    """Join the paths into one text, shortening those that differ only in their extension, as in
    "out/rates.svg, .png".
    """
    extensions: dict[Path, list[str]] = {}
    for path in map(Path, paths):
        stem, dot, extension = path.name.partition(".")
        extensions.setdefault(path.with_name(stem), []).append(dot + extension)
    return "\n".join(f"{stem}{', '.join(each)}" for stem, each in extensions.items())


# ---- tables --------------------------------------------------------------------------------------


def percentages(share: Mapping[str, Any] | None, key: str) -> list[float | None]:
    """Return the fraction `share[key]` and the ends of its confidence interval, in percent."""
    return [100 * share[each] if share else None for each in (key, "low", "high")]


def csv_table(table: Table) -> str:
    file = StringIO()
    csv.writer(file, lineterminator="\n").writerows(map(csv_cell, row) for row in table)
    return file.getvalue()


def csv_cell(cell: Cell) -> Cell:
    if not isinstance(cell, str):
        return f"{cell:.10g}" if isinstance(cell, float) else cell
    text = escape_controls(cell)
    # Prefix an apostrophe if a spreadsheet would run the text as a formula; CSV quotes do not help.
    return f"'{text}" if text.lstrip().startswith(("=", "+", "-", "@")) else text


def latex_table(table: Table, caption: str, notes: Sequence[str] = (), keys: int = 1) -> str:
    """Return a LaTeX `tabular` for a paper. It uses booktabs' rules if that package is loaded.

    A table that is too wide or too long for an `article`'s page continues in further ones, which
    repeat the titles and the first `keys` columns.
    """
    lines = [
        rf"% \caption{{{latex_text(caption)}}}",
        *(f"% {latex_text(note)}" for note in notes),  # escaped, so no line break ends a comment
        *(rf"\providecommand{{\{place}rule}}{{\hline}}%" for place in ("top", "mid", "bottom")),
    ]
    texts = [[*map(cell_text, row)] for row in table]
    for size in PAGE_WIDTHS:
        parts = Layout(PAGE_WIDTHS[size], typeset_width).fitting_parts(texts, keys)
        if sum(len(part.head) + len(part.body) + 1 for part in parts) <= PAGE_LINES:
            break
    lines.append(rf"{{\{size}\setlength{{\tabcolsep}}{{4pt}}%")
    tables = "\\par\\medskip\n".join(text for part in parts for text in tabulars(part))
    return "\n".join([*lines, tables + r"\par}", ""])


def tabulars(part: Part) -> Iterator[str]:
    """Yield a `tabular` for each page that the part fills."""
    rows = (row for row in part.body if not isinstance(row, str))
    columns = zip(part.head[0], *rows, strict=True)
    sides = "".join("l" if re.search("[A-Za-z]", "".join(cells)) else "r" for _, *cells in columns)

    def line(row: Sequence[str] | str) -> str:
        if isinstance(row, str):
            return rf"\multicolumn{{{len(sides)}}}{{@{{}}l@{{}}}}{{\itshape {latex_text(row)}}} \\"
        return " & ".join(map(latex_text, row)) + r" \\"

    for page in part.pages(PAGE_LINES):
        lines = r"\toprule", *map(line, part.head), r"\midrule", *map(line, page), r"\bottomrule"
        begin = rf"\noindent\begin{{tabular}}{{@{{}}{sides}@{{}}}}"
        yield "\n".join([begin, *lines, r"\end{tabular}"])


@cache
def typeset_width(text: str) -> float:
    """Return about how many digits wide `text` is in Computer Modern, erring on the wide side."""

    def width(char: str) -> float:
        if "U+" in latex_text(char):
            return typeset_width(code_point(char))
        return GLYPH_WIDTHS.get(char, 1.12 if char.islower() and char.isascii() else 1.6)

    return sum(map(width, text))


def cell_text(cell: Cell) -> str:
    if cell is None or isinstance(cell, str):
        return cell or ""
    # A small number must not read as zero.
    return format(cell, "," if isinstance(cell, int) else ".1g" if 0 < abs(cell) < 0.05 else ",.1f")


def latex_text(text: str) -> str:
    """Return `text` as ASCII LaTeX source. An unsupported character prints as its code point."""

    def escape(char: str) -> str:
        if char in LATEX_SYMBOLS or char.isascii():
            return LATEX_SYMBOLS.get(char, char)
        parts = unicodedata.normalize("NFD", char)
        if parts[0] in ascii_letters and parts[1:] in LATEX_ACCENTS:
            return f"\\{LATEX_ACCENTS[parts[1:]]}{{{parts[0]}}}"
        return f"{{{code_point(char)}}}"

    text = re.sub(r"(?<![\w-])-(?=\d)", "\u2212", text)  # a minus sign, and not a hyphen
    # Put {} between repeated punctuation, since TeX would join -- or '' into one glyph.
    pieces = re.split(r"(?<=([-',]))(?=\1)", unicodedata.normalize("NFC", escape_controls(text)))
    return "{}".join("".join(map(escape, piece)) for piece in pieces[::2])


def code_point(char: str) -> str:
    return f"[U+{ord(char):04X}]"


# ---- figures -------------------------------------------------------------------------------------


def plot_text(text: str) -> str:
    """Escape a user's text, which Matplotlib would otherwise parse as a formula."""
    text = escape_controls(text).replace("$", r"\$")
    return f"\u200b{text}" if text.startswith("_") else text  # legends skip labels like "_x"


def own_style() -> AbstractContextManager[None]:
    """Return a context manager that applies Matplotlib's defaults and STYLE.

    The user's own settings could change or break a figure, as `text.usetex` does without LaTeX.
    They are restored on exit, for the user's other plots. Raises EngineSetupError.
    """
    try:
        from matplotlib import rc_context, rcParamsDefault  # may be missing or misconfigured
    except ModuleNotFoundError:
        raise EngineSetupError(f"figures need matplotlib: {install_hint('sweeps')}") from None
    except ValueError as error:  # importing Matplotlib reads MPLBACKEND and matplotlibrc
        raise EngineSetupError(
            f"matplotlib rejects MPLBACKEND or a matplotlibrc: {error}"
        ) from None
    # Leave the backend alone: `rc_context` would not restore it, and saving does not need it.
    defaults = {key: value for key, value in rcParamsDefault.items() if key != "backend"}
    return rc_context(defaults | STYLE)


def write_figures(
    folder: Path, figures: Mapping[str, Callable[[], Figure]], formats: Sequence[str] = (*FORMATS,)
) -> list[Path]:
    """Save each figure in each format and return the paths. Raises FileError, EngineSetupError."""
    contents = {}
    with own_style():
        for name, plot in figures.items():
            figure = plot()
            for extension in formats:
                contents[folder / f"{name}.{extension}"] = saved(figure, extension)
    for path, content in contents.items():
        write_generated(path, content)
    return [*contents]


def inline_svg(plot: Callable[[], Figure]) -> str:
    """Return the figure as an <svg> element for a page or a notebook. Raises EngineSetupError."""
    with own_style():
        text = saved(plot(), "svg", dict.fromkeys(("Creator", "Format", "Type"))).decode()
    return text[text.index("<svg") :]  # HTML takes no XML prolog


def saved(figure: Figure, extension: str, omitted: Mapping[str, None] | None = None) -> bytes:
    file = BytesIO()
    metadata = {**FORMATS[extension], **(omitted or {})}
    with warnings.catch_warnings():
        # Missing glyphs do not matter in SVG, which stores text and uses the viewer's fonts.
        warnings.filterwarnings("ignore", "Glyph .* missing|Matplotlib currently does not support")
        if extension != "svg":
            spell_missing_glyphs(figure)
        figure.savefig(file, format=extension, dpi=150, bbox_inches="tight", metadata=metadata)
    return file.getvalue()


def spell_missing_glyphs(figure: Figure) -> None:
    """Replace each character that the font lacks by its code point, instead of a blank box."""
    known = {ord("\n"), *get_font(findfont("DejaVu Sans")).get_charmap()}

    def spelled(label: Text) -> str:
        return "".join(c if ord(c) in known else code_point(c) for c in label.get_text())

    # Set tick labels through their axis, since Matplotlib regenerates them on every draw.
    for axis in (axis for axes in figure.axes for axis in (axes.xaxis, axes.yaxis)):
        labels = axis.get_ticklabels()
        if any(spelled(label) != label.get_text() for label in labels):
            axis.set_ticklabels([*map(spelled, labels)])
    for label in figure.findobj(Text):
        label.set_text(spelled(label))
