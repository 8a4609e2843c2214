"""Swarm-test the protocols on random trees of 6 to 12 brokers, too large to check exhaustively.

    python benchmarks/large.py [--networks N] [--examples N] [--protocol P[:READINGS]]… [--keep]

Every protocol gets the same seeded networks, and runs of at most 300 steps. A network fails at the
first replayed violation of a required property. Finding none proves nothing. --keep writes
benchmarks/results/large.json after each size.
"""

from __future__ import annotations

import argparse
import json
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from random import Random
from typing import Any

from roamcheck import load
from roamcheck.checker.core.results.replay import build_trace
from roamcheck.checker.core.support.options import SamplingOptions
from roamcheck.checker.core.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.explorer.sampling.sampler import Run, Sampler, StopSampling
from roamcheck.checker.explorer.sampling.search import run_strategy
from roamcheck.model.scenario import FORMAT, Scenario, from_data
from roamcheck.spec.properties import PROPERTIES

ROOT = Path(__file__).parent.parent
RESULTS = ROOT / "benchmarks" / "results" / "large.json"
CONTENDERS = ("mft-pubsub-r:printed", "mft-pubsub:printed", "mft-pubsub:amended")
SIZES = (6, 8, 10, 12)
SUBSCRIBERS, EVENTS, MAX_STEPS = 3, 3, 300
# and three client moves each
KINDS = ("4 broker moves", "2 cuts, 3 merges, 2 broker moves", "2 durable crashes, 3 broker moves")
Moves = list[dict[str, Any]]


def network(brokers: int, kind: str, number: int) -> Scenario:
    """Return a random scenario in which one subscriber subscribes late and one changes filters."""
    rng = Random(f"{brokers} {kind} {number}")
    names = [f"b{k}" for k in range(1, brokers + 1)]
    links = [[names[rng.randrange(k)], names[k]] for k in range(1, brokers)]
    homes = {f"s{k}": rng.choice(names) for k in range(1, SUBSCRIBERS + 1)}
    moves: Moves = [
        {"id": "newcomer", "do": "subscribe", "subscriber": f"s{SUBSCRIBERS}", "filter": "f1"},
        {"id": "another", "do": "subscribe", "subscriber": "s1", "filter": "f2"},
        {
            "id": "no-more",
            "do": "unsubscribe",
            "subscriber": "s1",
            "filter": "f1",
            "after": ["another"],
        },
    ]
    for s in homes:
        moves.append({"id": f"{s}-leaves", "do": "detach", "subscriber": s})
        moves.append(
            {
                "id": f"{s}-arrives",
                "do": "attach",
                "subscriber": s,
                "to": rng.choice(names),
                "after": [f"{s}-leaves"],
            }
        )
    moves += BROKER_MOVES[kind](rng, names, links)
    if kind == KINDS[2]:
        moves += [
            {"id": f"{s}-returns", "do": "attach", "subscriber": s, "to": b}
            for s, b in homes.items()
        ]
    return from_data(
        {
            "format": FORMAT,
            "name": f"large-{brokers}-{number}",
            "network": {"leaders": ["b1"], "links": links},
            "filters": {"f1": {"f1": 1}, "f2": {"f2": 1}},
            "subscribers": {
                s: {"at": b, "filters": ["f1"] if s != f"s{SUBSCRIBERS}" else []}
                for s, b in homes.items()
            },
            "publishers": {"p1": {"at": rng.choice(names)}},
            "events": {
                f"e{k}": {"from": "p1", "attributes": {"f1": 1, "f2": 1}}
                for k in range(1, EVENTS + 1)
            },
            "start": {"subscriptions": "settled"},
            "moves": moves,
            "free": {"publish": EVENTS},
        },
        "large",
    )


def migrations(rng: Random, names: list[str], count: int) -> Moves:
    """Return migrations between random brokers; some may never be enabled."""
    pairs = [rng.sample(names, 2) for _ in range(count)]
    return [
        {"id": f"move-{k}", "do": "migrate", "broker": b, "to": to}
        for k, (b, to) in enumerate(pairs)
    ]


