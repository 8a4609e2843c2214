"""Build the one table of a measurement of delivery, with a row for each cell of its grid.

The terminal, the page, the CSV and LaTeX files and the figure all show this table, so they cannot
disagree. A measure of the summary becomes a column without any code of its own.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import chain
from math import floor, isclose, log10
from typing import Any, NamedTuple

from roamcheck.checker.counterexamples.traces.news import grouped
from roamcheck.checker.papers.hunts.cost_wording import with_margin
from roamcheck.checker.sweeps.plans.hunts.workloads import varied, varied_params
from roamcheck.checker.sweeps.report.summaries.kinds import DeliverySummary
from roamcheck.checker.sweeps.report.summaries.quantities import Interval
from roamcheck.checker.sweeps.schema import Row

from .curve_names import drawn_curves, protocol_names, without_params

# The titles of columns that other modules speak of.
DELIVERED = "delivered (%)"
DELAY = "delay (s)"
HAND_OVER = "hand-over (s)"
SERVED = "hand-overs served (%)"
ABSENCES = "absences with an event"
LOST = "messages lost (%)"
FAILS = " fails (%)"  # follows the name of a property
BURST = "mean burst"
CHANGE = "Δ"  # marks a paired difference, which stands below its measure
MESSAGES = {  # each column that counts messages, and its key in a cell
    "event messages": "event_messages",
    "control messages": "control_messages",
    "messages": "messages",
}
# Every sweep has these measures. Only the CSV file has their intervals and differences.
ROUTINE = "duplicates per run", "reordered per run", "longest queue", LOST


class Entry(NamedTuple):
    """One column's content in one row."""

    text: str  # "" if only the CSV file has the entry
    numbers: tuple[float | None, ...] = ()  # the value, and the ends of its interval if it has one
    is_plotted: bool = False


BLANK = Entry("")


class Line(NamedTuple):
    """One row of the table."""

    cell: Row
    name: str  # of the protocol; "" if the row repeats another, as it ignores the readings
    full_name: str  # with the parameters, the keys of loss and the bursts
    rates: dict[str, float]  # by "loss of KEY"; empty if `--loss` has no keys
    place: dict[str, str]  # the value on each axis of the grid
    entries: dict[str, Entry]  # by the column's title


class DeliveryTable(NamedTuple):
    params: dict[str, list[str]]  # the values of each parameter that varies
    axes: dict[str, list[str]]  # likewise, of the workload
    keys: list[str]  # the axes of a `Line.place` that tell the rows apart
    columns: list[str]  # the titles of the entries that are shown
    zeros: list[str]  # the columns that are left out, since every row has 0
    lines: list[Line]

    def distinct_lines(self) -> list[Line]:
        return [line for line in self.lines if line.name]

    def texts(self) -> list[list[str]]:
        """Return the titles, and then each row. A figure that was not measured is blank."""
        rows = [["protocol", *self.keys, *self.columns]]
        for line in self.distinct_lines():
            entries = (line.entries.get(title, BLANK).text for title in self.columns)
            rows.append([line.name, *(line.place[key] for key in self.keys), *entries])
        return rows

    def has_changes(self) -> bool:
        return any(CHANGE in each.text for line in self.lines for each in line.entries.values())

    def plotted(self) -> list[str]:
        """Return the columns that get a panel: those that vary, or else only the delivery rate."""
        titles = []
        for title in self.columns:
            entries = (line.entries.get(title, BLANK) for line in self.lines)
            values = [each.numbers[0] or 0 for each in entries if each.is_plotted]
            if values and not isclose(min(values), max(values)):
                titles.append(title)
        return titles or [DELIVERED]


