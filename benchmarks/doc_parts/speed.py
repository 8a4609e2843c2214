"""Format the results of speed.py for the terminal and for docs/performance.md."""

from collections.abc import Sequence
from statistics import median

from speed_cases import CASES, Case, Sampling

from .tables import Record, load_results, table

MISSING = "–"
TOOL_NAMES = {
    "roamcheck": "roamcheck",
    "baseline": "baseline",
    "baseline-first": "first run",
    "spin": "Spin",
    "naive": "naive",
}
Column = tuple[str, str, str, str]  # heading, tool, measurement, format
TIME_COLUMNS: list[Column] = [
    ("roamcheck", "roamcheck", "cpu", "{:.2f}"),
    ("baseline", "baseline", "cpu", "{:.2f}"),
    ("ratio", "baseline", "ratio", "{:.2f}×"),
    ("first run", "baseline-first", "cpu", "{:.2f}"),
    ("ratio", "baseline-first", "ratio", "{:.2f}×"),
    ("Spin compile", "spin", "compile", "{:.2f}"),
    ("Spin search", "spin", "cpu", "{:.2f}"),
    ("ratio", "spin", "ratio", "{:.2f}×"),
    ("naive", "naive", "cpu", "{:.2f}"),
    ("ratio", "naive", "ratio", "{:.2f}×"),
]
PUBLISHED_COLUMNS: list[Column] = [
    ("roamcheck", "roamcheck", "cpu", "{:.2f}"),
    ("Spin compile", "spin", "compile", "{:.2f}"),
    ("Spin search", "spin", "cpu", "{:.2f}"),
    ("Spin's ratio", "spin", "ratio", "{:.2f}×"),
    ("naive ratio", "naive", "ratio", "{:.2f}×"),
]
RATE_COLUMNS: list[Column] = [
    ("steps", "roamcheck", "steps", "{:,.0f}"),
    ("CPU seconds", "roamcheck", "cpu", "{:.2f}"),
    ("steps per second", "roamcheck", "rate", "{:,.0f}"),
    ("baseline", "baseline", "rate", "{:,.0f}"),
    ("ratio", "baseline", "ratio", "{:.2f}×"),
]
MEMORY_COLUMNS = [(name, tool, "megabytes", "{:,.0f}") for tool, name in TOOL_NAMES.items()]


def cost(run: Record) -> float:
    """Return the CPU seconds of a check, or of one step of a hunt."""
    return (run["cpu"] + run.get("compile", 0)) / run.get("steps", 1)


def median_of(row: Record, tool: str, measurement: str) -> float | None:
    """Return the median over the rounds, or None if it was not measured.

    "ratio" is the tool's CPU time, including compilation, over roamcheck's in the same round.
    For a hunt, whose releases may take different steps, it compares the time per step.
    """
    runs = row["runs"].get(tool, [])
    if measurement == "ratio":
        pairs = zip(runs, row["runs"].get("roamcheck", []), strict=False)
        values = [cost(other) / cost(own) for other, own in pairs]
    elif measurement == "rate":
        values = [1 / cost(run) for run in runs]
    else:
        values = [run[measurement] for run in runs]
    return median(values) if values else None


def measurement_table(title: str, rows: Record, columns: Sequence[Column]) -> str:
    """Return a Markdown table without empty columns, padded to be readable in a terminal."""
    names = [name for name in CASES if name in rows]
    width = max(map(len, [title, *names]))
    padded = [[cell.ljust(width) for cell in (title, *names)]]
    for heading, tool, measurement, template in columns:
        values = [median_of(rows[name], tool, measurement) for name in names]
        cells = [MISSING if value is None else template.format(value) for value in values]
        if set(cells) != {MISSING}:
            width = max(map(len, [heading, *cells]))
            padded.append([cell.rjust(width) for cell in (heading, *cells)])
    header, *body = zip(*padded, strict=True)
    return table(header, body, 1)


def method(rows: Record) -> str:
    """Return the rounds, versions and machine, by group of cases if they differ."""
    groups: dict[str, list[str]] = {}
    for name, row in rows.items():
        rounds = max(map(len, row["runs"].values()))
        runs = f"Medians of {rounds} alternating runs" if rounds > 1 else "One run each"
        versions = ", ".join(map(" ".join, row["versions"].items()))
        text = f"{runs}; {versions}; {row['processor']}, {row['cores']} cores"
        groups.setdefault(text, []).append(name)
    usual = max(groups, key=lambda text: len(groups[text]))
    others = [f"{text} for {', '.join(names)}." for text, names in groups.items() if text != usual]
    lines = [*others, f"{usual} for all other cases." if others else f"{usual}."]
    load = max(row["load_average"] for row in rows.values())
    return "\n".join([*lines, f"The load average at the start of a case was at most {load}."])


def tables(rows: Record) -> list[str]:
    """Return the tables of CPU time, sampling rate and peak memory, as far as they have rows."""
    checks = {name: row for name, row in rows.items() if isinstance(CASES[name], Case)}
    searches = {name: row for name, row in rows.items() if name not in checks}
    kinds = [
        ("CPU seconds", checks, TIME_COLUMNS),
        ("case", searches, RATE_COLUMNS),
        ("peak memory, MB", rows, MEMORY_COLUMNS),
    ]
    return [measurement_table(title, some, columns) for title, some, columns in kinds if some]


def comparison(rows: Record) -> str:
    """Return all tables, and the conditions."""
    return "\n\n".join([*tables(rows), method(rows)])


def published_rows() -> Record:
    """Return the rows of benchmarks/results/speed.json, without any other release's runs."""
    rows = {name: row for name, row in load_results("speed")["cases"].items() if name in CASES}
    for row in rows.values():
        row["runs"].pop("baseline", None)
        row["runs"].pop("baseline-first", None)
        row["versions"].pop("baseline roamcheck", None)
    return rows


def published_times() -> str:
    """Return the table of CPU times, and the conditions."""
    rows = published_rows()
    checks = {name: row for name, row in rows.items() if isinstance(CASES[name], Case)}
    return f"{measurement_table('CPU seconds', checks, PUBLISHED_COLUMNS)}\n\n{method(rows)}"


def published_rates() -> str:
    """Return the table of the commands that run executions."""
    return tables(published_rows())[1]


def peak_megabytes(row: Record | None) -> str:
    """Return roamcheck's peak memory in one case, with Spin's in parentheses if it ran."""
    if row is None:
        return MISSING
    own, spin = (median_of(row, tool, "megabytes") for tool in ("roamcheck", "spin"))
    return f"{own:,.0f}" if spin is None else f"{own:,.0f} ({spin:,.0f})"


def case_table() -> str:
    """Return each case's model, state counts and peak memory."""
    stored = published_rows()
    rows = []
    for name, case in CASES.items():
        peak = peak_megabytes(stored.get(name))
        if isinstance(case, Sampling):
            rows.append([name, f"`{case.model} {case.options}`", MISSING, peak])
            continue
        command = " ".join(filter(None, [case.model, case.settings, case.options]))
        explored = median_of(stored[name], "roamcheck", "states") if name in stored else None
        reduced = "" if explored in (None, case.states) else f", reduced to {explored:,.0f}"
        rows.append([name, f"`{command}`", f"{case.states:,}{reduced}", peak])
    return table(["case", "model and parameters", "states", "MB"], rows, 2)
