"""The repaired protocol's pseudocode, and tables that compare it with the published one."""

import re
from importlib import import_module

from roamcheck.checker.pubsub.mutants import MUTANTS

from .tables import Record, code, load_results, table

VARIANTS = {  # "protocol:readings" → column title
    "mft-pubsub-r:printed": "`mft-pubsub-r`",
    "mft-pubsub:printed": "printed",
    "mft-pubsub:amended": "amended",
}
FIGURES = {"figure-1a": "Figure 3", "figure-1b": "Figure 4"}
MODULES = ("mftr_alg1_turns", "mftr_alg2_events", "mftr_alg3_filters", "mftr_alg4_links")
COST_TOLERANCE = 0.05  # mean message counts that differ by less count as equal
ABLATIONS = (  # mutants that each remove one mechanism
    "mftr-1-l3-never",
    "mftr-1-l3-old-news",
    "mftr-1-l4-no-answer",
    "mftr-1-l7-no-flush",
    "mftr-1-l13-never",
    "mftr-1-l13-any-role",
    "mftr-1-l19-never",
    "mftr-2-l30-matched-again",
    "mftr-2-l32-queued",
    "mftr-3-l40-hop-forgotten",
    "mftr-3-l46-never",
    "mftr-3-l52-never",
    "mftr-3-l63-not-greeted",
    "mftr-4-l76-not-pointed",
    "mftr-4-l87-never",
    "mftr-4-l90-never",
    "mftr-4-l95-never",
    "clients-on-filters-not-repeated",
)


def pseudocode() -> str:
    """Return the lines of the four algorithms, from their modules' docstrings."""
    sections = []
    for name in MODULES:
        docstring = import_module(f"roamcheck.spec.repaired.{name}").__doc__ or ""
        title = " ".join(docstring.partition(".")[0].split())
        lines = re.findall(r"^ *(\d+)(  .*)$", docstring, re.MULTILINE)
        assert lines, f"{name}: no numbered lines in the docstring"
        body = "\n".join(f"{number:>2}{text}" for number, text in lines)
        sections.append(f"**{title}**\n\n```\n{body}\n```")
    return "\n\n".join(sections)


def family_table() -> str:
    """Sum the results of the scenario families by world and number of brokers."""
    results = load_results("families")
    groups: dict[str, list[Record]] = {}
    for result in results:
        assert not result["undecided"], f"{result['family']}: the table cannot show undecided rows"
        brokers, *_, world = result["family"].split("-")
        groups.setdefault(f"{world}, {brokers} brokers", []).append(result)

    def cell(group: list[Record], variant: str) -> str:
        checked = [row for row in group if f"{row['protocol']}:{row['readings']}" == variant]
        failing, scenarios, states = (
            sum(row[key] for row in checked) for key in ("failing", "scenarios", "states")
        )
        return f"{failing:,} of {scenarios:,} ({states:,} states)" if checked else "not checked"

    rows = []
    for label, group in [*sorted(groups.items()), ("**total**", results)]:
        size = sum({row["family"]: row["members"] for row in group}.values())
        rows.append([label, f"{size:,}", *(cell(group, variant) for variant in VARIANTS)])
    return table(["families", "scenarios", *VARIANTS.values()], rows, 1)


def cost_table() -> str:
    """Return the message costs of Figures 3 and 4, and their sum over terminating scenarios."""
    scenarios = load_results("costs")["scenarios"]

    def cells(results: list[Record], kind: str) -> list[str]:
        return [
            " / ".join(
                f"{sum(result[variant].get(f'{kind}-{unit}', 0) for result in results):,.0f}"
                for unit in ("messages", "items", "bytes")
            )
            for variant in VARIANTS
        ]

    terminating = [
        result
        for name, result in scenarios.items()
        if name not in FIGURES and not any(costs.get("cut-off") for costs in result.values())
    ]
    rows = [[figure, *cells([scenarios[name]], "control")] for name, figure in FIGURES.items()]
    for kind in ("control", "events"):
        rows.append([f"{len(terminating)} scenarios: {kind}", *cells(terminating, kind)])
    above_printed = above_amended = 0
    for result in terminating:
        repaired, printed, amended = (result[name].get("control-messages", 0) for name in VARIANTS)
        above_printed += repaired > printed + COST_TOLERANCE
        above_amended += repaired > amended + COST_TOLERANCE
    return (
        f"{table(['messages / items / bytes', *VARIANTS.values()], rows, 1)}\n\n"
        f"`mft-pubsub-r` sends more control messages than the printed protocol in {above_printed}"
        f" scenarios, and more than the amended one in {above_amended}."
    )


def ablation_table() -> str:
    """Return each ablation with the scenario, property and world that detect it."""
    rows = []
    for name in ABLATIONS:
        mutant = MUTANTS[name]
        kill = mutant.killed_by
        assert kill is not None, name
        rows.append([mutant.description, *code([name, kill.scenario, kill.property]), kill.world])
    return table(["change", "mutant", "scenario", "property", "world"], rows)


def large_network_table() -> str:
    """Return the results of random search on networks that are too large to exhaust."""
    result = load_results("large")
    cell = "{failing} of {networks} fail ({steps:,} steps)".format_map
    rows = [
        [row["brokers"], row["budget"], *(cell(row["found"][variant]) for variant in VARIANTS)]
        for row in result["rows"]
    ]
    return (
        f"{table(['brokers', 'moves', *VARIANTS.values()], rows, 2)}\n\n"
        f"`python benchmarks/large.py --networks {result['networks']}"
        f" --examples {result['examples']} --keep`. An execution has at most {result['longest']}"
        " steps, and the search of a network stops at its first failure."
    )
