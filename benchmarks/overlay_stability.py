"""Count the radio simulations whose overlay becomes stable once all nodes stand still.

    python benchmarks/overlay_stability.py

Nodes move at 2 m/s until publishing ends. A run is stable if no node changes or reopens the link
to its next hop between 120 and 200 s after that.
"""

from __future__ import annotations

from dataclasses import replace

from roamcheck.app.cli.commands.papers.radio_simulation import parse_readings
from roamcheck.simulator.radio.experiment import Experiment
from roamcheck.simulator.radio.parameters import CONFIGURATIONS, RadioParameters
from roamcheck.spec.readings import REPAIRED

SEEDS = 10
SETTLING_SECONDS = 120


def is_stable(configuration: str, seed: int) -> bool:
    world = RadioParameters()
    readings = parse_readings(REPAIRED, "printed", {"next-hop": "patient"})
    run = Experiment(CONFIGURATIONS[configuration], REPAIRED, readings, world, seed)
    run.advance(world.publishes)
    run.mobility.world = replace(world, speed=0)
    run.advance(SETTLING_SECONDS)
    attachments = len(run.history)
    run.advance(world.lasts)
    return len(run.history) == attachments


def main() -> None:
    for configuration in ("C2", "C4", "C8", "C16"):
        stable = sum(is_stable(configuration, seed) for seed in range(SEEDS))
        print(f"{configuration}: {stable} of {SEEDS} stable", flush=True)


if __name__ == "__main__":
    main()
