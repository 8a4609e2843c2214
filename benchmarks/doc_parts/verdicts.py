"""Tables of the bundled protocols' readings, and of the verdicts under them."""

import json
from functools import cache
from itertools import product

from roamcheck.checker.pubsub.scenario_files import load_scenario
from roamcheck.spec.properties import PROPERTIES, not_applicable
from roamcheck.spec.protocols import OVERLAY, PROTOCOLS
from roamcheck.spec.readings import READINGS

from .tables import ROOT, Record, code, load_results, table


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


def verdict_table(readings: str) -> str:
    """Return the shortest counterexample, if any, for each property and protocol."""
    shortest = shortest_counterexamples(readings)

    def cell(protocol: str, prop: str) -> str:
        if not_applicable(PROPERTIES[prop], PROTOCOLS[protocol]):
            return "–"
        if (protocol, prop) not in shortest:
            return "holds"
        length, scenario = shortest[protocol, prop]
        if readings == "printed":
            return f"[{length}](../../traces/{protocol}.{prop}.jsonl) {scenario}"
        return f"{length} {scenario}"

    rows = [
        [property_label(name), *(cell(protocol, name) for protocol in PROTOCOLS)]
        for name, info in PROPERTIES.items()
        if info.only != OVERLAY and info.reading is None
    ]
    return table(["property", *code(PROTOCOLS)], rows)


def world_comparison() -> str:
    """Count the scenarios in which a required property holds only in the ideal world."""
    real, ideal = agreement_table("real"), agreement_table("ideal")
    rows = []
    for protocol, readings in product(PROTOCOLS, ("printed", "amended")):
        keys = [
            key
            for key in real
            if key.split()[1:] == [protocol, readings] and not has_heartbeats(key.split()[0])
        ]
        violations = [
            (length, real[key]["states"], key.split()[0], prop)
            for key in keys
            for prop, length in real[key]["violated"].items()
            if PROPERTIES[prop].required and prop not in ideal[key]["violated"]
        ]
        if violations:
            length, _, scenario, prop = min(violations)
            count = len({name for _, _, name, _ in violations})
            example = f"{length} steps: `{scenario}`, `{prop}`"
            rows.append([f"`{protocol}`", readings, f"{count} of {len(keys)}", example])
    header = ["protocol", "readings", "scenarios", "shortest counterexample"]
    return f"{table(header, rows)}\n\nThe other protocols and readings have no such scenario."


def readings_table() -> str:
    rows = []
    for reading in READINGS:
        named = (reading.printed, reading.amended or reading.printed)
        others = ", ".join(code(value for value in reading.values if value not in named))
        scope = f" ({', '.join(code(reading.only))})" if reading.only else ""
        rows.append(
            [f"`{reading.name}`", reading.question + scope, *code(named), others, reading.source]
        )
    return table(["reading", "question", "printed", "amended", "other values", "source"], rows)


def sweep_table() -> str:
    """Count the stored sweep's violating scenarios by property, protocol and radio."""
    sweep = load_results("sweep_table")
    counts = {
        (row["protocol"], row["property"], row["radio"], row["readings"]): row
        for row in sweep["rows"]
        if row["asked"]
    }

    def format_count(row: Record | None) -> str:
        if row is None:
            return "–"
        if row["undecided"]:
            return f"{row['violated']} ({row['undecided']})"
        return str(row["violated"] or "holds")

    def cell(protocol: str, prop: str, radio: str) -> str:
        printed = format_count(counts.get((protocol, prop, radio, "printed")))
        amended = format_count(counts.get((protocol, prop, radio, "amended")))
        return printed if printed == amended else f"{printed} → {amended}"

    tables = []
    for radio in sweep["radios"]:
        totals = [counts[name, "well-formed", radio, "printed"]["asked"] for name in PROTOCOLS]
        rows = [[f"*{total}*" for total in ("scenarios", *totals)]]
        for prop in PROPERTIES:
            cells = [cell(protocol, prop, radio) for protocol in PROTOCOLS]
            if set(cells) != {"–"}:
                rows.append([property_label(prop), *cells])
        tables.append(table([f"`--radio {radio}`", *code(PROTOCOLS)], rows))
    return "\n\n".join(tables)


def sweep_command() -> str:
    """Return the stored sweep's command, and how much of it was searched exhaustively."""
    sweep = load_results("sweep_table")
    options = sweep["asked"]
    radios = " ".join(f"--radio {radio}" for radio in options["radios"])
    return (
        f"```\n$ roamcheck sweep bundled --protocol all --readings all --world ideal {radios} \\\n"
        f"    --max-states {options['max_states']} --seeds {options['seeds']}"
        f" --examples {options['examples']} --out bundled.d\n```\n\n"
        f"Of {sweep['questions']:,} configurations, {sweep['apply']:,} are applicable."
        f" {sweep['apply'] - sweep['searched']:,} were searched exhaustively; the other"
        f" {sweep['searched']:,} reached the state limit and were then sampled."
    )
