"""Measure how quickly `search` finds the published protocol's known bugs with free moves.

    python benchmarks/hunts.py [--keep] [--seeds N] [NAME…]

For each hunt-* scenario it reports, and with --keep writes to benchmarks/results/hunts.json:

* For how many of 10 seeds Hypothesis finds the bug within 2,000 examples, and how much longer the
  shrunk trace is than the shortest. The shrinker's search for shortcuts can cover these small
  scenarios entirely, so the lengths without it are given too.
* The median number of examples with and without targeting, and their ratio with a 95% bootstrap
  interval. Above 1, targeting helps.
* The number of examples that the random and swarm strategies need.
"""

from __future__ import annotations

import argparse
import json
import platform
import sys
from contextlib import suppress
from importlib.metadata import version
from pathlib import Path
from random import Random
from statistics import geometric_mean, median
from time import monotonic
from typing import Any

from roamcheck import load
from roamcheck.checker.core.results.replay import build_trace
from roamcheck.checker.core.search import reference
from roamcheck.checker.core.verdicts.verdict import Violated
from roamcheck.checker.explorer.sampling import hypothesis_guide, random_walks
from roamcheck.checker.explorer.sampling.sampler import Sampler, StopSampling
from roamcheck.checker.explorer.sampling.shrinking import shrink
from roamcheck.checker.pubsub.config import make_config
from roamcheck.checker.pubsub.scenario_files import load_scenario
from roamcheck.model.pubsub.build import build
from roamcheck.model.pubsub.measures import measures

RESULTS = Path(__file__).parent / "results" / "hunts.json"
HUNTS = {  # each with the property that its fault violates; semantics section 8
    "hunt-far-move": "no-routing-loop",
    "hunt-child-above-parent": "no-routing-loop",
    "hunt-client-then-broker": "no-routing-loop",
    "hunt-there-and-back": "routing-converged",
    "hunt-overlap-queue": "no-duplicate",
    "hunt-shared-filter": "no-duplicate",
    "hunt-lost-control": "routing-converged",
}
LARGER = {"peers-e": "eventual-delivery"}  # too large for the shrinker to cover
# seeds are far apart, since each round of one search takes the next one
EXAMPLES, MAX_STEPS, SEED_STRIDE = 2_000, 200, 1_000
STRATEGIES = {
    "targets": hypothesis_guide.guided,
    "no-targets": lambda sampler, seed: hypothesis_guide.guided(sampler, seed, targets=False),
    "random": random_walks.uniform,
    "swarm": random_walks.swarm,
}


def hunt(name: str, prop: str, strategy: str, seed: int) -> Sampler:
    """Run one seeded search, and return its sampler."""
    world = make_config(load_scenario(name), properties=(prop,), world="ideal").world()
    sampler = Sampler(
        build(world, (prop,)), measures=measures(world), examples=EXAMPLES, max_steps=MAX_STEPS
    )
    with suppress(StopSampling):
        STRATEGIES[strategy](sampler, seed * SEED_STRIDE)
    if sampler.error is not None:
        raise sampler.error
    return sampler


def lengths(name: str, sampler: Sampler, prop: str) -> tuple[int, int]:
    """Return the trace's length after shrinking with and without shortcuts; replay both."""
    system, both = load(name, world="ideal"), []
    for shortcut_states in (4_000, 0):
        shrunk = shrink(
            sampler.graph, 0, sampler.counterexamples[prop].counterexample, shortcut_states
        )
        trace = build_trace(system, sampler.model, shrunk, prop, engine="hypothesis")
        assert trace.violation == shrunk.violation
        both.append(shrunk.length)
    return both[0], both[1]


def shortest(name: str, prop: str) -> int:
    """Return the length of a shortest counterexample."""
    verdict = reference.explore(
        make_config(load_scenario(name), properties=(prop,), world="ideal").model()
    ).verdicts[prop]
    assert isinstance(verdict, Violated)
    return verdict.counterexample.length


