"""Measure log validation on real runs: `python benchmarks/runs.py [PART …]`.

runs      10 scenarios × 5 protocols × 20 runs, all of which should conform
faults    mutants in one node at a time; the first mismatch should be in that node's log
altered   logs with one line dropped, duplicated, swapped or edited
speed     lines per second, on logs of 100,000 and 1,000,000 lines
"""

from __future__ import annotations

import json
import random
import sys
from collections import Counter
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter

from roamcheck import load
from roamcheck.app.cli.commands.run import execute_runs
from roamcheck.checker.logs.validation import Conformance, validate_logs
from roamcheck.checker.papers.mutants import MUTANTS
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.support.storage.files import FileError
from roamcheck.nodes.errors import ModelError
from roamcheck.server.driver import RunTiming

RESULTS = Path(__file__).parent / "results" / "runs.json"
SCENARIOS = (
    "broker-migration-publish",
    "client-then-broker",
    "child-above-parent",
    "broker-migration-far",
    "figure-1b",
    "two-subscribers-move-with-their-broker",
    "client-to-fresh-partition",
    "unsubscribe-then-move",
    "client-there-and-back",
    "two-subscribers-one-filter",
)
PROTOCOLS = ("mft-pubsub", "mft-pubsub-2023", "mft-pubsub-r", "modular", "modular-2016")
ALTERED = 10_000


def runs(times: int = 20) -> dict[str, dict[str, int]]:
    """Return, by protocol, the counts of conformance verdicts and of violations."""
    counts: dict[str, Counter[str]] = {protocol: Counter() for protocol in PROTOCOLS}
    for scenario in SCENARIOS:
        for protocol in PROTOCOLS:
            system = load(scenario, protocol=protocol).on_sockets()
            with TemporaryDirectory() as folder:
                configs = system.deployment.node_configs()
                for record, validation in execute_runs(
                    system, configs, {}, RunTiming(), times, 0, Path(folder)
                ):
                    status = validation.verdict.value if record.is_quiescent else "still going"
                    counts[protocol].update((status, *validation.violations))
                    if validation.verdict is not Conformance.RUN:
                        print(
                            scenario,
                            protocol,
                            status,
                            validation.alternative,
                            validation.explanation.mismatches[:1],
                        )
        print(scenario, flush=True)
    return {protocol: dict(sorted(counter.items())) for protocol, counter in counts.items()}


def faults() -> dict[str, int]:
    """Put each mutant into each broker, and count where validation reports the first mismatch."""
    counts = Counter[str]()
    for mutant in MUTANTS.values():
        if (kill := mutant.killed_by) is None:
            continue
        readings, *single = kill.readings.split()
        reading = dict(pair.split("=") for pair in single)
        scenario = load_scenario(kill.scenario)
        system = load(
            scenario, protocol=kill.protocol, readings=readings, reading=reading
        ).on_sockets()
        for node in scenario.brokers:
            with TemporaryDirectory() as folder:
                configs = system.deployment.node_configs(f"{mutant.name}@{node}")
                try:
                    results = [
                        *execute_runs(
                            system, configs, {}, RunTiming(time_limit=5), 1, 0, Path(folder)
                        )
                    ]
                except ModelError:
                    counts["the node raised something"] += 1
                    continue
            for _, validation in results:
                if validation.verdict is not Conformance.NONE:
                    counts[validation.verdict.value] += 1
                    continue
                where = (
                    "flagged there"
                    if validation.explanation.mismatches[0][0] == node
                    else "flagged elsewhere"
                )
                counts[where] += 1
                if where != "flagged there":
                    print(mutant.name, node, validation.explanation.mismatches[:2], flush=True)
    return dict(counts)


def altered(times: int = ALTERED) -> dict[str, int]:
    """Count the verdicts for logs with one random change."""
    counts, rng = Counter[str](), random.Random(0)
    with TemporaryDirectory() as name:
        folder = Path(name)
        system = load("client-there-and-back").on_sockets()
        [*execute_runs(system, system.deployment.node_configs(), {}, RunTiming(), 10, 0, folder)]
        for number in range(times):
            run = folder / f"{number % 10:04}"
            log = rng.choice(sorted(run.glob("*.ndjson")))
            text = log.read_text()
            log.write_text(alter(text.splitlines(), rng))
            try:
                counts[validate_logs(system, run).verdict.value] += 1
            except FileError:
                counts["refused"] += 1
            log.write_text(text)
    return dict(counts)


def alter(lines: list[str], rng: random.Random) -> str:
    """Return the log with one random change."""
    index = rng.randrange(len(lines))
    match rng.randrange(5):
        case 0:
            del lines[index]
        case 1:
            lines.insert(index, lines[index])
        case 2:
            other = rng.randrange(len(lines))
            lines[index], lines[other] = lines[other], lines[index]
        case 3:
            column = rng.randrange(len(lines[index]) + 1)
            lines[index] = (
                lines[index][:column] + rng.choice('{}[]",:0189abps') + lines[index][column + 1 :]
            )
        case 4:
            data = json.loads(lines[index])
            key = rng.choice(sorted(data))
            data[key] = rng.choice([None, 1, "b1", "s1", {}, [], "take", {"b2": []}])
            lines[index] = json.dumps(data)
    return "".join(f"{line}\n" for line in lines)


def speed() -> dict[str, int]:
    """Return the validated lines per second for the ring of `ring.py`."""
    counts = {}
    for lines in (99_999, 999_999):
        with TemporaryDirectory() as name:
            folder, nodes = Path(name), "abc"
            for k, node in enumerate(nodes):
                sends = {nodes[(k + 1) % 3]: ["news"]}
                event = {"do": "take", "from": nodes[k - 1], "message": "news", "sends": sends}
                first = json.dumps(event | {"from": None}) + "\n" if node == "a" else ""
                rest = (json.dumps(event) + "\n") * (lines // 3 - bool(first))
                (folder / f"{node}.ndjson").write_text(first + rest)
            system = load(Path(__file__).with_name("ring.py")).on_sockets()
            start = perf_counter()
            validation = validate_logs(system, folder)
            assert validation.explanation.lines == lines
            counts[f"{lines} lines"] = round(lines / (perf_counter() - start))
    return counts


PARTS = {"runs": runs, "faults": faults, "altered": altered, "speed": speed}


def main() -> None:
    """Run the named parts, or all of them."""
    results = json.loads(RESULTS.read_text()) if RESULTS.exists() else {}
    for part in sys.argv[1:] or PARTS:
        results[part] = PARTS[part]()
        print(part, results[part], flush=True)
        RESULTS.write_text(json.dumps(results, indent=2) + "\n")


if __name__ == "__main__":
    main()
