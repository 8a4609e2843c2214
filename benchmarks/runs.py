"""Count the real runs that violate each property: `python benchmarks/runs.py`.

Ten scenarios run twenty times under each of five protocols. The logs of every run should conform
to the model. The counts are written to benchmarks/results/runs.json.
"""

from __future__ import annotations

import json
from collections import Counter
from pathlib import Path
from tempfile import TemporaryDirectory

from roamcheck import load
from roamcheck.app.cli.commands.run import execute_runs
from roamcheck.checker.logs.validation import Conformance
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


def runs(times: int = 20) -> dict[str, dict[str, int]]:
    """Return, by protocol, the counts of conformance verdicts and of violations."""
    counts: dict[str, Counter[str]] = {protocol: Counter() for protocol in PROTOCOLS}
    for scenario in SCENARIOS:
        for protocol in PROTOCOLS:
            system = load(scenario, protocol=protocol, reading={"return-to": "table"}).on_sockets()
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


def main() -> None:
    RESULTS.write_text(json.dumps({"runs": runs()}, indent=2) + "\n")


if __name__ == "__main__":
    main()
