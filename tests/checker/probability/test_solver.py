"""The solver for Markov decision processes, against exact fractions and closed forms."""

import random
from fractions import Fraction
from itertools import combinations, product

import networkx as nx
import numpy as np
import pytest

from roamcheck.checker.probability import mdp as graphs
from roamcheck.checker.probability import reachability as solver
from roamcheck.checker.probability.mdp import Mdp, end_components
from roamcheck.checker.probability.reachability import Reachability, SolveInterrupted

GOAL, TRAP, START = range(3)


def go_on():
    """Poll without ever interrupting."""


def build(rows):
    """`rows` lists each state's choices as (delivered, lost, rate_index)."""
    choices = [(state, *choice) for state, row in enumerate(rows) for choice in row]
    return Mdp.from_choices(len(rows), *np.array(choices, int).reshape(-1, 4).T)


def reachability(rows):
    mdp = build(rows)
    return Reachability(
        mdp, START, np.arange(len(rows)) == GOAL, np.ones(len(mdp.rate_index), bool)
    )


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
        for state, (delivered, lost, rate_index) in enumerate(scheduler, START):
            chain[state] = row = [Fraction(0)] * len(rows)
            row[delivered] += 1 - Fraction(rates[rate_index])
            row[lost] += Fraction(rates[rate_index])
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
        (problem.greatest_hit(rates, go_on), hit),
        (problem.least_miss(rates, go_on), 1 - hit),
    ):
        assert 0 <= lower <= exact <= upper <= 1
        assert upper - lower <= (0 if exact in (0, 1) else width * upper + 1e-279)


@pytest.mark.parametrize("rates", [(0.5, 0.1), (1e-9, 3e-9), (0.999999, 1e-30), (1e-200, 0.01)])
def test_random_mdps_agree_with_exact_fractions(rates):
    rng = random.Random(str(rates))
    inexact = 0
    while inexact < 5:
        rows = random_rows(rng, rng.randint(3, 7))
        hit = exact_hit(rows, rates)
        assert_solves(reachability(rows), rates, hit)
        inexact += 0 < hit < 1


def test_end_components_are_the_maximal_sets_that_can_be_toured():
    rng = random.Random(1)
    for _ in range(60):
        mdp = build(random_rows(rng, 7))
        allowed = np.array([rng.random() < 0.9 for _ in mdp.rate_index])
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


@pytest.mark.parametrize("rates", [(1e-3, 0.5), (1e-9, 3e-9), (0.999999, 1e-30)])
def test_bisection_alone_is_sound(rates, monkeypatch):
    monkeypatch.setattr(solver, "solve_scc", lambda *_: False)
    monkeypatch.setattr(solver, "PATIENCE", 1)
    monkeypatch.setattr(solver, "LAST_PATIENCE", 10)
    rng = random.Random(2)
    for _ in range(30):
        rows = random_rows(rng, rng.randint(4, 7))
        assert_solves(reachability(rows), rates, exact_hit(rows, rates), width=1)


def walk(positions, phases=1, rate_indices=(0,)):
    """A delivery leads up, a loss down. Waiting changes the phase; position 0 is the start."""

    def state(position, phase):
        if 0 <= position < positions:
            return START + position * phases + phase % phases
        return TRAP if position < 0 else GOAL

    rows = [[], []]
    for i, phase in product(range(positions), range(phases)):
        wait = state(i, phase + 1)
        rows.append(
            [
                (wait, wait, 0),
                *((state(i + 1, phase), state(i - 1, phase), c) for c in rate_indices),
            ]
        )
    return rows


@pytest.mark.parametrize("rates", [(0.5, 0.5), (0.501, 0.5), (0.6, 0.55), (0.3, 0.7)])
def test_a_random_walk_has_the_odds_of_the_gamblers_ruin(rates):
    ratio = Fraction(min(rates)) / (1 - Fraction(min(rates)))
    hit = Fraction(1, 601) if ratio == 1 else (1 - ratio) / (1 - ratio**601)
    assert_solves(reachability(walk(600, rate_indices=(0, 1))), rates, hit, width=1e-7)


@pytest.mark.parametrize("phases", [1, 3, 20])
def test_end_components_of_a_walk_take_few_searches_for_sccs(phases, monkeypatch):
    searches = []
    sccs = graphs.sccs
    monkeypatch.setattr(graphs, "sccs", lambda mdp: searches.append(mdp) or sccs(mdp))
    mdp = build(walk(100, phases))
    label, stays = end_components(mdp, np.ones(len(mdp.rate_index), bool))
    by_position = label[START:].reshape(100, phases)
    assert sorted(by_position[:, 0]) == list(range(100))
    assert (by_position == by_position[:, :1]).all()
    assert (stays == (mdp.delivered == mdp.lost)).all()
    assert len(searches) <= 6


def racing_loop(length):
    """Two losses in a row leave a loop: for the goal at even positions, else for the trap."""
    rows = [[], []]
    for i in range(length):
        following = START + 2 * ((i + 1) % length)
        rows += [[(following, len(rows) + 1, 0)], [(following, TRAP if i % 2 else GOAL, 0)]]
    return rows


@pytest.mark.parametrize("length", [2, 1000])
@pytest.mark.parametrize("rate", [0.01, 1e-9, 1e-200])
def test_rare_exits_race_in_a_loop(length, rate):
    hit = 1 / (2 - Fraction(rate) ** 2)
    assert_solves(reachability(racing_loop(length)), [rate], hit, width=1e-7)