def interval(
    guided: dict[str, list[int]], unguided: dict[str, list[int]]
) -> tuple[float, float, float]:
    """Return the geometric mean of the ratios of medians, and its paired bootstrap interval."""
    rng = Random(1)

    def mean_ratio(seeds: list[int]) -> float:
        return geometric_mean(
            [
                median([unguided[name][k] for k in seeds])
                / median([guided[name][k] for k in seeds])
                for name in guided
            ]
        )

    count = len(next(iter(guided.values())))
    resamples = sorted(
        mean_ratio([rng.randrange(count) for _ in range(count)]) for _ in range(4_000)
    )
    return tuple(
        round(value, 2)
        for value in (mean_ratio(list(range(count))), resamples[100], resamples[-101])
    )  # type: ignore[return-value]


def measure(name: str, prop: str, seeds: int) -> dict[str, Any]:
    """Return all measurements for one scenario."""
    start, examples = monotonic(), {}
    results: dict[str, Any] = {"property": prop}
    for strategy in STRATEGIES:
        searches = [hunt(name, prop, strategy, seed) for seed in range(seeds)]
        examples[strategy] = [
            search.counterexamples[prop].example if prop in search.counterexamples else EXAMPLES
            for search in searches
        ]
        if strategy == "targets" and name in HUNTS:
            ten = searches[:10]
            caught, best = (
                [search for search in ten if prop in search.counterexamples],
                shortest(name, prop),
            )
            pairs = [lengths(name, search, prop) for search in caught]
            results |= {
                "found_within_2000": f"{len(caught)} of {len(ten)}",
                "shortest": best,
                "shrunk_beyond_shortest": [length - best for length, _ in pairs],
                "shrunk_without_ways_round_beyond_shortest": [other - best for _, other in pairs],
            }
    results["medians"] = {strategy: median(counts) for strategy, counts in examples.items()}
    results["ratio"] = interval({name: examples["targets"]}, {name: examples["no-targets"]})
    return {**results, "examples": examples, "seconds": round(monotonic() - start, 1)}


def main() -> int:
    """Return 1 if too few seeds find a bug, or a shrunk trace is too long."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", nargs="*", metavar="NAME", help="scenarios (default: all)")
    parser.add_argument("--seeds", type=int, default=20, help="how many (default: 20)")
    parser.add_argument("--keep", action="store_true", help="write the results")
    args = parser.parse_args()
    wanted = {
        name: prop
        for name, prop in (HUNTS | LARGER).items()
        if not args.names or name in args.names
    }
    results, missed = {}, 0
    for name, prop in wanted.items():
        row = results[name] = measure(name, prop, args.seeds)
        print(
            name,
            json.dumps({key: value for key, value in row.items() if key != "examples"}),
            flush=True,
        )
        if name in HUNTS:
            caught, total = map(int, row["found_within_2000"].split(" of "))
            missed += caught < 0.9 * total or max(row["shrunk_beyond_shortest"]) > 2
    if args.keep and args.names and RESULTS.exists():  # what was measured of the others stays
        before = json.loads(RESULTS.read_text(encoding="utf-8"))
        if before["seeds"] == args.seeds:
            results = {
                name: results.get(name, row) for name, row in before["scenarios"].items()
            } | results
    hunts = [name for name in results if name in HUNTS]
    overall = (
        interval(
            {n: results[n]["examples"]["targets"] for n in hunts},
            {n: results[n]["examples"]["no-targets"] for n in hunts},
        )
        if hunts
        else None
    )
    print("ratio over the hunts, without targets over with, and its 95 % interval:", overall)
    versions = {
        "roamcheck": version("roamcheck"),
        "hypothesis": version("hypothesis"),
        "python": platform.python_version(),
    }
    if args.keep:
        record = {
            "examples": EXAMPLES,
            "seeds": args.seeds,
            "versions": versions,
            "ratio": overall,
            "scenarios": results,
        }
        RESULTS.write_text(json.dumps(record, indent=1) + "\n", encoding="utf-8")
    return int(missed > 0)


if __name__ == "__main__":
    sys.exit(main())
