"""Words the table that compares several models, and lays out the plots of their costs."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from roamcheck.checker.support.text import plural
from roamcheck.checker.sweeps.schema import CHOICE

from .overview import Row

DENIALS = {"holds": "not", "sampled": "not seen"}  # as in "not seen lost"
LEGEND = (
    "Checked: every execution within the column's sizes was explored. Sampled: random runs, which"
    " prove nothing about what they did not find. Not judged: nothing has put the property to the"
    " test."
)
COST_NOTE = (
    "Means over random graphs, the same for all models. Each move waits until the network is at"
    " rest, and background timers do not fire. A message counts once for each link that it crosses."
)


def rows_of(matrix: Row) -> Iterator[tuple[str, list[Row | None]]]:
    """Yield each model with its cells. A cell is None if the sweep has no result for it."""
    cells = {(cell["network"], cell["column"]): cell for cell in matrix["cells"]}
    for model in matrix["models"]:
        yield model, [cells.get((model, column)) for column in matrix["columns"]]


def shown_word(entry: Row) -> str | None:
    """Return the word for a property's violation. Sweeps store "duplicated" as "doubled"."""
    word: str | None = entry["word"]
    return "duplicated" if word == "doubled" else word


def failures(cell: Row) -> dict[str, str]:
    """Return the words for what goes wrong, by property."""
    words = {}
    for name, each in cell["properties"].items():
        word = shown_word(each) or f"fails {name}"
        texts = {"violated": word, "suspected": f"{word} (suspected)", "never": f"never {name}"}
        if each["status"] in texts:
            words[name] = texts[each["status"]]
    return words


def remarks(cell: Row) -> Iterator[str]:
    """Yield a cell's passed properties, its untested properties, and how it was checked."""
    properties = cell["properties"].items()
    cleared = [
        f"{DENIALS[each['status']]} {shown_word(each)}" if each["word"] else f"passes {name}"
        for name, each in properties
        if each["status"] in DENIALS
    ]
    if cleared:
        yield ", ".join(cleared)
    if unjudged := [name for name, each in properties if each["status"] == "not judged"]:
        yield f"not judged: {', '.join(unjudged)}"
    if cell["method"] != "sampled":
        yield cell["method"]
    elif cell["judging_runs"] in (None, cell["runs"]):
        yield f"sampled, {plural(cell['runs'], 'run')}"
    else:
        yield f"sampled, judged in {cell['judging_runs']:,} of {cell['runs']:,} runs"


def trace_title(row: Row) -> str:
    steps = plural(row["length"], "step")
    return f"{row['network']} with {row['column']} violates {row['property']} in {steps}"


def headline(matrix: Row) -> str:
    failing = sum(bool(failures(cell)) for cell in matrix["cells"])
    return (
        f"{len(matrix['models'])} models under {plural(len(matrix['columns']), 'set')} of"
        f" assumptions: a failure in {failing:,} of {plural(len(matrix['cells']), 'cell')}."
    )


def notes(matrix: Row) -> Iterator[str]:
    if matrix["shared"]:
        yield f"In every column: {' '.join(matrix['shared'])}."
    yield LEGEND
    if any(each["word"] == "stored" for c in matrix["cells"] for each in c["properties"].values()):
        yield "Stored: an event has not arrived when the moves end, but a broker still has it."
    dependent: dict[str, dict[str, None]] = defaultdict(dict)  # the cells, by modelling choice
    for row in matrix["traces"]:
        if choice := row["values"].get(CHOICE):
            dependent[choice][f"{row['network']} with {row['column']}"] = None
    for choice, cells in dependent.items():
        yield f"In {', '.join(cells)}, a trace depends on our modelling choice {choice}."
    for cell in matrix["cells"]:
        if cell["cost"] and "error" in cell["cost"]:
            where = f"{cell['network']} with {cell['column']}"
            yield f"The messages of {where} were not counted: {cell['cost']['error']}"


class CostPlot(NamedTuple):
    title: str
    unit: str  # what a network's size counts
    columns: list[str]
    curves: dict[str, dict[int, float]]  # by model, then by size


def cost_plots(matrix: Row) -> list[CostPlot]:
    """Return a plot of message costs for each column. Columns with equal costs share a plot."""
    plots: dict[str, CostPlot] = {}
    for column in matrix["columns"]:
        cells = (cell for cell in matrix["cells"] if cell["column"] == column and cell["cost"])
        costs = {cell["network"]: cell["cost"] for cell in cells if "messages" in cell["cost"]}
        if first := next(iter(costs.values()), None):
            curves = {model: dict(cost["messages"]) for model, cost in costs.items()}
            plot = CostPlot(f"messages per {first['operation']}", first["nodes"], [], curves)
            plots.setdefault(json.dumps(costs, sort_keys=True), plot).columns.append(column)
    return [*plots.values()]