def delivery_table(summary: DeliverySummary) -> DeliveryTable:
    asked = summary.asked
    configurations = asked["configurations"]
    params, axes = varied_params(configurations), varied(configurations)
    names = protocol_names(configurations)
    drawn = drawn_curves(configurations, [names[each["label"]] for each in configurations])
    losses = zip(asked["rates"], asked.get("shapes", ()), strict=False)
    rates_of = dict(zip(losses, key_rates(asked), strict=False))
    lines = []
    for cell in summary.cells:
        shape = f" ({cell['shape']})" if cell["shape"] else ""
        name = names[cell["label"].removesuffix(shape)]
        rates = rates_of.get((cell["loss"], cell["shape"]), {})
        place = {key: cell["params"].get(key, "") for key in params}
        place |= {axis: cell["workload"][axis] for axis in axes} | {"radio": cell["radio"]}
        if any(asked.get("bursts", ())):
            place[BURST] = f"{cell['burst']:g}" if cell["burst"] else "off"
        place |= {key: rate_text(rate) for key, rate in (rates or {"loss": cell["loss"]}).items()}
        short = without_params(drawn.get(name, ""), cell["params"], params)
        entries = dict(chain(outcome_entries(cell), measure_entries(cell, has_params=bool(params))))
        lines.append(Line(cell, short, name + shape, rates, place, entries))
    curves = [*grouped(lines, lambda line: line.name)]
    for curve in curves:  # a property that fails with some parameters is not blank with the others
        for title in dict.fromkeys(t for line in curve for t in line.entries if t.endswith(FAILS)):
            for line in curve:
                line.entries.setdefault(title, count_entry(0))
    lines = [*chain.from_iterable(curves)]
    keys = [*params, *axes]
    for key in lines[0].place if lines else ():
        if key not in keys and len({line.place[key] for line in lines}) > 1:
            keys.append(key)
    titles = filled_columns(lines)
    zeros = [
        title
        for title in titles
        if all(line.entries.get(title, BLANK).text == "0" for line in lines)
    ]
    columns = [title for title in titles if title not in zeros]
    return DeliveryTable(params, axes, keys, columns, zeros, lines)


def key_rates(asked: Mapping[str, Any]) -> list[dict[str, float]]:
    """Return the rates by "loss of KEY", for each of `asked["rates"]`."""
    keyed = asked.get("keyed") or [{}] * len(asked["rates"])
    return [{f"loss of {key}": rate for key, rate in rates.items()} for rates in keyed]


def filled_columns(lines: list[Line]) -> list[str]:
    """Return the titles of the columns that say something, in the order that the rows have them."""
    titles: list[str] = []
    for line in lines:
        position = 0
        for title in (title for title, entry in line.entries.items() if entry.text):
            if title not in titles:
                titles.insert(position, title)
            position = titles.index(title) + 1
    cells = [line.cell for line in lines]
    is_needless = {
        "of owed (%)": all(cell["owed"] in (None, cell["wanted"]) for cell in cells),
        "given up (%)": not any(cell["given_up"] for cell in cells),
        "runs": len({cell["runs"] for cell in cells}) == 1,
        "restless runs": not any(cell["restless"] for cell in cells),
        "runs left out": not any(cell["failed_runs"] for cell in cells),
        LOST: not any(map(lost_shares, cells)),
    }
    return [title for title in titles if not is_needless.get(title)]


def outcome_entries(cell: Row) -> Iterator[tuple[str, Entry]]:
    """Yield what became of a cell's events and runs, and how many messages that took."""
    yield DELIVERED, share_entry(cell["overall"])._replace(is_plotted=True)
    if gain := cell["gain"]:
        points = 100 * gain["difference"]
        margin = gain["margin"] and 100 * gain["margin"]
        yield "gain", Entry(with_margin(points, margin, "f"), (points,))
    if cell["of_owed"]:
        text = percent(cell["of_owed"]["ratio"])
        yield "of owed (%)", share_entry(cell["of_owed"])._replace(text=text)
    for key, whole in ("stored", "wanted"), ("given_up", "wanted"), ("converged", "runs"):
        if cell[key] is not None:
            ratio = cell[key] / cell[whole]
            yield f"{key.replace('_', ' ')} (%)", Entry(percent(ratio), (100 * ratio,))
    counts = {"runs": "runs", "restless runs": "restless", "runs left out": "failed_runs"}
    yield from ((title, count_entry(cell[key])) for title, key in counts.items())
    for title, key in MESSAGES.items():
        if cell[key] is not None:
            entry = traffic_entry(cell, key)
            is_sum = key == "messages" and cell["control_messages"] is not None
            yield title, Entry("", entry.numbers) if is_sum else entry


