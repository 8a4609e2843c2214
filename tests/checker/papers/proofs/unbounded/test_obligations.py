"""The induction over the abstract protocol, and the faults that it must refute."""

import inspect
import random
from itertools import product

import pytest
import z3

from roamcheck.checker.papers.proofs.unbounded import protocol, theorems
from roamcheck.checker.papers.proofs.unbounded.example import BROKERS, example_run
from roamcheck.checker.papers.proofs.unbounded.invariant import INVARIANT, broken_conjuncts
from roamcheck.checker.papers.proofs.unbounded.obligations import (
    Obligation,
    decide,
    discharge,
    holds,
    is_enabled,
    parameters,
    preservation,
)
from roamcheck.checker.papers.proofs.unbounded.protocol import pending
from roamcheck.checker.papers.proofs.unbounded.state import VARIABLES, State
from roamcheck.checker.papers.proofs.unbounded.terms import CONSTANTS, NODE, arbitrary_state, to_z3
from roamcheck.checker.papers.solver import Undecided

NODES = {**CONSTANTS, **{name: z3.Const(name, NODE) for name in BROKERS}}
ANY = z3.Const("any", NODE)
THREE_BROKERS = z3.And(
    z3.Distinct(*NODES.values()), z3.ForAll(ANY, z3.Or([node == ANY for node in NODES.values()]))
)


def cells():
    """Yield the name, key and term of each variable's value at each choice of brokers."""
    symbolic = arbitrary_state()
    for name, declared in VARIABLES.items():
        variable = getattr(symbolic, name)
        for key in product(BROKERS, repeat=declared["arity"]):
            term = variable.at(*(NODES[broker] for broker in key)) if key else to_z3(variable)
            yield name, key[0] if len(key) == 1 else key, term


def python_value(model, term):
    value = model.eval(term, model_completion=True)
    if term.sort() == NODE:
        return next(name for name, node in NODES.items() if model.eval(node).eq(value))
    return z3.is_true(value) if z3.is_bool(value) else value.as_long()


def concrete_state(model):
    state = State(BROKERS)
    for name, key, term in cells():
        if key:
            getattr(state, name)[key] = python_value(model, term)
        else:
            setattr(state, name, python_value(model, term))
    return state


def model_of(*formulas):
    solver = z3.SimpleSolver()
    solver.set(rlimit=50_000_000)
    solver.add(THREE_BROKERS, *formulas)
    assert solver.check() == z3.sat
    return solver.model()


def is_state(state):
    def value(name, key):
        found = getattr(state, name)[key] if key else getattr(state, name)
        return NODES.get(found, found)

    return z3.And([term == value(name, key) for name, key, term in cells()])


def states_of_the_example():
    state = State(BROKERS)
    for step, brokers in example_run():
        yield state, step, brokers
        state = step.after(state, *brokers)
    yield state, None, ()


# ---- seeded bugs ---------------------------------------------------------------------------------

# The line that is deleted, a step that then goes wrong, and the conjunct that it breaks.
BUGS = {
    "no flush": ("flush(state, i)  # l.7", "receive mig", "queued only without route"),
    "no reply": (
        "send_turn(state, i, z, state.arrival[i])  # l.4",
        "receive turn",
        "one arrow per link",
    ),
    "stale hop": ("state.next_hop[i] = LOST  # l.20", "notice failure", "arrows need links"),
    "copy kept": ("state.pubs[z, i] -= 1", "receive pub", "at most one copy"),
    "event dropped": ("route(state, i, 1)  # l.32", "take back", "at least one copy"),
}


def step_without(line, name):
    source = inspect.getsource(protocol)
    assert line in source
    namespace = {"__package__": protocol.__package__}
    exec(source.replace(line, "pass", 1), namespace)
    return next(step for step in namespace["STEPS"] if step.name == name)


@pytest.mark.parametrize(("line", "name", "conjunct"), BUGS.values(), ids=BUGS)
def test_a_seeded_bug_has_a_counter_model_that_replays_in_plain_python(line, name, conjunct):
    step = step_without(line, name)
    (claim,) = (claim for claim in preservation([step]) if claim.name.endswith(conjunct))
    model = model_of(*claim.premises, z3.Not(claim.goal))
    state = concrete_state(model)
    brokers = [python_value(model, to_z3(broker)) for broker in parameters(step)]
    assert broken_conjuncts(state) == []
    assert step.guard(state, *brokers)
    assert conjunct in broken_conjuncts(step.after(state, *brokers))


def test_a_false_obligation_is_not_discharged():
    with pytest.raises(Undecided, match="Z3 answers sat for the obligation `wrong`"):
        discharge([Obligation("wrong", [], z3.Bool("anything"))])


def test_nothing_is_discharged_after_the_deadline():
    with pytest.raises(Undecided, match="out of time"):
        discharge([Obligation("trivial", [], z3.BoolVal(True))], deadline=0.0)


def test_convergence_does_not_follow_without_quiescence():
    (claim,) = theorems.always(theorems.routes_spread)
    assert not theorems.routes_spread(concrete_state(model_of(*claim.premises, z3.Not(claim.goal))))


# ---- nothing is proved vacuously -----------------------------------------------------------------


def test_the_example_run_is_a_model_of_the_formulas_that_z3_is_given():
    *earlier, (final, _, _) = states_of_the_example()
    invariant = [holds(conjunct) for conjunct in INVARIANT]
    model_of(is_state(earlier[0][0]), holds(theorems.is_initial))
    for step, (state, brokers) in {step: (s, b) for s, step, b in earlier}.items():
        bound = [to_z3(p) == NODES[b] for p, b in zip(parameters(step), brokers, strict=True)]
        model_of(is_state(state), *invariant, is_enabled(step), *bound)
    model_of(is_state(final), *invariant, *theorems.quiescence())
    assert final.received == 1
    assert final.attached


def test_a_tree_with_an_attached_subscriber_is_an_initial_state():
    state = State(BROKERS)
    state.attached["b1"] = True
    state.next_hop.update(b1="(subscriber)", b2="b1", b3="b2")
    for x, y in [("b1", "b2"), ("b2", "b3")]:
        state.link[x, y] = state.link[y, x] = True
    assert theorems.is_initial(state)
    question = Obligation("initial", [THREE_BROKERS, is_state(state)], holds(theorems.is_initial))
    assert decide(question) == z3.unsat


@pytest.mark.parametrize("seed", range(5))
def test_routes_follow_the_tree_after_random_moves(seed):
    """Test the induction along a path, which Z3 does not check."""
    rng = random.Random(seed)
    brokers = [f"b{n}" for n in range(6)]
    parents = {broker: rng.choice(brokers[:n]) for n, broker in enumerate(brokers) if n}
    state = State(brokers)
    moves = [(protocol.open_link, rng.sample(link, 2)) for link in parents.items()]
    moves += [(protocol.attach, ["b0"]), (protocol.publish, [rng.choice(brokers)])]
    rng.shuffle(moves)
    while moves or any(pending(state)):
        choices = [*pending(state), *moves[:1]]
        step, arguments = rng.choice(choices)
        if step.is_move:
            moves.pop(0)
        step.effect(state, *arguments)
    assert state.next_hop == {"b0": "(subscriber)", **parents}
    assert state.received == 1
