"""Measure how soon each strategy of the sampler, and `check --first`, finds a known bug.

    python benchmarks/hunts.py [--keep] [--seeds N] [--first-seed N] [NAME…]

Each search starts with empty tables, and ends at its first violation. The figures are the runs and
CPU seconds of all searches, divided by the violations found. They leave out imports and shrinking.
With --keep, they are written to benchmarks/results/hunts.json.

The exit code is 1 if the default strategy needs more runs or more CPU time than `swarm`, as a
geometric mean over the hard hunts.
"""

from __future__ import annotations

import argparse
import gc
import sys
from functools import partial
from importlib.metadata import version
from pathlib import Path
from random import Random
from statistics import geometric_mean
from time import process_time
from typing import Any, NamedTuple

from harness import RESULTS, ROOT, conditions, round_count, save_results

from roamcheck import check, load
from roamcheck.checker.core.system import System, Uses
from roamcheck.checker.executions.paths import SampledRun
from roamcheck.checker.hunts.sampling import hypothesis_guide  # noqa: F401  # so that no run pays for it
from roamcheck.checker.hunts.sampling.live_runs import Memory, live_runs, sampling_of
from roamcheck.checker.hunts.sampling.sampler import Sampler, StopSampling
from roamcheck.checker.hunts.sampling.search import run_strategy
from roamcheck.checker.support.options import SamplingOptions
from roamcheck.model.interface import Model

MODELS = ROOT / "benchmarks" / "models"
RAFT = ROOT / "examples" / "classes" / "raft.py"
MAX_RUNS = 5_000  # of one search
MAX_STATES = 200_000  # of `check --first`


class FirstViolationSampler(Sampler):
    """A sampler that stops at the first violation."""

    def record(self, run: SampledRun) -> None:
        super().record(run)
        if self.counterexamples:
            raise StopSampling


class Hunt(NamedTuple):
    """A model with a bug, the property that it violates, and the keywords of `load`."""

    model: str | Path
    violated: str
    keywords: dict[str, Any]

    def system(self) -> System:
        return load(self.model, **self.keywords).select([self.violated])


class Search(NamedTuple):
    """The cost of one search, and whether it has found the bug."""

    runs: int
    cpu: float
    has_found: bool


# These were chosen for being hard for `swarm`.
HARD = {
    "l62": Hunt(
        MODELS / "six-filters.toml",
        "no-routing-loop",
        {"protocol": "mft-pubsub-r", "mutant": "mftr-3-l62-no-number"},
    ),
    "l46-lossy": Hunt(
        MODELS / "five-filters.toml",
        "routing-converged",
        {
            "protocol": "mft-pubsub-r",
            "mutant": "mftr-3-l46-never",
            "reading": {"acknowledged-links": "on"},
            "assumptions": {"radio": "silent"},
            "losses": 1,
        },
    ),
    "modular-routing": Hunt(
        MODELS / "six-brokers.toml",
        "routing-converged",
        {"protocol": "modular", "readings": "amended", "world": "ideal"},
    ),
    "raft-volatile": Hunt(
        RAFT, "state_machine_safety", {"params": {"bug": "volatile_vote", "reboot": True}}
    ),
    "raft-figure8": Hunt(
        RAFT, "leader_completeness", {"params": {"bug": "old_term_commit", "candidates": "a,b,a,b"}}
    ),
    "aodv-raises": Hunt(ROOT / "examples" / "aodv.py", "no_loop", {"params": {"raises": False}}),
}
# The published protocol's known bugs, in bundled scenarios.
EASY = {
    name: Hunt(name, violated, {"world": "ideal", "reading": {"return-to": "table"}})
    for name, violated in {
        "hunt-far-move": "no-routing-loop",
        "hunt-child-above-parent": "no-routing-loop",
        "hunt-client-then-broker": "no-routing-loop",
        "hunt-there-and-back": "routing-converged",
        "hunt-overlap-queue": "no-duplicate",
        "hunt-shared-filter": "no-duplicate",
        "hunt-lost-control": "routing-converged",
        "peers-e": "eventual-delivery",
    }.items()
}
HUNTS = HARD | EASY
STRATEGIES = {
    "hypothesis": SamplingOptions,
    "swarm": partial(SamplingOptions, strategy="swarm"),
    "random": partial(SamplingOptions, strategy="random"),
}


