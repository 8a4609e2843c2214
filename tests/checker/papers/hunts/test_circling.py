"""On acknowledged links, a measurement ends a wait early only if it could achieve nothing more."""

import pytest

from roamcheck.checker.delivery import KINDS, Workload
from roamcheck.checker.papers.families.hunt import make_hunt
from roamcheck.checker.papers.hunts import delivery
from roamcheck.checker.papers.hunts.circling import CircleWatch, without_lines
from roamcheck.checker.papers.hunts.delivery import CONVERGED, LossyRun, universe_of
from roamcheck.checker.papers.hunts.hunter import Hunter

WORKLOAD = Workload(range(5, 6), range(1, 2), range(6, 7), range(4, 5), KINDS)
PINGING = """
from dataclasses import dataclass, replace

from roamcheck import variant
from roamcheck.spec.algorithms import alg1_mobile_clients as alg1
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Broker


@dataclass(frozen=True)
class Counting(Broker):
    seen: int = 0


@dataclass(frozen=True)
class Ping:
    hops: int = 0


def on_pub(i, z, m, rules):
    i, sends = alg1.on_pub(i, z, m, rules)
    pings = [(b, Ping()) for b in i.neighbours if z in i.publishers] * {copies}
    return Reaction(i, (*sends, *pings))


def on_ping(i, z, m, rules):
    return {answer}


protocol = variant(
    "mft-pubsub", replace={{alg1.on_pub: on_pub}}, handlers={{Ping: on_ping}}, broker=Counting
)
"""


def finished_runs(protocol, workload, rate, seeds):
    hunt = make_hunt(
        protocol=protocol,
        brokers=workload.brokers,
        properties=[CONVERGED],
        reading={"acknowledged-links": "on"},
        assumptions={"radio": "silent"},
        losses=0,
    )
    hunter = Hunter(hunt, scenario=universe_of(workload))
    with hunter.guarded():
        runs = [LossyRun(hunter, workload, seed, rate) for seed in seeds]
        return [(run, run.counts()) for run in runs]


@pytest.mark.parametrize("rate", [0, 0.2])
def test_after_an_endless_verdict_no_node_changes_and_the_traffic_goes_on(monkeypatch, rate):
    """The oracle is the run itself, which here waits until its limit on steps."""
    is_endless, await_rest = CircleWatch.is_endless, LossyRun.await_rest
    verdicts = []
    confirmed = []

    def record_only(watch, enabled):
        if not verdicts and is_endless(watch, enabled):
            verdicts.append({name: without_lines(node.own) for name, node in watch.nodes.items()})
        return False

    def wait_and_compare(run, position):
        await_rest(run, position)
        if verdicts:
            nodes = verdicts.pop()
            assert run.enabled
            assert nodes == {name: without_lines(run.slots[name].own) for name in nodes}
            confirmed.append(position)

    cut = finished_runs("mft-pubsub", WORKLOAD, rate, range(8))
    monkeypatch.setattr(CircleWatch, "is_endless", record_only)
    monkeypatch.setattr(LossyRun, "await_rest", wait_and_compare)
    whole = finished_runs("mft-pubsub", WORKLOAD, rate, range(8))
    assert confirmed
    assert [counts.restless for _, counts in cut] == [counts.restless for _, counts in whole]
    assert 5 * sum(run.length for run, _ in cut) < sum(run.length for run, _ in whole)


@pytest.mark.parametrize(
    ("answer", "copies", "restless"),
    [
        ("Reaction(replace(i, seen=i.seen + 1), ((z, m),) * (i.seen < 40))", 1, False),
        ("Reaction(i, ((z, Ping(m.hops + 1)),) * (m.hops < 80))", 1, False),
        ("Reaction(i)", 60, False),
        ("Reaction(i, ((z, m),))", 1, True),
        ("Reaction(i, ((z, m),) * 2)", 1, True),
    ],
    ids=["a broker counts", "the message counts", "many copies", "an echo", "a storm"],
)
def test_only_endless_traffic_is_cut_short(monkeypatch, tmp_path, answer, copies, restless):
    monkeypatch.setattr(delivery, "FIRST_WATCHED_PASS", 1)
    path = tmp_path / "pinging.py"
    path.write_text(PINGING.format(answer=answer, copies=copies))
    workload = Workload(range(2, 3), range(1, 2), range(1), range(1, 2), KINDS)
    ((run, counts),) = finished_runs(str(path), workload, 0, [0])
    assert (counts.restless, counts.delivered) == (restless, 1)
    assert (run.length < 100) == restless