def cuts_and_merges(rng: Random, names: list[str], links: list[list[str]]) -> Moves:
    """Return two link failures, up to three merges, and two migrations."""
    cut = rng.sample(links, 2)
    moves: Moves = [
        {"id": f"cut-{k}", "do": "link-down", "link": link} for k, link in enumerate(cut)
    ]
    pairs = [
        (cut[0][1], rng.choice(names)),
        (cut[1][1], rng.choice(names)),
        tuple(rng.sample(names, 2)),
    ]
    moves += [
        {"id": f"merge-{k}", "do": "merge", "broker": u, "to": v}
        for k, (u, v) in enumerate(pairs)
        if u != v
    ]
    return moves + migrations(rng, names, 2)


def crashes(rng: Random, names: list[str], links: list[list[str]]) -> Moves:
    """Two brokers crash and come back elsewhere."""
    moves: Moves = []
    for b in rng.sample(names, 2):
        to = rng.choice([other for other in names if other != b])
        moves += [{"id": f"{b}-crashes", "do": "crash", "broker": b, "state": "durable"}]
        moves += [
            {
                "id": f"{b}-returns",
                "do": "migrate",
                "broker": b,
                "to": to,
                "after": [f"{b}-crashes"],
            }
        ]
    return moves + migrations(rng, names, 1)


BROKER_MOVES: dict[str, Callable[[Random, list[str], list[list[str]]], Moves]] = {
    KINDS[0]: lambda rng, names, links: migrations(rng, names, 4),
    KINDS[1]: cuts_and_merges,
    KINDS[2]: crashes,
}


class FirstViolationSampler(Sampler):
    """A sampler that stops at the first violation."""

    def record(self, run: Run) -> None:
        super().record(run)
        if self.counterexamples:
            raise StopSampling


def search_all(scenarios: list[Scenario], contender: str, examples: int) -> dict[str, int]:
    """Return the numbers of failing scenarios, runs, steps and distinct states."""
    protocol, _, readings = contender.partition(":")
    total = Counter[str]()
    for scenario in scenarios:
        system = load(scenario, protocol=protocol, readings=readings or None)
        model = system.with_model(lambda model: model)
        model = replace(
            model,
            properties=tuple(prop for prop in model.properties if PROPERTIES[prop.name].required),
        )
        sampler = FirstViolationSampler(model, examples=examples, max_steps=MAX_STEPS)
        run_strategy(sampler, SamplingOptions("swarm"))
        for name, hit in sampler.counterexamples.items():
            trace = build_trace(system, model, hit.counterexample, name, engine="swarm")
            assert name != NO_EXCEPTION, trace
            assert trace.violation == hit.counterexample.violation
        total.update(
            {"networks": 1, "failing": bool(sampler.counterexamples), "runs": sampler.run_count}
        )
        total.update({"steps": sampler.steps, "states": len(sampler.graph.nodes)})
        if sampler.counterexamples:
            print(
                f"{scenario.name} {contender}: {', '.join(sorted(sampler.counterexamples))}",
                flush=True,
            )
    return dict(total)


def rows(networks: int, examples: int, contenders: tuple[str, ...]) -> Iterator[dict[str, Any]]:
    """Yield the results for each size and kind of network."""
    for brokers in SIZES:
        for kind in KINDS:
            scenarios = [network(brokers, kind, number) for number in range(networks)]
            totals = {
                contender: search_all(scenarios, contender, examples) for contender in contenders
            }
            yield {
                "brokers": brokers,
                "subscribers": SUBSCRIBERS,
                "events": EVENTS,
                "budget": kind,
                "found": totals,
            }


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--networks", type=int, default=20, metavar="N")
    parser.add_argument("--examples", type=int, default=50, metavar="N")
    parser.add_argument("--protocol", action="append", metavar="P[:READINGS]")
    parser.add_argument("--keep", action="store_true")
    options = parser.parse_args()
    finished: list[dict[str, Any]] = []
    for row in rows(options.networks, options.examples, tuple(options.protocol or CONTENDERS)):
        finished.append(row)
        print(f"{row['brokers']} brokers, {row['budget']}: {row['found']}", flush=True)
        if options.keep:
            record = {
                "networks": options.networks,
                "examples": options.examples,
                "longest": MAX_STEPS,
                "rows": finished,
            }
            RESULTS.write_text(json.dumps(record, indent=1) + "\n", encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main())
