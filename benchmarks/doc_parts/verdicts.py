"""Tables of the bundled protocols' readings, and of the verdicts under them."""

import json
from functools import cache

from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.spec.properties import PROPERTIES, not_applicable
from roamcheck.spec.protocols import OVERLAY, PROTOCOLS
from roamcheck.spec.readings import READINGS

from .tables import ROOT, Record, code, table


def agreement_table(world: str) -> dict[str, Record]:
    """Return the stored results of a world, keyed by "SCENARIO PROTOCOL READINGS"."""
    return json.loads((ROOT / "tests/agreement" / f"{world}.json").read_text(encoding="utf-8"))


@cache
def has_heartbeats(scenario: str) -> bool:
    return load_scenario(scenario).overlay is not None


def property_label(name: str) -> str:
    """Format a property's name, with a footnote mark if it is not required."""
    return f"`{name}`" if PROPERTIES[name].required else f"`{name}` ¹"


def shortest_counterexamples(readings: str) -> dict[tuple[str, str], tuple[int, str]]:
    """Map (protocol, property) to the length and scenario of its shortest counterexample.

    Heartbeat scenarios count only for the bare overlay. Ties go to the smaller state space.
    """
    best: dict[tuple[str, str], tuple[int, int, str]] = {}
    for key, row in agreement_table("real").items():
        scenario, protocol, row_readings = key.split()
        if row_readings == readings and has_heartbeats(scenario) == (protocol == OVERLAY):
            for prop, length in row["violated"].items():
                candidate = (length, row["states"], scenario)
                best[protocol, prop] = min(best.get((protocol, prop), candidate), candidate)
    return {pair: (length, scenario) for pair, (length, _, scenario) in best.items()}


def verdict_table() -> str:
    """Return the stored counterexample, if any, for each property and printed protocol."""
    shortest = shortest_counterexamples("printed")

    def cell(protocol: str, prop: str) -> str:
        if not_applicable(PROPERTIES[prop], PROTOCOLS[protocol]):
            return "n/a"
        if (protocol, prop) not in shortest:
            return "holds"
        path = f"traces/{protocol}.{prop}.jsonl"
        header = json.loads((ROOT / path).read_text(encoding="utf-8").partition("\n")[0])
        return f"[{header['scenario']['name']}](../../{path})"

    rows = [
        [property_label(name), *(cell(protocol, name) for protocol in PROTOCOLS)]
        for name, info in PROPERTIES.items()
        if info.only != OVERLAY and info.reading is None
    ]
    return table(["property", *code(PROTOCOLS)], rows)


def readings_table() -> str:
    rows = []
    for reading in READINGS:
        named = (reading.printed, reading.amended or reading.printed)
        shown = {value: f"`{value}` ({reading.kind(value)})" for value in reading.values}
        amended = shown[reading.amended] if reading.amended else ""
        others = ", ".join(shown[value] for value in reading.values if value not in named)
        scope = f" ({', '.join(code(reading.only))})" if reading.only else ""
        values = [shown[reading.printed], amended, others]
        rows.append([f"`{reading.name}`", reading.question + scope, *values, reading.source])
    return table(
        ["reading", "question", "printed", "amended, if different", "other values", "source"], rows
    )
