"""Partial-order reduction ignores how moves record rests, and must still give the same verdicts.

`compiled/tables/stubborn.py` has the argument. The reduction is forced on, since most of these
scenarios are too small for a check to try it.
"""

from collections import Counter
from dataclasses import replace
from random import Random

import pytest

from roamcheck import variant
from roamcheck.checker.engines.compiled import engine
from roamcheck.checker.papers.mutants import MUTANTS
from roamcheck.spec import rest
from roamcheck.spec.rest import REST_PROPERTIES
from support import cheats
from support.cheats import REPAIR
from support.rest_records import explore_twice

FRAMED = {"reading": {"acknowledged-links": "on"}}
DELIVERY_MUTANTS = [
    name
    for name, mutant in MUTANTS.items()
    if mutant.killed_by
    and mutant.killed_by.protocol == REPAIR
    and mutant.killed_by.property in (*REST_PROPERTIES, "routing-converged")
]
CHEATS = {
    "silent": {"protocol": cheats.SILENT},
    "clinging": {"protocol": cheats.CLINGING},
    "forgetful": {"protocol": cheats.FORGETFUL},
    "echoing": {"protocol": cheats.ECHOING},
    "discarding": {"protocol": cheats.receiving(cheats.discards), **FRAMED},
    "late": {"protocol": cheats.receiving(cheats.acknowledges_late), **FRAMED},
}


@pytest.fixture(autouse=True)
def always_reduce(monkeypatch):
    monkeypatch.setattr(engine, "is_reduction_worthwhile", lambda attempt: True)


def random_scenario(seed, brokers, source=None, disturbances=1):
    """Return a scenario in which s1 changes a filter while events are published.

    Each disturbance is a partition, a crash, a roaming subscriber or a second event. The moves
    form chains, which interleave freely.
    """
    rng = Random(seed)
    names = [f"b{k + 1}" for k in range(brokers)]
    links = [[rng.choice(names[:k]), names[k]] for k in range(1, brokers)]
    has_filter = rng.random() < 0.5
    changes = ["unsubscribe", "subscribe"] if has_filter else ["subscribe", "unsubscribe"]
    changes = (changes * 2)[: rng.choice([1, 1, 2, 3])]
    chains = [
        [{"do": do, "subscriber": "s1", "filter": "f1"} for do in changes],
        [{"do": "publish", "event": "e1"}],
    ]
    parent, child = rng.choice(links)
    cut = {"do": "link-down", "link": [parent, child]}
    merge = {"do": "merge", "broker": child, "to": parent}
    detach = {"do": "detach", "subscriber": "s1"}
    attach = {"do": "attach", "subscriber": "s1", "to": rng.choice(names)}
    crash = {"do": "crash", "broker": rng.choice(names)}
    partition = [cut, merge][: rng.choice([1, 2, 2])]
    leaders = ["b1"]
    if rng.random() < 0.3:  # start with two trees, whose steps are independent
        links.remove([parent, child])
        leaders.append(child)
        partition = [merge]
    options = [
        partition,
        [{**crash, "state": rng.choice(["volatile", "volatile", "durable"])}],
        [detach, attach],
        [{"do": "publish", "event": "e2"}],
    ]
    chains += rng.sample(options, disturbances)
    if rng.random() < 0.3:
        chains = [chains.pop(rng.randrange(len(chains))) + chains.pop(0), *chains]
    moves = []
    for chain in chains:
        for k, move in enumerate(chain):
            after = [moves[-1]["id"]] if k else []
            when = "quiescent" if rng.random() < 0.1 else "any"
            moves.append({**move, "id": f"m{len(moves)}", "after": after, "when": when})
    return {
        "network": {"brokers": names, "leaders": leaders, "links": links},
        "filters": {"f1": {"f1": 1}, "f2": {"f2": 1}},
        "subscribers": {
            "s1": {"at": rng.choice(names), "filters": ["f1"] * has_filter},
            "s2": {"at": rng.choice(names), "filters": ["f2"]},
        },
        "publishers": {p: {"at": rng.choice(names)} for p in ("p1", "p2")},
        "events": {
            "e1": {"from": source or rng.choice(["p1", "p1", "s2"]), "attributes": {"f1": 1}},
            "e2": {"from": "p2", "attributes": {"f1": 1, "f2": 1}},
        },
        "start": {"subscriptions": "settled"},
        "assume": {"client-links": rng.choice(["instant", "instant", "queued"])},
        "moves": moves,
    }


