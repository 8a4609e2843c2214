"""The induction over the abstract protocol, and the faults that it must refute."""

import inspect
import random
from itertools import islice

import pytest
import z3

from roamcheck.checker.papers.proofs.unbounded import (
    filter_invariant,
    filter_steps,
    late_invariant,
    obligations,
    routing_invariant,
    routing_steps,
    subscriber_steps,
    theorems,
)
from roamcheck.checker.papers.proofs.unbounded.example import (
    BROKERS,
    LAYERED_SCRIPT,
    SCRIPT,
    SETTLE,
    play,
)
from roamcheck.checker.papers.proofs.unbounded.filter_steps import (
    receive_bsub,
    receive_change,
    receive_late,
    receive_request,
)
from roamcheck.checker.papers.proofs.unbounded.invariant import (
    GROUPS,
    INVARIANT,
    broken_conjuncts,
)
from roamcheck.checker.papers.proofs.unbounded.link_steps import fail_link, open_link, receive_bmig
from roamcheck.checker.papers.proofs.unbounded.obligations import (
    Obligation,
    decide,
    discharge,
    holds,
    initialize,
    is_enabled,
    parameters,
    preservation,
)
from roamcheck.checker.papers.proofs.unbounded.protocol import (
    STEPS,
    is_quiescent,
    must_know,
    pending,
)
from roamcheck.checker.papers.proofs.unbounded.routing_steps import publish_match_of_f, receive_turn
from roamcheck.checker.papers.proofs.unbounded.state import (
    SUB,
    SUBSCRIBER,
    UNS,
    VARIABLES,
    State,
)
from roamcheck.checker.papers.proofs.unbounded.subscriber_steps import (
    attach,
    attach_first,
    change_another,
    change_f,
    change_while_away,
    detach,
    receive_filters,
    send_first,
)
from roamcheck.checker.papers.proofs.unbounded.termination import termination
from roamcheck.checker.papers.proofs.unbounded.terms import (
    CONSTANTS,
    NODE,
    Term,
    arbitrary_state,
    restater,
    symbols,
    to_z3,
)
from roamcheck.checker.papers.solver import Undecided

NODES = {**CONSTANTS, **{name: z3.Const(name, NODE) for name in BROKERS}}
ANY = z3.Const("any", NODE)
THREE_BROKERS = z3.And(
    z3.Distinct(*NODES.values()), z3.ForAll(ANY, z3.Or([node == ANY for node in NODES.values()]))
)


def script(*entries):
    return [entry and (entry[0], entry[1:]) for entry in entries]


def transitions(entries):
    """Play a script. Yield the state before each step, the step, its arguments, and the result."""
    state = State(BROKERS)
    before = state.copy()
    for step, arguments in play(state, entries):
        yield before, step, arguments, (before := state.copy())


@pytest.mark.slow  # in CI, test_transfer.py proves them through the command
def test_z3_proves_every_lemma():
    lemmas = {lemma for theorem in theorems.THEOREMS.values() for lemma in theorem.lemmas}
    assert all(discharge(lemma()) > 0 for lemma in (theorems.induction, *lemmas))


def test_every_premise_is_itself_proved_and_says_why_it_is_needed():
    assert {premise for _, needed in GROUPS for premise in needed} <= set(INVARIANT)
    assert len(set(INVARIANT)) == len(INVARIANT)
    assert all(conjunct.__doc__ for conjunct in INVARIANT)
    for module in (filter_invariant, late_invariant, routing_invariant):
        functions = [each for each in vars(module).values() if inspect.isfunction(each)]
        conjuncts = {each for each in functions if each.__code__.co_argcount == 1}
        assert conjuncts - {filter_steps.mig_is_pending, filter_invariant.adds_f} <= set(INVARIANT)


def test_a_false_obligation_is_not_discharged():
    with pytest.raises(Undecided, match="Z3 answers sat for the obligation `wrong`"):
        discharge(
            [Obligation("right", [], z3.BoolVal(True)), Obligation("wrong", [], z3.Bool("x"))]
        )


def test_nothing_is_discharged_after_the_deadline():
    with pytest.raises(Undecided, match="out of time"):
        discharge([Obligation("trivial", [], z3.BoolVal(True))], deadline=0.0)


