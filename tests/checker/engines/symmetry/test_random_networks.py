"""Symmetry reduction against the full search, on seeded random networks."""

from random import Random

import pytest

from roamcheck import ModelError, check
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.model.interface import Disabled, fire
from roamcheck.nodes.values.identity import identity
from support.symmetric_networks import FEATURES, PLANTS, random_network
from support.tables import sample

SEEDS = range(len(FEATURES))


def outcome(result):
    assert result.stats.complete
    assert not result.disagreements
    return {name: result[name].cells()[:2] for name in result}, result.stats.depth


def counts(result):
    return result.stats.states, result.stats.transitions, result.stats.quiescent


@pytest.mark.parametrize("seed", sample(SEEDS, rows=2))
def test_both_engines_keep_verdicts_and_trace_lengths(seed):
    network = random_network(seed)
    full, reduced = check(network, reduce=False), check(network)
    compiled = check(network, max_memory=1 << 40, fingerprint_bits=64 << seed % 2)
    assert reduced.stats.reductions == compiled.stats.reductions == ("symmetry",)
    assert outcome(full) == outcome(reduced) == outcome(compiled)
    assert counts(reduced) == counts(compiled)
    assert reduced.stats.states < full.stats.states or full.stats.bounded
    assert not any("never happens" in text for text in {*reduced.warnings} - {*full.warnings})


@pytest.mark.parametrize("seed", sample(range(2 * len(FEATURES)), rows=14))
def test_built_in_steps_commute_with_every_generator(seed):
    def walk(model, compiler):
        def successors(state):
            results = (fire(model, step, state) for step in model.steps)
            return [after for after in results if not isinstance(after, Disabled)]

        rng, states = Random(seed), []
        for _ in range(25):
            state = rng.choice(states or model.initial_states)
            states = successors(state)
            for generator in compiler.automorphisms.values():
                expected = {identity(generator.state(after)) for after in states}
                assert expected == {*map(identity, successors(generator.state(state)))}

    system = NetworkSystem(random_network(seed), merges_dicts=True, symmetry_obstacle=None)
    system.builder().with_layout(walk)


@pytest.mark.parametrize("plant", sample(PLANTS, rows=1, seed=10))
def test_planted_asymmetry_is_refused_or_harmless(plant):
    refusals = []
    for seed in range(8):
        network = random_network(seed, plant)
        try:
            reduced = check(network, max_memory=1 << 40 if seed % 2 else None)
        except ModelError as error:
            refusals.append(str(error))
        else:
            assert outcome(reduced) == outcome(check(network, reduce=False)), seed
    assert refusals
    assert all("are not interchangeable" in text for text in refusals)