def measure_entries(cell: Row, has_params: bool) -> Iterator[tuple[str, Entry]]:
    """Yield each of a cell's measures, followed by its difference from the baseline.

    A parameter often bounds a queue, so the longest queue is plotted if one varies.
    """
    for title, measure in cell["measures"].items():
        if title == f"{ABSENCES} per run":
            yield ABSENCES, count_entry(absences(cell))
            continue
        if title == LOST and cell["sent_by_key"]:  # the total would mix in the reliable links
            for key, share in lost_shares(cell).items():
                yield f"{key} lost (%)", Entry(percent(share), (100 * share,))
            continue
        is_routine = title in ROUTINE or title.endswith(FAILS)
        is_plotted = not is_routine or (has_params and title == "longest queue")
        if title in (DELIVERED, "stored (%)", "converged (%)"):  # the name of a user's function
            title = f"own {title}"
        is_share = measure["unit"] == "%"
        shown = ends(measure)[:1] if is_routine else ends(measure)
        text = interval_text(shown, is_share)
        change = measure["difference"]
        if change and not is_routine:
            text += f"\n{CHANGE} {'+' * (change['estimate'] > 0)}{interval_text(ends(change))}"
        yield title, Entry(text, ends(measure), is_plotted)
        if change:
            yield f"change in {title}", Entry("", ends(change))


def absences(cell: Row) -> int:
    """Return the number of absences in which an event was published, in all of a cell's runs."""
    per_run = cell["measures"][f"{ABSENCES} per run"]
    return round(float(per_run["estimate"] * per_run["runs"]))


def lost_shares(cell: Row) -> dict[str, float]:
    """Return the share of messages that were lost, by key of `--loss`, or else under the key ""."""
    if sent := cell["sent_by_key"]:
        return {key: cell["lost_by_key"].get(key, 0) / sent[key] for key in sent if sent[key]}
    return (
        {"": cell["lost"] / cell["sent"]} if cell["sent"] and (cell["loss"] or cell["lost"]) else {}
    )


def count_entry(count: int) -> Entry:
    return Entry(f"{count:,}", (count,))


def share_entry(share: Row | None) -> Entry:
    if share is None:
        return Entry("no events", (None, None, None))
    ratios = share["ratio"], share["low"], share["high"]
    return Entry("{} ({}–{})".format(*map(percent, ratios)), tuple(100 * each for each in ratios))


def traffic_entry(cell: Row, key: str) -> Entry:
    """Return a median number of messages.

    If most runs are restless, the median only reflects where their waits were cut short.
    """
    if 2 * cell["restless"] >= cell["runs"]:
        return Entry("no end", (None, None, None))
    median, low, high = (cell[key][each] for each in ("median", "low", "high"))
    interval = "" if low is None else f" ({low:,}–{high:,})"
    return Entry(f"{median:,.0f}{interval}", (median, low, high), is_plotted=True)


def ends(interval: Interval) -> tuple[float | None, ...]:
    return interval["estimate"], interval["low"], interval["high"]


def interval_text(estimate_and_ends: Iterable[float | None], is_share: bool = False) -> str:
    numbers = [each for each in estimate_and_ends if each is not None]
    estimate, *rest = [percent(n / 100) for n in numbers] if is_share else number_texts(numbers)
    return f"{estimate} ({(', ' if min(numbers) < 0 else '–').join(rest)})" if rest else estimate


def number_texts(numbers: list[float]) -> list[str]:
    """Format numbers with the decimals that give their range two digits, or a single one three.

    A number that would be rounded to 0 gets a digit of its own.
    """
    largest = max(map(abs, numbers))
    if not 1e-4 <= largest < 1e12:
        return [f"{number:z.3g}" for number in numbers]
    spread = max(numbers) - min(numbers)
    scale = largest / 10 if spread < largest / 1e4 else spread
    decimals = max(0, 1 - floor(log10(scale)))
    return [f"{n:,.{decimals}f}" if round(n, decimals) else f"{round(n, 9):z.1g}" for n in numbers]


def rate_text(rate: float) -> str:
    return f"{100 * rate:.10g}%"


def percent(ratio: float) -> str:
    """Format a ratio as a percentage, never rounding it to 0 or 100."""
    return f"{100 * ratio:.0f}" if ratio in (0, 1) else f"{min(max(100 * ratio, 0.1), 99.9):.1f}"
