"""Summarize the papers' raw data: its medians, and its counts of PUB, REP and frames.

    python benchmarks/published_data.py MFTPubSub.sqlite
    python benchmarks/update_docs.py --only radio

The database is the raw data of Ugaitz Amozarrain and Mikel Larrea, from
github.com/ugaitz/MFTPubSubData. Writes benchmarks/results/published_data.json.
"""

from __future__ import annotations

import argparse
import json
import sqlite3
from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path
from statistics import mean, median
from typing import Any, NamedTuple

from roamcheck.simulator.radio.parameters import CONFIGURATIONS
from roamcheck.simulator.radio.published import MFT_PUBSUB

RESULTS = Path(__file__).parent / "results" / "published_data.json"
SOURCE = "Ugaitz Amozarrain and Mikel Larrea, github.com/ugaitz/MFTPubSubData"
SPEEDS = ("2", "10")  # m/s
# Only the rows of subscribers have a count of PUB.
COUNTS_QUERY = """
    SELECT simulationID, PUB, REP, MACSent FROM results JOIN simulation ON ID = simulationID
    WHERE algorithm = 'MFTPubSub' AND nodes = ? AND speed = ? AND PUB IS NOT NULL
"""
# A row per run. As in the simulation, the delay is the mean over all deliveries.
RUNS_QUERY = """
    SELECT 1.0 * sum(received) / sum(toReceive), sum(mtime * received) / sum(received)
    FROM results JOIN simulation ON ID = simulationID
    WHERE algorithm = ? AND nodes = ? AND speed = ? GROUP BY ID
"""
ALGORITHMS = {"mft-pubsub": "MFTPubSub", "aodv": "aodv"}  # their names in the database


class Counts(NamedTuple):
    """One subscriber's events in one run, by the message that brought them, and its frames."""

    pub: int
    rep: int
    sent: int


def count_nodes(name: str) -> int:
    sizes = CONFIGURATIONS[name]
    return sizes.brokers + sizes.subscribers + sizes.publishers


def published_medians(database: sqlite3.Connection) -> Iterator[dict[str, Any]]:
    """Yield each cell's median delivery rate and delay. A few runs dominate the mean delay."""
    for name, speed in MFT_PUBSUB:
        for protocol, algorithm in ALGORITHMS.items():
            runs = database.execute(RUNS_QUERY, (algorithm, count_nodes(name), speed)).fetchall()
            yield {
                "configuration": name,
                "speed": str(speed),
                "protocol": protocol,
                "rate": round(median(rate for rate, _ in runs), 6),
                "delay": round(median(delay for _, delay in runs), 6),
            }


def published_runs(database: sqlite3.Connection, name: str, speed: str) -> list[list[Counts]]:
    runs: dict[int, list[Counts]] = {}
    for run, *counts in database.execute(COUNTS_QUERY, (count_nodes(name), int(speed))):
        runs.setdefault(run, []).append(Counts(*counts))
    return list(runs.values())


def summarize(runs: Sequence[Sequence[Counts]]) -> dict[str, Any]:
    """Return statistics over the subscribers of all runs."""
    nodes = [node for run in runs for node in run]
    return {
        "pub": round(mean(node.pub for node in nodes), 2),
        "rep": round(mean(node.rep for node in nodes), 2),
        "sent": round(mean(node.sent for node in nodes), 2),
        "median_rep": median(node.rep for node in nodes),
        "without_rep": round(mean(node.rep == 0 for node in nodes), 4),
    }


def published_replays(database: sqlite3.Connection) -> Iterator[dict[str, Any]]:
    """Yield each cell's counts of events and frames."""
    for name in CONFIGURATIONS:
        for speed in SPEEDS:
            summary = summarize(published_runs(database, name, speed))
            yield {"configuration": name, "speed": speed, "published": summary}


def main() -> None:
    parser = argparse.ArgumentParser(description="Summarize the papers' raw data.")
    parser.add_argument("database", type=Path, help="MFTPubSub.sqlite")
    uri = parser.parse_args().database.resolve().as_uri()
    with closing(sqlite3.connect(f"{uri}?mode=ro", uri=True)) as database:
        medians = ",\n".join(map(json.dumps, published_medians(database)))
        replays = ",\n".join(map(json.dumps, published_replays(database)))
    text = f'{{"source": "{SOURCE}",\n"medians": [\n{medians}\n],\n"replays": [\n{replays}\n]}}\n'
    RESULTS.write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