def compare(cases):
    """Require equal verdicts and no smaller records. Count what the cases have shown.

    Each case is a scenario and the options of `load`.
    """
    seen = Counter()
    for scenario, options in cases:
        world = Random(repr(scenario)).choice(["ideal", "ideal", "real"])
        searches = explore_twice(scenario, world=world, **options)
        if searches is None:
            continue
        full, reduced = searches
        case = (scenario, world, options)
        assert reduced.result.complete
        assert reduced.result.reductions
        assert reduced.verdicts == full.verdicts, f"verdicts differ: {case}"
        assert reduced.covers(full), f"lost: {case}"
        seen["violated" if "Violated" in full.verdicts.values() else "holds"] += 1
        seen["halved"] += 2 * reduced.result.counts.states < full.result.counts.states
        seen["gained a rest"] += reduced.records != full.records
    return seen


def repair_cases(seeds):
    for seed in seeds:
        yield random_scenario(seed, 3 + seed % 4, None, 1 + (seed % 4 == 0)), {"protocol": REPAIR}


def mutant_cases(seeds):
    for seed in seeds:
        mutant = Random(seed).choice(DELIVERY_MUTANTS)
        yield random_scenario(seed, 3 + seed % 3), {"protocol": REPAIR, "mutant": mutant}


def cheat_cases(name, seeds):
    is_framed = "reading" in CHEATS[name]
    for seed in seeds:
        brokers = 2 + seed % 2 if is_framed else 3 + seed % 3
        scenario = random_scenario(seed, brokers, "s1" if name == "echoing" else None)
        if is_framed:  # an instant link has no acknowledgements
            scenario["assume"]["client-links"] = "queued"
        yield scenario, CHEATS[name]


def test_the_repair_keeps_its_verdicts():
    seen = compare(repair_cases(range(48)))
    assert seen["holds"] >= 24
    assert min(seen["halved"], seen["gained a rest"]) >= 4


def test_mutants_keep_their_verdicts():
    seen = compare(mutant_cases(range(100, 140)))
    assert min(seen["holds"], seen["violated"], seen["halved"]) >= 2


def test_the_printed_protocol_keeps_the_verdicts_of_all_its_properties():
    options = {"protocol": "mft-pubsub", "properties": ()}
    seen = compare((random_scenario(seed, 4 + seed % 3), options) for seed in range(300, 316))
    assert min(seen["holds"], seen["violated"], seen["gained a rest"]) >= 2


@pytest.mark.parametrize("name", CHEATS)
def test_variants_keep_their_verdicts(name):
    seen = compare(cheat_cases(name, range(200, 208)))
    assert seen["holds" if name in ("late", "forgetful") else "violated"], seen


# p1 is in a tree of its own, so the reduction lets s1's subscription settle before p1 publishes.
RACE = {
    "network": {"brokers": ["b1", "b2", "b3"], "leaders": ["b1", "b2"], "links": [["b2", "b3"]]},
    "filters": {"f1": {"f1": 1}},
    "subscribers": {"s1": {"at": "b3"}},
    "publishers": {"p1": {"at": "b1"}, "p2": {"at": "b2"}},
    "events": {"e1": {"from": "p1", "attributes": {"f1": 1}}},
    "start": {"subscriptions": "settled"},
    "assume": {"client-links": "instant"},
    "moves": [
        {"id": "m0", "do": "subscribe", "subscriber": "s1", "filter": "f1"},
        {"id": "m1", "do": "publish", "event": "e1", "after": ["m0"]},
    ],
}


def test_acknowledged_events_keep_their_verdicts_where_a_rest_is_gained():
    """The random scenarios with acknowledged client links gain none, so b1 crashes in isolation."""
    crash = {"id": "m2", "do": "crash", "broker": "b1", "state": "durable", "after": ["m0"]}
    scenario = {
        **RACE,
        "publishers": {"p1": {"at": "b2"}},
        "assume": {"client-links": "queued"},
        "moves": [*RACE["moves"], crash],
    }
    seen = compare((scenario, CHEATS[name]) for name in ("discarding", "late"))
    assert (seen["violated"], seen["holds"], seen["gained a rest"]) == (1, 1, 2)


def test_the_comparison_fails_if_a_rest_lifts_an_obligation(monkeypatch):
    def owed_unless_rested(s, e, b, rules):
        return s if s.known_since_rest else replace(s, owed_since_rest=(e,))

    cases = [(RACE, {"protocol": REPAIR})]
    assert compare(cases)["holds"]
    monkeypatch.setattr(rest, "after_publication", owed_unless_rested)
    with pytest.raises(AssertionError, match="verdicts differ"):
        compare(cases)


def left_after_a_rest(s1, p1):
    return p1.attached or bool(s1.known_since_rest)


def test_a_users_property_that_a_rest_satisfies_still_fails():
    leave = {"id": "m1", "do": "detach", "publisher": "p1", "after": ["m0"]}
    scenario = {**RACE, "moves": [RACE["moves"][0], leave]}
    protocol = variant(REPAIR, when_quiescent=[left_after_a_rest])
    for search in explore_twice(scenario, ["delivered", "left_after_a_rest"], protocol=protocol):
        assert search.verdicts["left_after_a_rest"] == "Violated"
