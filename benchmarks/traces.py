"""Write traces/: the papers' figures, the heartbeat overlay's failures, and counterexamples.

    python benchmarks/traces.py

Each violated (protocol, property) pair gets one counterexample, in the real world. The candidates
are the shortest counterexample of each scenario that violates the pair in
tests/agreement/real.json. The shortest of all often needs a fault that the papers exclude, so the
one with the mildest flaws wins (tests/support/trace_flaws.py), and length only breaks ties.
Figures and overlay failures use the ideal world.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

HERE = Path(__file__).parent
sys.path.insert(0, str(HERE.parent / "tests"))

from doc_parts.verdicts import agreement_table, has_heartbeats, shortest_counterexamples  # noqa: E402

from roamcheck import Trace, check, load  # noqa: E402
from roamcheck.checker.core.results.replay import Execution, build_trace  # noqa: E402
from roamcheck.spec.protocols import OVERLAY  # noqa: E402
from support.figures import FIGURES, OVERLAYS, follow  # noqa: E402
from support.trace_flaws import flaws  # noqa: E402

TRACES = HERE.parent / "traces"


def counterexamples(protocol: str, prop: str) -> Iterator[Trace]:
    """Yield a counterexample from each scenario that has one, by its length in the stored table."""
    scenarios = []
    for key, row in agreement_table("real").items():
        scenario, *configuration = key.split()
        is_violated = configuration == [protocol, "printed"] and prop in row["violated"]
        if is_violated and has_heartbeats(scenario) == (protocol == OVERLAY):
            scenarios.append((row["violated"][prop], row["states"], scenario))
    for _, _, scenario in sorted(scenarios):
        system = load(scenario, protocol=protocol)
        result = check(system, properties=[prop], workers=1)
        if prop in result.traces:
            yield result.traces[prop]


def best_counterexample(protocol: str, prop: str) -> Trace:
    """Return the first counterexample without flaws, or else the one with the mildest."""
    flawed = []
    for trace in counterexamples(protocol, prop):
        if not any(flaws(trace).values()):
            return trace
        flawed.append(trace)
    return min(flawed, key=lambda trace: (*flaws(trace).values(), trace.length))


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
    for protocol, prop in sorted(shortest_counterexamples("printed")):
        trace = best_counterexample(protocol, prop)
        kept.add(f"{protocol}.{prop}.jsonl")
        trace.save(TRACES / f"{protocol}.{prop}.jsonl")
        remaining = [flaw for flaw, is_present in flaws(trace).items() if is_present]
        print(protocol, prop, trace.length, remaining, flush=True)
    for path in TRACES.glob("*.jsonl"):
        if path.name not in kept:
            path.unlink()


if __name__ == "__main__":
    main()
