"""Runs of the product's own nodes, held against the model: `python benchmarks/runs.py [PART …]`.

runs      10 scenarios × 5 protocols × 20 runs, each a run of the model
faults    planted faults, one node at a time: is the first wrong line one of that node?
altered   logs with one line dropped, doubled, swapped or edited
speed     lines a second, of logs of a hundred thousand lines and of a million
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
from roamcheck.app.commands.run import execute_runs
from roamcheck.checker.files import FileError
from roamcheck.checker.logs.validation import Conformance, validate_logs
from roamcheck.checker.pubsub.coverage.mutants import MUTANTS
from roamcheck.checker.pubsub.scenario_files import load_scenario
from roamcheck.server.driver import RunTiming
from roamcheck.spec.errors import ModelError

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
    """By protocol, what the logs are, and how many runs breach what was promised."""
    found: dict[str, Counter[str]] = {protocol: Counter() for protocol in PROTOCOLS}
    for scenario in SCENARIOS:
        for protocol in PROTOCOLS:
            system = load(scenario, protocol=protocol).on_sockets()
            with TemporaryDirectory() as folder:
                settings = system.node_configs()
                for ran, held in execute_runs(
                    system, settings, {}, RunTiming(), times, 0, Path(folder)
                ):
                    what = held.verdict.value if ran.is_quiescent else "still going"
                    found[protocol].update((what, *held.violations))
                    if held.verdict is not Conformance.RUN:
                        print(
                            scenario,
                            protocol,
                            what,
                            held.alternative,
                            held.explanation.mismatches[:1],
                        )
        print(scenario, flush=True)
    return {protocol: dict(sorted(some.items())) for protocol, some in found.items()}


def faults() -> dict[str, int]:
    """Of each fault, in each broker of the scenario that shows it: where the logs go wrong."""
    found = Counter[str]()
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
                settings = system.node_configs(f"{mutant.name}@{node}")
                try:
                    played = [
                        *execute_runs(
                            system, settings, {}, RunTiming(time_limit=5), 1, 0, Path(folder)
                        )
                    ]
                except ModelError:
                    found["the node raised something"] += 1
                    continue
            for _, held in played:
                if held.verdict is not Conformance.NONE:
                    found[held.verdict.value] += 1
                    continue
                where = (
                    "flagged there"
                    if held.explanation.mismatches[0][0] == node
                    else "flagged elsewhere"
                )
                found[where] += 1
                if where != "flagged there":
                    print(mutant.name, node, held.explanation.mismatches[:2], flush=True)
    return dict(found)


def altered(times: int = ALTERED) -> dict[str, int]:
    """What logs are with one change."""
    found, draw = Counter[str](), random.Random(0)
    with TemporaryDirectory() as name:
        folder = Path(name)
        system = load("client-there-and-back").on_sockets()
        [*execute_runs(system, system.node_configs(), {}, RunTiming(), 10, 0, folder)]
        for number in range(times):
            run = folder / f"{number % 10:04}"
            log = draw.choice(sorted(run.glob("*.ndjson")))
            text = log.read_text()
            log.write_text(alter(text.splitlines(), draw))
            try:
                found[validate_logs(system, run).verdict.value] += 1
            except FileError:
                found["refused"] += 1
            log.write_text(text)
    return dict(found)


def alter(lines: list[str], draw: random.Random) -> str:
    """One change."""
    at = draw.randrange(len(lines))
    match draw.randrange(5):
        case 0:
            del lines[at]
        case 1:
            lines.insert(at, lines[at])
        case 2:
            other = draw.randrange(len(lines))
            lines[at], lines[other] = lines[other], lines[at]
        case 3:
            place = draw.randrange(len(lines[at]) + 1)
            lines[at] = lines[at][:place] + draw.choice('{}[]",:0189abps') + lines[at][place + 1 :]
        case 4:
            data = json.loads(lines[at])
            key = draw.choice(sorted(data))
            data[key] = draw.choice([None, 1, "b1", "s1", {}, [], "take", {"b2": []}])
            lines[at] = json.dumps(data)
    return "".join(f"{line}\n" for line in lines)


def speed() -> dict[str, int]:
    """Of a word that goes round among three nodes."""
    found = {}
    for lines in (99_999, 999_999):
        with TemporaryDirectory() as name:
            folder, nodes = Path(name), "abc"
            for k, node in enumerate(nodes):
                sends = {nodes[(k + 1) % 3]: ["news"]}
                said = {"do": "take", "from": nodes[k - 1], "message": "news", "sends": sends}
                first = json.dumps(said | {"from": None}) + "\n" if node == "a" else ""
                again = (json.dumps(said) + "\n") * (lines // 3 - bool(first))
                (folder / f"{node}.ndjson").write_text(first + again)
            system = load(Path(__file__).with_name("ring.py")).on_sockets()
            began = perf_counter()
            held = validate_logs(system, folder)
            assert held.explanation.lines == lines
            found[f"{lines} lines"] = round(lines / (perf_counter() - began))
    return found


PARTS = {"runs": runs, "faults": faults, "altered": altered, "speed": speed}


def main() -> None:
    """The parts that are named, or all."""
    results = json.loads(RESULTS.read_text()) if RESULTS.exists() else {}
    for part in sys.argv[1:] or PARTS:
        results[part] = PARTS[part]()
        print(part, results[part], flush=True)
        RESULTS.write_text(json.dumps(results, indent=2) + "\n")


if __name__ == "__main__":
    main()