# ---- the proof can fail --------------------------------------------------------------------------


@pytest.fixture
def edit(monkeypatch):
    """Return a function that replaces text in the source of one function of the protocol."""

    def replace(function, old, new):
        source = inspect.getsource(function)
        assert source.count(old) == 1
        module = compile(source.replace(old, new), "<fault>", "exec", dont_inherit=True)
        (code,) = (c for c in module.co_consts if getattr(c, "co_name", "") == function.__name__)
        monkeypatch.setattr(function, "__code__", code)

    return replace


@pytest.fixture
def is_proved(monkeypatch):
    """Return a function that tries one obligation, briefly. `unknown` is the usual failure."""
    monkeypatch.setattr(obligations, "RESOURCE_LIMITS", obligations.RESOURCE_LIMITS[:3])

    def attempt(claims, name):
        return decide(next(claim for claim in claims if claim.name.endswith(name))) == z3.unsat

    return attempt


SUBSCRIBE = ((attach_first, "b1"), (send_first, SUB), SETTLE)
# b2 has never heard of f. It makes the newest version, which reaches b1 before the correction.
STRANGER_THEN_MERGE = script(
    *SUBSCRIBE,
    (must_know, "b1"),
    (detach, "b1"),
    (attach, "b2"),
    (change_another,),
    (receive_request, "b2", False),
    (receive_request, "b2", True),
    (open_link, "b1", "b2"),
    (receive_bmig, "b1", "b2"),
)
# The subscriber takes f again while away. Its old UNS is the newest version, in another partition.
RETAKEN_THEN_MERGE = script(
    *SUBSCRIBE,
    (open_link, "b2", "b1"),
    SETTLE,
    (fail_link, "b1", "b2"),
    (change_f, False),
    SETTLE,
    (detach, "b1"),
    (change_while_away, True),
    (attach, "b2"),
    SETTLE,
    (must_know, "b2"),
    (open_link, "b2", "b1"),
    SETTLE,
)
# b1 reads an UNS after the subscriber has moved to b2 and taken f again.
LATE_UNS = script(
    *SUBSCRIBE,
    (open_link, "b2", "b1"),
    SETTLE,
    (change_f, False),
    (detach, "b1"),
    (change_while_away, True),
    (attach, "b2"),
    (receive_request, "b2", False),
    (receive_filters, 1, True, SUB),
    (receive_request, "b2", False),
    (receive_change, "b2", "b1", 4, 1, SUB),
    (receive_turn, "b2", "b1"),
    (receive_late, "b1", False),
    SETTLE,
)


def versions_spread_at_quiescence(state):
    return not is_quiescent(state) or theorems.versions_spread(state)


def stranger_then_merge(has_f):
    return [*STRANGER_THEN_MERGE, (receive_bsub, ("b2", "b1", 3, has_f)), SETTLE]


# The edit; the run without and with it; and the theorem that the run then violates.
FAULTS = {
    "no list of other filters": (
        (subscriber_steps.send_change, "LISTS if s.wants else OMITS", "OMITS"),
        (stranger_then_merge(True), stranger_then_merge(False)),
        theorems.what_must_be_known_stays,
    ),
    "no version in FILTERS": (
        (receive_filters.effect, "s.wants and 0 < t < s.last", "False"),
        (RETAKEN_THEN_MERGE, RETAKEN_THEN_MERGE),
        theorems.what_must_be_known_stays,
    ),
    "no guard": (
        (filter_steps.handle_request, "elif t > base:", "else:"),
        (LATE_UNS, LATE_UNS),
        versions_spread_at_quiescence,
    ),
}


def first_broken(entries):
    """Return the first step of a script that breaks a conjunct, and that conjunct."""
    return next(
        (step, conjunct)
        for _, step, _, after in transitions(entries)
        for conjunct in broken_conjuncts(after)
    )


