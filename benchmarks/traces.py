"""Write traces/: the papers' figures, the heartbeat overlay's failures, and counterexamples.

    python benchmarks/traces.py

Each violated (protocol, property) pair gets its shortest counterexample under the printed readings
in the real world, from the scenario that tests/agreement/real.json names. Figures and overlay
failures use the ideal world.
"""

from __future__ import annotations

import sys
from pathlib import Path

HERE = Path(__file__).parent
sys.path.insert(0, str(HERE.parent / "tests"))

from doc_parts.verdicts import shortest_counterexamples  # noqa: E402

from roamcheck import check, load  # noqa: E402
from roamcheck.checker.core.results.replay import Execution, build_trace  # noqa: E402
from support.figures import FIGURES, OVERLAYS, follow  # noqa: E402

TRACES = HERE.parent / "traces"


def main() -> None:
    kept = {f"{name}.jsonl" for name in FIGURES}
    for name, (scenario, protocol, _) in FIGURES.items():
        system = load(scenario, protocol=protocol, world="ideal")
        model, steps, _ = follow(name)
        build_trace(system, model, Execution(steps), engine="figure").save(TRACES / f"{name}.jsonl")
    for name, (protocol, prop) in OVERLAYS.items():
        system = load(name, protocol=protocol, world="ideal")
        kept.add(f"{name}.jsonl")
        check(system).traces[prop].save(TRACES / f"{name}.jsonl")
    wanted: dict[tuple[str, str], list[str]] = {}
    for (protocol, prop), (_, scenario) in shortest_counterexamples("printed").items():
        wanted.setdefault((scenario, protocol), []).append(prop)
    for (scenario, protocol), properties in sorted(wanted.items()):
        result = check(load(scenario, protocol=protocol))
        for prop in properties:
            kept.add(f"{protocol}.{prop}.jsonl")
            result.traces[prop].save(TRACES / f"{protocol}.{prop}.jsonl")
            print(protocol, prop, result.traces[prop].length, scenario, flush=True)
    for path in TRACES.glob("*.jsonl"):
        if path.name not in kept:
            path.unlink()


if __name__ == "__main__":
    main()
