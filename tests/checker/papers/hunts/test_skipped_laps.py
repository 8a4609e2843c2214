"""To skip the repeated cycles of a circulating event changes no column of a run without loss."""

from math import inf

import pytest

from roamcheck.checker.delivery import KINDS, Workload
from roamcheck.checker.papers.families.hunt import make_hunt
from roamcheck.checker.papers.hunts import delivery
from roamcheck.checker.papers.hunts.delivery import CONVERGED, LossyRun, universe_of
from roamcheck.checker.papers.hunts.hunter import Hunter

WORKLOAD = Workload(range(5, 6), range(1, 2), range(6, 7), range(4, 5), KINDS)
SEEDS = range(8)

COUNTING = """
from dataclasses import dataclass, replace

from roamcheck import variant
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4
from roamcheck.spec.rules import Reaction, broadcast
from roamcheck.spec.state import Broker


@dataclass(frozen=True)
class Counting(Broker):
    seen: int = 0


@dataclass(frozen=True)
class Ping:
    pass


def on_mig(i, z, m, rules):
    i, sends = alg4.on_mig(i, z, m, rules)
    return Reaction(i, (*sends, *broadcast(i, None, Ping())))


def on_ping(i, z, m, rules):
    return Reaction(i) if i.seen == 40 else Reaction(replace(i, seen=i.seen + 1), ((z, m),))


protocol = variant(
    "mft-pubsub", replace={alg4.on_mig: on_mig}, handlers={Ping: on_ping}, broker=Counting
)
"""


def rows_and_skips(monkeypatch, protocol, rate):
    """Return each seed's columns, and how many of all the counted steps were never executed."""
    hunt = make_hunt(
        protocol=protocol,
        brokers=WORKLOAD.brokers,
        properties=[CONVERGED],
        assumptions={"radio": "detected"},
        losses=0,
    )
    hunter = Hunter(hunt, scenario=universe_of(WORKLOAD))
    take = LossyRun.take
    taken = []
    rows = []
    with monkeypatch.context() as patch, hunter.guarded():
        patch.setattr(LossyRun, "take", lambda *each: taken.append(take(*each)) or taken[-1])
        for seed in SEEDS:
            run = LossyRun(hunter, WORKLOAD, seed, rate)
            counts = run.counts()
            rows.append((run.length, run.moves, run.events, counts, run.gauge.far()))
    return rows, sum(row[0] for row in rows) - sum(taken)


@pytest.mark.parametrize(
    ("protocol", "rate", "skips"),
    [("mft-pubsub", 0, True), ("mft-pubsub", 0.01, False), ("counting.py", 0, None)],
)
def test_all_columns_are_as_if_every_lap_had_run(monkeypatch, tmp_path, protocol, rate, skips):
    """The variant ends each cycle late, by a counter that grows while the channels repeat."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "counting.py").write_text(COUNTING)
    rows, skipped = rows_and_skips(monkeypatch, protocol, rate)
    assert skips is None or bool(skipped) == skips
    monkeypatch.setattr(delivery, "FIRST_SNAPSHOT_PASS", inf)
    assert rows_and_skips(monkeypatch, protocol, rate) == (rows, 0)
