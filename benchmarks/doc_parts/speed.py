"""Format the results of speed.py for the terminal, docs/performance.md and the README."""

from collections.abc import Sequence
from statistics import median

from speed_cases import CASES

from .tables import Record, load_results, table

MISSING = "–"
LARGE_STATES = 500_000
TOOL_NAMES = {
    "roamcheck": "roamcheck",
    "baseline": "baseline",
    "spin": "Spin",
    "naive": "naive BFS",
}
Column = tuple[str, str, str, str]  # heading, tool, measurement, format
TIME_COLUMNS: list[Column] = [
    ("roamcheck", "roamcheck", "cpu", "{:.2f}"),
    ("baseline", "baseline", "cpu", "{:.2f}"),
    ("ratio", "baseline", "ratio", "{:.2f}×"),
    ("Spin compile", "spin", "compile", "{:.2f}"),
    ("Spin search", "spin", "cpu", "{:.2f}"),
    ("ratio", "spin", "ratio", "{:.2f}×"),
    ("naive BFS", "naive", "cpu", "{:.2f}"),
    ("ratio", "naive", "ratio", "{:.2f}×"),
]
MEMORY_COLUMNS = [(name, tool, "megabytes", "{:,.0f}") for tool, name in TOOL_NAMES.items()]


def median_of(row: Record, tool: str, measurement: str) -> float | None:
    """Return the median over the rounds, or None if it was not measured.

    "ratio" is the tool's CPU time, including compilation, over roamcheck's in the same round.
    """
    runs = row["runs"].get(tool, [])
    if measurement == "ratio":
        pairs = zip(runs, row["runs"].get("roamcheck", []), strict=False)
        values = [(other["cpu"] + other.get("compile", 0)) / own["cpu"] for other, own in pairs]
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
    lines = [
        f"{text} ({', '.join(names)})." if len(groups) > 1 else f"{text}."
        for text, names in groups.items()
    ]
    load = max(row["load_average"] for row in rows.values())
    return "\n".join([*lines, f"The load average at the start of a case was at most {load}."])


def comparison(rows: Record) -> str:
    """Return the tables of CPU time and peak memory, and the conditions."""
    times = measurement_table("CPU seconds", rows, TIME_COLUMNS)
    memory = measurement_table("peak memory, MB", rows, MEMORY_COLUMNS)
    return f"{times}\n\n{memory}\n\n{method(rows)}"


def published_comparison() -> str:
    """Return the comparison for benchmarks/results/speed.json."""
    return comparison(load_results("speed")["cases"])


def case_table() -> str:
    """Return each case's model and state counts."""
    stored, rows = load_results("speed")["cases"], []
    for name, case in CASES.items():
        symmetry = "symmetric=1" if case.symmetric else ""
        command = " ".join(filter(None, [case.model, case.settings, symmetry, case.options]))
        explored = median_of(stored[name], "roamcheck", "states") if name in stored else None
        reduced = MISSING if explored in (None, case.states) else f"{explored:,.0f}"
        rows.append([name, f"`{command}`", f"{case.states:,}", reduced])
    return table(["case", "model and parameters", "states", "after reduction"], rows, 2)


def headlines() -> str:
    """Return the README's figures: the range of ratios over all comparable Python models."""
    rows = load_results("speed")["cases"]
    models = {name: case for name, case in CASES.items() if name in rows and not case.is_scenario}
    large = [name for name, case in models.items() if case.states > LARGE_STATES]
    groups = [
        ("Large", large, "spin", "Spin, including its C compilation,"),
        ("Mid-size", models.keys() - large, "naive", "A naive breadth-first search in Python"),
    ]
    lines = []
    for size, names, tool, subject in groups:
        if ratios := [ratio for name in names if (ratio := median_of(rows[name], tool, "ratio"))]:
            processors = ", ".join(sorted({rows[name]["processor"] for name in names}))
            lines.append(
                f"* **{size} Python models.** {subject} takes {min(ratios):.1f} to"
                f" {max(ratios):.1f} times roamcheck's CPU time ({len(ratios)} cases, whole"
                f" commands, frozen nodes, {processors})."
            )
    return "\n".join(lines)