def search(system: System, options: SamplingOptions) -> Search:
    """Sample until the first violation, as `hunt --first` does."""
    gc.collect()
    start = process_time()
    builder = system.builder()
    builder.prepare(Uses(widening=True))
    memory = Memory(sampling_of(builder.system.runtime))

    def sample(model: Model) -> FirstViolationSampler:
        sampler = FirstViolationSampler(model, measures=builder.measures(), examples=MAX_RUNS)
        run_strategy(sampler, options, live=live_runs(builder, sampler, memory))
        return sampler

    sampler = builder.with_model(sample)
    return Search(sampler.run_count, process_time() - start, bool(sampler.counterexamples))


def check_first(hunt: Hunt) -> dict[str, Any]:
    """Return the cost of an exhaustive search that stops at the first violation."""
    system = hunt.system()
    start = process_time()
    result = check(system, first=True, max_states=MAX_STATES)
    return {
        "cpu": round(process_time() - start, 3),
        "states": result.stats.states,
        "has_found": hunt.violated in result.traces,
    }


def measure(hunt: Hunt, seeds: range) -> dict[str, list[Search]]:
    """Return each strategy's searches. The strategies take turns, as the machine's speed varies."""
    searches: dict[str, list[Search]] = {strategy: [] for strategy in STRATEGIES}
    search(hunt.system(), SamplingOptions(seed=seeds.stop))  # imports what the hunt needs
    for seed in seeds:
        for strategy, options in STRATEGIES.items():
            searches[strategy].append(search(hunt.system(), options(seed=seed)))
    return searches


def per_violation(searches: list[Search]) -> dict[str, float]:
    """Return the runs and the CPU seconds for each violation, and the number of violations."""
    runs, cpu, found = map(sum, zip(*searches, strict=True))
    return {"runs": runs / max(found, 1), "cpu": cpu / max(found, 1), "found": found}


def gain(hunts: list[dict[str, list[Search]]], cost: str) -> list[float]:
    """Return the geometric mean of `swarm` over `hypothesis`, and its 95% bootstrap interval."""

    def mean(resample: Any) -> float:
        return geometric_mean(
            per_violation(resample(hunt["swarm"]))[cost]
            / per_violation(resample(hunt["hypothesis"]))[cost]
            for hunt in hunts
        )

    rng = Random(1)
    means = sorted(mean(lambda each: rng.choices(each, k=len(each))) for _ in range(1_000))
    return [round(value, 2) for value in (mean(list), means[25], means[-26])]


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", nargs="*", metavar="NAME", help="hunts (default: all)")
    parser.add_argument("--seeds", type=round_count, default=25, help="how many (default: 25)")
    parser.add_argument("--first-seed", type=int, default=0, help="default: 0")
    parser.add_argument("--keep", action="store_true", help="write the results")
    args = parser.parse_args()
    if unknown := [name for name in args.names if name not in HUNTS]:
        parser.error(f"unknown hunt {unknown[0]!r}; choose from {', '.join(HUNTS)}")
    if args.keep and args.names:
        parser.error("--keep needs all hunts")
    record = conditions(Hypothesis=version("hypothesis"))
    record |= {"seeds": args.seeds, "max_states": MAX_STATES, "hunts": {}, "gains": {}}
    searches = {}
    for name in args.names or HUNTS:
        searches[name] = measure(HUNTS[name], range(args.first_seed, args.first_seed + args.seeds))
        record["hunts"][name] = {
            strategy: {key: round(value, 3) for key, value in per_violation(each).items()}
            for strategy, each in searches[name].items()
        } | {"check": check_first(HUNTS[name])}
        print(name, record["hunts"][name], flush=True)
    for label, names in (("hard", HARD), ("easy", EASY)):
        if hunts := [each for name, each in searches.items() if name in names]:
            record["gains"][label] = {cost: gain(hunts, cost) for cost in ("runs", "cpu")}
    print("swarm over hypothesis, with 95% intervals:", record["gains"])
    if args.keep:
        save_results(RESULTS / "hunts.json", record)
    return int(any(mean < 1 for mean, _, _ in record["gains"].get("hard", {}).values()))


if __name__ == "__main__":
    sys.exit(main())
