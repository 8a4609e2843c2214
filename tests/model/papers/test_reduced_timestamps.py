"""`timestamp-bound` costs a reduced search few states, and keeps its verdict.

`compiled/tables/stubborn.py` has the argument. A violation may be brief, since it ends once the
subscriber sends its next message.
"""

from collections import Counter
from dataclasses import replace
from random import Random

import numpy as np
import pytest

from roamcheck import check, load, variant
from roamcheck.checker.engines.compiled import engine
from roamcheck.checker.engines.compiled.tables.stubborn import Reduction
from roamcheck.model.interface import PropertyKind
from roamcheck.spec.algorithms import clients
from roamcheck.spec.messages import Filters, Sub
from roamcheck.spec.repaired import mftr_alg3_filters
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send

NAME = "timestamp-bound"
REPAIR = "mft-pubsub-r"
DETACH = {"do": "detach", "subscriber": "s0"}
ATTACH = {"do": "attach", "subscriber": "s0", "to": "b1"}
UNSUBSCRIBE = {"do": "unsubscribe", "subscriber": "s0", "filter": "f"}
SUBSCRIBE = {"do": "subscribe", "subscriber": "s0", "filter": "g"}
MIGRATE = {"do": "migrate", "broker": "b3", "to": "b1"}


@pytest.fixture(autouse=True)
def always_reduce(monkeypatch):
    monkeypatch.setattr(engine, "is_reduction_worthwhile", lambda attempt: True)


def fan_out(subscribers, homes, moves=(), links="queued"):
    """Return a scenario in which one event goes to all subscribers, while `moves` are made."""
    chain = [
        {**move, "id": f"m{n}", "after": [f"m{n - 1}"] if n else []} for n, move in enumerate(moves)
    ]
    return {
        "network": {"leaders": ["b1"], "links": [["b1", "b2"], ["b2", "b3"]]},
        "filters": {"f": {"topic": 1}, "g": {"topic": 2}},
        "subscribers": {
            f"s{n}": {"at": homes[n % len(homes)], "filters": ["f"]} for n in range(subscribers)
        },
        "publishers": {"p": {"at": "b1"}},
        "events": {"e": {"from": "p", "attributes": {"topic": 1}}},
        "start": {"subscriptions": "settled"},
        "assume": {"client-links": links},
        "moves": [{"id": "publish", "do": "publish", "event": "e"}, *chain],
    }


def search(system, reduce, change=lambda model: model):
    builder = system.select([NAME]).builder()
    result = builder.with_model(lambda m: engine.explore(change(m), workers=1, reduce=reduce))
    assert result.complete
    return result


def compared(system, change=lambda model: model):
    """Require the same verdict with and without reduction, and return its name."""
    full, reduced = (search(system, reduce, change) for reduce in (False, True))
    assert type(reduced.verdicts[NAME]) is type(full.verdicts[NAME]), "verdicts differ"
    return type(full.verdicts[NAME]).__name__


def test_a_default_check_of_sixteen_subscribers_is_small():
    result = check(load(fan_out(16, ["b3"]), protocol=REPAIR))
    assert result.ok
    assert result.stats.states < 100


@pytest.mark.parametrize("protocol", ["mft-pubsub", "mft-pubsub-2023", REPAIR])
@pytest.mark.parametrize("moves", [[], [DETACH, UNSUBSCRIBE, ATTACH], [MIGRATE]])
def test_the_property_adds_few_states(protocol, moves):
    system = load(fan_out(10, ["b3", "b2"], moves), protocol=protocol, world="ideal")
    without = search(system, True, lambda model: replace(model, properties=()))
    assert search(system, True).counts.states <= 2 * without.counts.states


def random_scenario(seed):
    rng = Random(seed)
    chains = [
        [SUBSCRIBE, UNSUBSCRIBE],
        [DETACH, ATTACH, SUBSCRIBE],
        [DETACH, UNSUBSCRIBE, ATTACH],
        [SUBSCRIBE, DETACH, UNSUBSCRIBE, ATTACH],
        [SUBSCRIBE, MIGRATE],
    ]
    homes = rng.choices(["b2", "b3"], k=2)
    return fan_out(2, homes, chains[seed % len(chains)], rng.choice(["queued", "instant"]))


@pytest.mark.parametrize(
    ("protocol", "mutant"),
    [
        ("mft-pubsub", "tr19-4-l2-stamp-ahead"),
        ("mft-pubsub", "tr19-4-l8-hop-not-counted"),
        ("mft-pubsub", "tr19-4-l14-hop-not-counted"),
        (REPAIR, "mftr-3-l70-number-ahead"),
    ],
)
def test_mutants_keep_their_verdicts(protocol, mutant):
    systems = (
        load(random_scenario(seed), protocol=protocol, mutant=mutant, world="ideal")
        for seed in range(5)
    )
    assert "Violated" in [*map(compared, systems)]


def forwards_ahead(i, s, m, rules):
    """Forward a change with the next number, and make the subscriber use that number soon."""
    i, sends = mftr_alg3_filters.on_change_of_subscriber(i, s, m, rules)
    ahead = [Send(to, replace(each, t=each.t + 1)) for to, each in sends if m.t == 2]
    return Reaction(i, (*ahead, Send(s, Filters(("g",)))) if m.t == 2 else sends)


AHEAD = variant(REPAIR, replace={mftr_alg3_filters.on_change_of_subscriber: forwards_ahead})


def test_a_variant_keeps_its_brief_violation():
    assert compared(load(fan_out(2, ["b3"], [SUBSCRIBE]), protocol=AHEAD)) == "Violated"


def forgets_its_number(s, m, rules):
    return clients.ClientReaction(replace(s, sent=0))


def test_a_users_subscriber_may_lower_its_number():
    protocol = variant(REPAIR, replace={clients.on_filters: forgets_its_number})
    system = load(fan_out(2, ["b3"], [DETACH, ATTACH]), protocol=protocol, world="ideal")
    assert compared(system) == "Violated"
    (prop,) = system.select([NAME]).builder().with_model(lambda model: model.properties)
    assert prop.kind is PropertyKind.EVERY_STATE
    assert not any(each.rising_limit for each in prop.predicates)


def with_race(seed):
    """Return what adds to the first state two early SUBs, and a FILTERS that makes s0 catch up."""
    rng = Random(seed)
    channels = rng.sample(["b1→b2", "b3→b2", "b2→b3"], 2)
    added = dict.fromkeys(channels, Sub("g", "s0", rng.choice([1, 2, 2, 3]), 1))
    added["b3→s0"] = Filters(())

    def change(model):
        state = [*model.initial_states[0]]
        for name, message in added.items():
            state[model.layout.index(name)] = (message,)
        return replace(model, initial_states=(tuple(state),))

    return change


def race_verdicts():
    # Without a publisher, nothing else touches s0, so its answer can go first.
    scenario = fan_out(2, ["b3"]) | {"publishers": {}, "events": {}, "moves": []}
    system = load(scenario, protocol="mft-pubsub", world="ideal")
    return Counter(compared(system, with_race(seed)) for seed in range(12))


def test_unreachable_states_keep_their_verdicts():
    assert race_verdicts().keys() == {"Holds", "Violated"}


def test_the_comparison_fails_if_a_step_that_counts_may_go_first(monkeypatch):
    def never(self, tables):
        return np.zeros(len(tables.patches.items), bool)

    monkeypatch.setattr(Reduction, "raises_limit", never)
    with pytest.raises(AssertionError, match="verdicts differ"):
        race_verdicts()