@pytest.mark.parametrize(("fault", "runs", "theorem"), FAULTS.values(), ids=FAULTS)
def test_a_missing_rule_breaks_a_theorem_in_a_run(fault, runs, theorem, edit, is_proved):
    correct, faulty = runs
    assert all(theorem(s) and not broken_conjuncts(s) for *_, s in transitions(correct))
    edit(*fault)
    assert not all(theorem(s) for *_, s in transitions(faulty))
    step, conjunct = first_broken(faulty)
    assert not is_proved(preservation([step]), conjunct)


def test_a_home_that_answers_every_request_with_filters_never_rests(edit, is_proved):
    def rounds():
        """Count the answers of a subscriber without filters, up to 100."""
        *_, (*_, s) = transitions(
            script(*SUBSCRIBE, (change_f, False), (receive_request, "b1", False))
        )
        count = 0
        while count < 100 and (s.sent, False) in s.replies:
            answer = script((receive_filters, s.sent, False, UNS), (receive_request, "b1", False))
            count += len(list(play(s, answer))) // 2
        return count

    name = "receive request lowers the measure"
    assert rounds() == 0
    assert is_proved(termination([receive_request]), name)
    line = "handle_request(s, i, s.handled, h)"
    edit(receive_request.effect, line, f"{line}; s.replies[s.version[i], s.has[i]] += 1")
    assert rounds() == 100
    assert not is_proved(termination([receive_request]), name)


# A function, the line that is deleted from it, and the first conjunct that the example breaks.
BUGS = {
    "not reachable": (
        open_link.effect,
        "s.bmig_c[i, z] = True",
        "one arrow once the joiner has a version",
    ),
    "no claim": (filter_steps.flood, "s.set_for_all", "one arrow once the joiner has a version"),
    "stale hop": (
        routing_steps.notice_failure.effect,
        "s.next_hop[i] = LOST",
        "next hops need links",
    ),
    "copy kept": (routing_steps.receive_pub.effect, "s.pubs[z, i] -= 1", "at most one copy"),
    "event dropped": (routing_steps.take_back.effect, "route(s, i, 1)", "at least one copy"),
    "event left": (routing_steps.flush, "s.queued[i] = 0", "at most one copy"),
    "no answer": (
        filter_steps.receive_bquery.effect,
        "send_filters",
        "newer version is on its way",
    ),
}


@pytest.mark.parametrize(("function", "line", "expected"), BUGS.values(), ids=BUGS)
def test_a_deleted_line_breaks_a_conjunct_in_the_example(function, line, expected, edit, is_proved):
    edit(function, line, "pass  # ")
    step, conjunct = first_broken(SCRIPT)
    assert conjunct == expected
    assert not is_proved(preservation([step]), conjunct)


def test_a_subscriber_that_takes_every_copy_gets_a_duplicate_on_acknowledged_links(edit, is_proved):
    edit(routing_steps.deliver.effect, "if not s.is_recorded:", "if True:")
    assert not any(broken_conjuncts(s) for *_, s in transitions(SCRIPT))
    assert first_broken(LAYERED_SCRIPT) == (routing_steps.deliver, "at most one copy")
    assert not is_proved(preservation([routing_steps.deliver]), "at most one copy")


def test_a_message_that_is_never_read_is_a_deadlock(monkeypatch, is_proved):
    assert is_proved(theorems.no_deadlock(), "no deadlock")
    monkeypatch.setattr(theorems, "STEPS", [step for step in STEPS if step != receive_bsub])
    assert not is_proved(theorems.no_deadlock(), "no deadlock")


def test_convergence_does_not_follow_without_quiescence(is_proved):
    assert not all(theorems.routes_spread(s) for *_, s in transitions(SCRIPT))
    assert not is_proved(theorems.always(theorems.routes_spread), "routes spread")


# ---- the formulas mean what the Python does, and nothing is proved vacuously ---------------------


def symbolic(value):
    if isinstance(value, tuple):
        return tuple(map(symbolic, value))
    return Term(NODES[value]) if isinstance(value, str) else value


def in_state(state):
    """Return a function that rewrites a formula to be about a concrete state."""

    def assign(s):
        initialize(s)
        for name, declared in VARIABLES.items():
            if declared["keys"]:
                for key, value in getattr(state, name).items():
                    getattr(s, name)[symbolic(key)] = symbolic(value)
            else:
                setattr(s, name, symbolic(getattr(state, name)))

    return restater(assign)


