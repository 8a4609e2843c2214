"""Measure the protocols' traffic between brokers on the bundled scenarios.

    python benchmarks/costs.py [--schedules N] [--keep]

Each lossless scenario that all protocols support runs under the same N random schedules, until no
step is enabled or for 400 steps. The means are printed; --keep writes them to
benchmarks/results/costs.json.

An item is a name, a number or a bit. A message takes one byte for its kind, one per list and two
per item. An event counts as its number, without payload. Auxiliary fields count nothing.
"""

from __future__ import annotations

import argparse
import json
import random
import sys
from collections import Counter
from pathlib import Path
from typing import Any

from roamcheck.checker.papers.config import ScenarioConfig, make_config
from roamcheck.checker.papers.scenario_files import bundled_scenarios, load_scenario
from roamcheck.model.interface import Disabled, Model, State, fire
from roamcheck.model.papers.encoding import is_omitted
from roamcheck.model.papers.scenario import Scenario
from roamcheck.spec.messages import EVENT_MESSAGES, Message, Pub

ROOT = Path(__file__).parent.parent
RESULTS = ROOT / "benchmarks" / "results" / "costs.json"
CONTENDERS = ("mft-pubsub:printed", "mft-pubsub:amended", "mft-pubsub-r:printed")
STEPS = 400


def items_and_lists(value: Any) -> tuple[int, int]:
    """Return the numbers of scalar items and of lists in a part of a message."""
    if not isinstance(value, tuple):
        return 1, 0
    inner = [items_and_lists(part) for part in value]
    return sum(items for items, _ in inner), sum(lists for _, lists in inner) + (
        not hasattr(value, "_fields")
    )


def message_size(message: Message) -> tuple[int, int]:
    """Return a message's size in items and in bytes."""
    parts = (
        (message.event,)
        if isinstance(message, Pub)
        else tuple(
            getattr(message, name)
            for name in message.__dataclass_fields__
            if not is_omitted(message, name)
        )
    )
    counted = [items_and_lists(part) for part in parts]
    items = sum(n for n, _ in counted)
    return items, 1 + sum(n for _, n in counted) + 2 * items


def config_for(scenario: Scenario, contender: str) -> ScenarioConfig:
    protocol, _, readings = contender.partition(":")
    return make_config(scenario, protocol=protocol, readings=readings, world="ideal")


def run(model: Model, brokers: frozenset[str], rng: random.Random) -> Counter[str]:
    """Run one random schedule, and return the traffic between the brokers."""
    links = [
        slot
        for slot, spec in enumerate(model.layout.slots)
        if {*spec.name.split("→")} <= brokers and "→" in spec.name
    ]
    state, sent = model.initial_states[0], Counter[str]()
    for _ in range(STEPS):
        order = [*model.steps]
        rng.shuffle(order)
        for step in order:
            after = fire(model, step, state)
            if not isinstance(after, Disabled):
                break
        else:
            return sent
        for slot in links:
            for message in appended(state, after, slot):
                items, size = message_size(message)
                category = "events" if isinstance(message, EVENT_MESSAGES) else "control"
                sent.update(
                    {
                        f"{category}-messages": 1,
                        f"{category}-items": items,
                        f"{category}-bytes": size,
                    }
                )
        state = after
    sent["cut-off"] = 1
    return sent


def appended(before: State, after: State, slot: int) -> tuple[Message, ...]:
    """Return the messages that a step added to a channel; it may also have removed one or all."""
    old, new = before[slot], after[slot]
    assert isinstance(old, tuple)
    assert isinstance(new, tuple)
    if old == new:
        return ()
    removed = next(k for k in (0, 1, len(old)) if new[: len(old) - k] == old[k:])
    return new[len(old) - removed :]


def mean_traffic(scenario: Scenario, schedules: int) -> dict[str, dict[str, float]] | None:
    """Return each contender's mean traffic, or None for a lossy or unsupported scenario."""
    configs = {contender: config_for(scenario, contender) for contender in CONTENDERS}
    if scenario.assume.radio != "reliable" or any(
        config.why_not_applicable() for config in configs.values()
    ):
        return None
    means = {}
    for contender, config in configs.items():
        model, total = config.model(), Counter[str]()
        for seed in range(schedules):
            total += run(model, frozenset(scenario.brokers), random.Random(seed))
        means[contender] = {name: round(n / schedules, 3) for name, n in sorted(total.items())}
    return means


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--schedules", type=int, default=40, metavar="N")
    parser.add_argument("--keep", action="store_true")
    options = parser.parse_args()
    rows = {}
    for scenario in map(load_scenario, bundled_scenarios()):
        means = mean_traffic(scenario, options.schedules)
        if means is not None:
            rows[scenario.name] = means
            cells = (
                f"{contender} {mean.get('control-messages', 0):.1f} +"
                f" {mean.get('events-messages', 0):.1f}"
                for contender, mean in means.items()
            )
            print(f"{scenario.name}: {', '.join(cells)}", flush=True)
    if options.keep:
        results = {"schedules": options.schedules, "steps": STEPS, "scenarios": rows}
        RESULTS.write_text(json.dumps(results, indent=1) + "\n", encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main())
