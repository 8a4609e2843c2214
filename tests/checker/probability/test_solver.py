"""The solver for Markov decision processes, against exact fractions and closed forms."""

import random
from fractions import Fraction
from itertools import combinations, product

import networkx as nx
import numpy as np
import pytest

from roamcheck import native
from roamcheck.checker.probability.mdp import Mdp, end_components
from roamcheck.checker.probability.reachability import Reachability

GOAL, TRAP, START = range(3)


@pytest.fixture(params=["native", "python"])
def either_twin(request, monkeypatch):
    if request.param == "python":
        monkeypatch.setattr(native, "is_built", lambda: False)


def build(rows):
    """`rows` lists each state's choices as (delivered, lost, coin)."""
    choices = [(state, *choice) for state, row in enumerate(rows) for choice in row]
    return Mdp.from_choices(len(rows), *np.array(choices, int).reshape(-1, 4).T)


def reachability(rows):
    mdp = build(rows)
    return Reachability(mdp, START, np.arange(len(rows)) == GOAL, np.ones(len(mdp.coin), bool))


def random_rows(rng, states):
    """Most ways out are losses, so that small rates make the cycles stiff."""
    rows = [[], []]
    for _ in range(START, states):
        risk = rng.choice([GOAL, TRAP, TRAP, None, None])  # of every choice; else few are forced
        row = []
        for _ in range(rng.choice([1, 1, 2, 3])):
            delivered = rng.randrange(0 if rng.random() < 0.1 else START, states)
            lost = rng.choice([delivered, rng.randrange(states), rng.randrange(START, states)])
            row.append((delivered, lost if risk is None else risk, rng.randrange(2)))
        rows.append(row)
    return rows


def exact_hit(rows, rates):
    """Solve the Markov chain of every memoryless scheduler in fractions, and return the best."""
    best = Fraction(0)
    for scheduler in product(*rows[START:]):
        chain = {}
        for state, (delivered, lost, coin) in enumerate(scheduler, START):
            chain[state] = row = [Fraction(0)] * len(rows)
            row[delivered] += 1 - Fraction(rates[coin])
            row[lost] += Fraction(rates[coin])
        for state in reversed(range(START, len(rows))):
            row = chain.pop(state)
            leaves = 1 - row[state]
            row = [x / leaves if leaves and i != state else 0 for i, x in enumerate(row)]
            for other in chain.values():
                weight, other[state] = other[state], 0
                other[:] = [x + weight * y if y else x for x, y in zip(other, row, strict=True)]
        best = max(best, row[GOAL])
    return best


def assert_solves(problem, rates, hit, width=1e-9):
    for (lower, upper), exact in (
        (problem.greatest_hit(rates), hit),
        (problem.least_miss(rates), 1 - hit),
    ):
        assert 0 <= lower <= exact <= upper <= 1
        assert upper - lower <= (0 if exact in (0, 1) else width * upper + 1e-279)


@pytest.mark.parametrize("rates", [(0.5, 0.1), (1e-9, 3e-9), (0.999999, 1e-30), (1e-200, 0.01)])
def test_random_mdps_agree_with_exact_fractions(rates, either_twin):
    rng = random.Random(str(rates))
    inexact = 0
    while inexact < 5:
        rows = random_rows(rng, rng.randint(3, 7))
        hit = exact_hit(rows, rates)
        assert_solves(reachability(rows), rates, hit)
        inexact += 0 < hit < 1


def test_end_components_are_the_maximal_sets_that_can_be_toured(either_twin):
    rng = random.Random(1)
    for _ in range(60):
        mdp = build(random_rows(rng, 7))
        allowed = np.array([rng.random() < 0.9 for _ in mdp.coin])
        choices = np.column_stack([mdp.source, mdp.delivered, mdp.lost]).tolist()
        expected = np.zeros(len(choices), bool)
        components = []
        for size in range(5, 0, -1):
            for states in map(set, combinations(range(START, 7), size)):
                inside = [i for i, c in enumerate(choices) if allowed[i] and states.issuperset(c)]
                if {choices[i][0] for i in inside} != states or expected[inside].any():
                    continue
                edges = [(choices[i][0], target) for i in inside for target in choices[i][1:]]
                if nx.is_strongly_connected(nx.DiGraph(edges)):
                    components.append(sorted(states))
                    expected[inside] = True
        label, stays = end_components(mdp, allowed)
        found = [np.flatnonzero(label == i).tolist() for i in range(label.max() + 1)]
        assert sorted(found) == sorted(components)
        assert stays.tolist() == expected.tolist()
