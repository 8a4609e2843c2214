"""The repair's handlers follow the abstract protocol in scenarios that no one has chosen."""

import random
from dataclasses import replace

import pytest

from roamcheck.checker.papers.proofs.unbounded import subscriber_steps
from roamcheck.checker.papers.proofs.unbounded.refinement_check import check_refinement
from roamcheck.model.papers.scenario import from_data

MOVES = 9
RACES = 5  # at most this many moves do not wait for a rest, which keeps the search small


def random_moves(rng, brokers, filters, wants, at):
    """Yield a sequence of moves in which each is possible after the one before."""
    is_linked = True  # whether the last two brokers are
    while True:
        kind = rng.choices(["roam", "change", "link", "crash"], weights=[8, 7, 4, 1])[0]
        if kind == "roam" and at:
            at = None
            yield {"do": "detach", "subscriber": "s1"}
        elif kind == "roam":
            at = rng.choice(brokers)
            yield {"do": "attach", "subscriber": "s1", "to": at}
        elif kind == "change":
            f = rng.choice(filters)
            wants = wants ^ {f}
            do = "subscribe" if f in wants else "unsubscribe"
            yield {"do": do, "subscriber": "s1", "filter": f}
        elif not is_linked:
            is_linked = True
            joiner, host = rng.sample(brokers[-2:], 2)
            yield {"do": "merge", "broker": joiner, "to": host}
        elif kind == "link":
            is_linked = False
            yield {"do": "link-down", "link": brokers[-2:]}
        else:
            is_linked = False
            at = None if at == brokers[-1] else at
            yield {"do": "crash", "broker": brokers[-1], "state": "durable"}


def random_scenario(seed):
    """Return a line of brokers, on which one subscriber roams and changes its filters."""
    rng = random.Random(seed)
    brokers = ["b1", "b2", "b3"][: rng.choice([2, 2, 3])]
    filters = ["f1", "f2", "f3"][: rng.choice([1, 2, 2, 3])]
    wants = {f for f in filters if rng.random() < 0.5}
    at = rng.choice([None, *brokers])
    source = random_moves(rng, brokers, filters, wants, at)
    moves = [next(source) for _ in range(MOVES - 1)]
    moves.insert(rng.randrange(MOVES), {"do": "publish", "event": "e1"})
    racing = rng.sample(range(MOVES), RACES)
    for n, move in enumerate(moves):
        move.update(id=f"m{n}", after=[f"m{n - 1}"] if n else [])
        if n not in racing:
            move["when"] = "quiescent"
    attributes = dict.fromkeys(rng.sample(filters, rng.randint(1, len(filters))), 1)
    data = {
        "format": "roamcheck-scenario/1",
        "name": f"random-{seed}",
        "network": {
            "brokers": brokers,
            "leaders": ["b1"],
            "links": [brokers[n : n + 2] for n in range(len(brokers) - 1)],
        },
        "filters": {f: {f: 1} for f in filters},
        "subscribers": {"s1": {"filters": sorted(wants), **({"at": at} if at else {})}},
        "publishers": {"p1": {"at": rng.choice(brokers[:-1])}},  # its broker never crashes
        "events": {"e1": {"from": "p1", "attributes": attributes}},
        "assume": {"client-links": rng.choice(["queued", "queued", "instant"])},
        "moves": moves,
    }
    if rng.random() < 0.5:
        data["start"] = {"subscriptions": "settled"}
    return from_data(data, data["name"])


@pytest.mark.parametrize("batch", range(2))
def test_the_handlers_follow_the_abstract_protocol(batch):
    seeds = range(30 * batch, 30 * (batch + 1))
    result = check_refinement(scenarios=map(random_scenario, seeds))
    assert result.mismatch is None, "\n".join(result.mismatch.lines())
    assert result.divergence is None
    assert result.scenarios == len(seeds)
    assert result.passed, result.unfinished  # so the batch takes every step that a scenario can


def test_random_scenarios_expose_a_rule_that_the_abstract_subscriber_lacks(monkeypatch):
    step = subscriber_steps.receive_filters

    def repeats_only_without_a_version(s, t, h, k):
        if h == s.wants and not s.wants and t > 0:
            s.replies[t, h] -= 1
        else:
            step.effect(s, t, h, k)

    lacking = replace(step, effect=repeats_only_without_a_version)
    monkeypatch.setattr(subscriber_steps, "receive_filters", lacking)
    mismatch = check_refinement(scenarios=map(random_scenario, range(60))).mismatch
    assert mismatch.kind == "step"
    assert any("UNS" in line or "sequence number" in line for line in mismatch.differences)