def test_a_gain_below_the_rounding_error_of_one_step_is_found():
    # A retry leads to the goal at the first rate, or at the second, which is twice as likely.
    rows = [[], [], [(3, 4, 0), (3, 4, 1)], [(2, 5, 0)], [(3, GOAL, 0)], [(2, TRAP, 0)]]
    for rates in [(1e-40, 2e-40), (2e-40, 1e-40)]:
        assert_solves(reachability(rows), rates, exact_hit(rows, rates))


def test_a_stiff_scc_that_is_too_dense_to_eliminate_is_bisected(monkeypatch):
    monkeypatch.setattr(solver, "solve_scc", lambda *_: pytest.fail("bisection gave up"))
    rng = random.Random(3)
    layers = [range(START + 400 * i, START + 400 * (i + 1)) for i in range(3)]
    rows = [[], []]
    rows += [[(rng.choice(layers[1]), GOAL, 0) for _ in range(3)] for _ in layers[0]]
    rows += [[(rng.choice(layers[2]), TRAP, 0) for _ in range(3)] for _ in layers[1]]
    rows += [[(*rng.sample(layers[0], 2), 1) for _ in range(3)] for _ in layers[2]]
    assert_solves(reachability(rows), [1e-15, 0.5], 1 / (2 - Fraction(1e-15)), width=1e-7)


def link_scores(links, limit):
    """Links are probed in turn. A loss raises a link's score, and a delivery lowers it."""
    positions = [*product(range(links), product(range(limit), repeat=links))]
    ids = {position: state for state, position in enumerate(positions, START)}

    def after(turn, scores, change):
        scores = (*scores[:turn], max(0, scores[turn] + change), *scores[turn + 1 :])
        return ids.get(((turn + 1) % links, scores), TRAP if turn else GOAL)

    return [[], [], *([(after(*each, -1), after(*each, 1), 0)] for each in positions)]


def test_an_scc_whose_states_are_mostly_unlikely_is_bisected(monkeypatch):
    rate = 1e-3
    problem = reachability(link_scores(links=3, limit=8))
    with monkeypatch.context() as patch:
        patch.setattr(solver, "bisect_scc", lambda *_: None)
        eliminated = problem.greatest_hit([rate], go_on)
    monkeypatch.setattr(solver, "solve_scc", lambda *_: pytest.fail("bisection gave up"))
    lower, upper = problem.greatest_hit([rate], go_on)
    assert lower <= eliminated.lower <= eliminated.upper <= upper <= lower * (1 + 1e-7)


@pytest.mark.parametrize("losses", [3, 40])
def test_a_tiny_probability_is_precise_or_at_least_not_zero(losses):
    rows = [[], [], *([(TRAP, START + i + 1, 0)] for i in range(losses - 1)), [(TRAP, GOAL, 0)]]
    assert_solves(reachability(rows), [1e-10], Fraction(1e-10) ** losses)


def test_only_allowed_choices_count_and_the_goal_is_final():
    mdp = build([[(TRAP, TRAP, 0)], [], [(GOAL, GOAL, 0), (TRAP, GOAL, 0)]])
    goal = np.arange(3) == GOAL
    assert_solves(Reachability(mdp, START, goal, np.array([True, False, True])), [0.25], 0.25)
    assert_solves(Reachability(mdp, START, goal, np.zeros(3, bool)), [0.25], 0)
    assert_solves(Reachability(mdp, GOAL, goal, np.ones(3, bool)), [0.25], 1)


@pytest.mark.parametrize("rate", [0, 1, float("nan")])
def test_a_rate_that_would_change_the_graph_is_refused(rate):
    with pytest.raises(ValueError, match="strictly between 0 and 1"):
        reachability(racing_loop(2)).greatest_hit([rate], go_on)


def test_running_out_of_work_leaves_a_wide_but_sound_interval(monkeypatch):
    monkeypatch.setattr("roamcheck.checker.probability.policy_iteration.WORK", -(10**9))
    monkeypatch.setattr(solver, "LAST_PATIENCE", 2)
    lower, upper = reachability(walk(100)).greatest_hit([0.5], go_on)
    assert 0 < lower < 1 / 101 < 2 / 101 < upper < 1


def test_ctrl_c_leaves_what_is_known_so_far(monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    monkeypatch.setattr(solver, "solve_scc", interrupt)
    rows = [[], [], [(GOAL, 3, 1)], [(4, GOAL, 0)], [(3, TRAP, 0)]]
    with pytest.raises(SolveInterrupted) as caught:
        reachability(rows).greatest_hit([1e-9, 0.1], go_on)
    assert caught.value.interval == pytest.approx((0.9, 1))


@pytest.mark.parametrize("rates", [(0.3, 0.7), (0.7, 0.3)])
def test_choices_that_no_longer_matter_need_no_more_digits(rates, monkeypatch):
    # High up in this walk, a policy could linger for 1e300 steps at no visible cost.
    monkeypatch.setattr("roamcheck.checker.probability.policy_iteration.MOST_DIGITS", 250)
    monkeypatch.setattr(solver, "LAST_PATIENCE", 1)
    lower, upper = reachability(walk(2000, rate_indices=(0, 1))).greatest_hit(rates, go_on)
    assert (lower, upper) == pytest.approx((4 / 7, 4 / 7), rel=1e-9)