def is_valid(goal, *premises):
    return decide(Obligation("", [THREE_BROKERS, *premises], goal)) == z3.unsat


def test_the_premises_of_each_step_and_lemma_hold_in_the_run_on_acknowledged_links():
    invariant = z3.And([*map(holds, INVARIANT)])
    run = [*transitions(LAYERED_SCRIPT)]
    for step, (before, arguments) in {step: (s, given) for s, step, given, _ in run}.items():
        pairs = zip(parameters(step), symbolic(arguments), strict=True)
        bound = [to_z3(parameter == value) for parameter, value in pairs]
        assert is_valid(in_state(before)(z3.And(invariant, is_enabled(step))), *bound), step
    *_, last = run[-1]
    assert (last.is_layered, last.owed, last.received) == (True, True, 1)
    for obligation in (*theorems.no_deadlock(), *theorems.ARRIVES()):
        assert is_valid(in_state(last)(z3.And(obligation.premises)))


def test_the_premises_of_termination_have_a_model_in_the_run_on_acknowledged_links():
    """Z3 finds the frame itself, which says what lies ahead of each link."""
    run = {step: (s, given) for s, step, given, _ in transitions(LAYERED_SCRIPT)}
    for obligation in termination():
        step = next((each for each in run if obligation.name.startswith(each.name)), receive_turn)
        before, arguments = run[step]
        pairs = zip(parameters(step), symbolic(arguments), strict=True)
        bound = [to_z3(parameter == value) for parameter, value in pairs]
        premises = [THREE_BROKERS, *bound, in_state(before)(z3.And(obligation.premises))]
        assert decide(Obligation("", premises, z3.BoolVal(False))) == z3.sat, obligation.name


def test_the_example_run_is_a_model_of_the_formulas_that_z3_is_given():
    s = arbitrary_state()
    entries = [
        to_z3(getattr(s, name)[tuple(symbols(d["keys"], "key"))] if d["keys"] else getattr(s, name))
        for name, d in VARIABLES.items()
    ]
    snapshot = z3.And([entry == z3.FreshConst(entry.sort()) for entry in entries])
    invariant = z3.And([*map(holds, INVARIANT)])
    for before, step, arguments, after in transitions(SCRIPT):
        pairs = zip(parameters(step), symbolic(arguments), strict=True)
        bound = [to_z3(parameter == value) for parameter, value in pairs]
        successor = restater(step.effect, *parameters(step))(snapshot)
        in_before = in_state(before)
        is_same = in_before(successor) == in_state(after)(snapshot)
        keys = [to_z3(key) != hop for key in symbols("xy", "key") for hop in CONSTANTS.values()]
        assert is_valid(z3.And(in_before(is_enabled(step)), is_same), *bound, *keys), step
    assert is_valid(in_state(after)(z3.And(invariant, holds(is_quiescent))))
    assert not is_valid(z3.BoolVal(False))


@pytest.mark.parametrize("seed", range(10))
def test_an_owed_event_arrives_over_the_tree_after_random_moves(seed):
    """Test the induction along a path, which Z3 does not check."""
    rng = random.Random(seed)
    brokers = [f"b{n}" for n in range(5)]
    parents = {broker: rng.choice(brokers[:n]) for n, broker in enumerate(brokers) if n}
    first = rng.choice(brokers[1:])
    state = State(brokers)
    list(play(state, script((attach_first, first), (send_first, SUB), SETTLE, (must_know, first))))
    moves = script((change_another,), (detach, first), (attach, "b0"), (change_another,))
    for move in script(*((open_link, *rng.sample(link, 2)) for link in parents.items())):
        moves.insert(rng.randint(0, len(moves)), move)
    moves.insert(rng.randint(0, len(moves)), (publish_match_of_f, (first,)))
    while choices := [*islice(pending(state), 20), *moves[:1]]:
        step, arguments = rng.choice(choices)
        if step.is_move:
            moves.pop(0)
        step.effect(state, *arguments)
        assert broken_conjuncts(state) == []
    assert state.next_hop == {"b0": SUBSCRIBER, **parents}
    assert set(state.has) == set(brokers)
    assert state.received == 1
