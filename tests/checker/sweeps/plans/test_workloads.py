"""The rates and moves that `sweep --brokers --loss` plans, and what a seed says of a variant."""

import pytest

from roamcheck import UsageError, variant
from roamcheck.checker.hunts.totals import RunFacts
from roamcheck.checker.sweeps.plans.hunts.delivery import make_workload, plain_rate, plan_delivery
from roamcheck.checker.sweeps.plans.scenarios.jobs import Axes
from roamcheck.spec.algorithms import alg6_bmig

SIZES = {"brokers": 2, "subscribers": 1, "moves": 1, "events": 1}


def test_a_rate_is_a_number_from_zero_to_below_one():
    assert [*map(plain_rate, (0, 0.99))] == [0.0, 0.99]
    for rate in 1, -0.1, False, "0.2":
        with pytest.raises(UsageError, match="expected a rate"):
            plain_rate(rate)


@pytest.mark.parametrize(
    ("bounds", "base", "kinds"),
    [
        ({}, "mft-pubsub", ("client-move", "migrate", "link-down", "merge")),
        ({}, "phoenix", ("client-move",)),
        ({"kinds": "merge,link-down"}, "mft-pubsub", ("link-down", "merge")),
        ({"kinds": "link-down"}, "mft-pubsub", ("link-down",)),
        ({"moves": "0-1", "kinds": "migrate"}, "mft-pubsub", ("migrate",)),
        ({"moves": 0}, "mft-pubsub", ()),
        ({"moves": 0}, "simple-routing", ()),
    ],
)
def test_the_kinds_of_move(bounds, base, kinds):
    assert make_workload(SIZES | bounds, [base]).kinds == kinds


def is_closer(broker, subscriber, hops, listed_hops, rules):
    return False


def test_a_seed_names_the_functions_of_a_variant_that_never_ran():
    protocol = variant("mft-pubsub", replace={alg6_bmig.is_closer: is_closer})
    plan = plan_delivery(Axes(protocols=(protocol,)), [0], range(1), SIZES | {"moves": 0})
    facts = RunFacts.from_text(plan.execute.seed_columns(0, seed=0)["gate_facts"])
    assert [each.subject for each in facts.unused] == [None, "is_closer"]


@pytest.mark.parametrize(("readings", "named"), [(None, "printed"), ("amended", "amended")])
def test_a_configuration_names_its_readings(readings, named):
    plan = plan_delivery(Axes(readings=(readings,)), [0], range(1), SIZES)
    assert [entry["readings"] for entry in plan.asked["configurations"]] == [named]
