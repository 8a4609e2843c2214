"""A hunt finds faults that no small network has: each variant here has a fixed capacity."""

import pytest

from roamcheck import variant
from roamcheck.checker.papers.families.hunt import make_hunt
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.spec.algorithms import alg4_timestamped_clients as stamped
from roamcheck.spec.messages import Turn
from roamcheck.spec.repaired import mftr_alg1_turns as turns
from roamcheck.spec.repaired import mftr_alg3_filters as filters
from roamcheck.spec.rules import Reaction
from support.tables import sample


def names_24_targets(e, y, targets):
    return turns.pub(e, y, sorted(targets)[:24])


def turns_20_subscribers(i, z, m, rules):
    return turns.on_turn(i, z, Turn(m.turned[:20]), rules)


def floods_to_16_neighbours(i, z, m, rules):
    i, sends = filters.on_change(i, z, m, rules)
    return Reaction(i, sends[:16])


def travels_20_hops(i, z, m, rules):
    return stamped.on_sub(i, z, m, rules) if m.h <= 20 else Reaction(i)


def repair_with(original, replacement):
    return {"protocol": variant("mft-pubsub-r", replace={original: replacement})}


FAULTS = {  # the options of the hunt, and the property that fails
    "many targets": (repair_with(turns.pub, names_24_targets), "delivered"),
    "many reversals": (repair_with(turns.on_turn, turns_20_subscribers), "arrow"),
    "high degree": (repair_with(filters.on_change, floods_to_16_neighbours), "routing-converged"),
    # Only the published protocol counts hops, and it is correct only while nothing migrates.
    "long path": (
        {
            "protocol": variant("mft-pubsub", replace={stamped.on_sub: travels_20_hops}),
            "kinds": ["subscribe"],
        },
        "routing-converged",
    ),
}


def first_failure(options, brokers, seeds):
    hunter = Hunter(make_hunt(brokers=brokers, moves=range(6, 7), strategy="swarm", **options))
    with hunter.guarded():
        return next((run.failure for run in map(hunter.run, range(seeds)) if run.failure), None)


@pytest.mark.parametrize("fault", sample(FAULTS, rows=3))
def test_only_a_hunt_of_large_networks_finds_the_fault(fault):
    options, violated = FAULTS[fault]
    options = {**options, "properties": [violated]}  # another one may fail first
    assert first_failure(options, brokers=range(2, 7), seeds=30) is None
    failure = first_failure(options, brokers=range(32, 33), seeds=1_000)
    assert failure is not None
    assert failure.property == violated
