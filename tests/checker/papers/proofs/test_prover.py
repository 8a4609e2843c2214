"""Inductive proofs: soundness of the universe, counterexamples to induction and `prove`."""

from __future__ import annotations

import json
from functools import cache

import pytest
from hypothesis import HealthCheck, given
from hypothesis import strategies as st

from roamcheck.checker.papers.proofs import induction, prover
from roamcheck.checker.papers.proofs.formatting import as_record
from roamcheck.checker.papers.proofs.induction import (
    MONOTONE,
    ONE_NEXT_HOP,
    TIMESTAMP_BOUND,
    WELL_FORMED,
    induct,
    step_violations,
)
from roamcheck.checker.papers.proofs.prover import (
    NOT_INDUCTIVE,
    PROVABLE,
    PROVED,
    UNKNOWN,
    VIOLATED,
    Prover,
)
from roamcheck.checker.papers.proofs.symbolic import Oracle, SymbolicInt, concrete, paths
from roamcheck.checker.papers.proofs.universe import B1, B2, B3, LocalStep, Universe
from roamcheck.checker.papers.proofs.witness import Witness, find_witnesses
from roamcheck.checker.papers.resolver import resolve_protocol
from roamcheck.checker.papers.solver import Undecided
from roamcheck.model.interface import Disabled, StepContext, fire
from roamcheck.model.papers.properties import predicates
from roamcheck.spec.protocols import PROTOCOLS
from roamcheck.spec.readings import NAMED_SETS, PRINTED
from support.commands import roamcheck
from support.profiles import examples


@cache
def universe(protocol="mft-pubsub", readings="printed", bounded=False, **assumptions):
    return Universe(
        PROTOCOLS[protocol],
        NAMED_SETS[readings].with_values(PROTOCOLS[protocol].printed()),
        assumptions,
        None,
        bounded,
    )


def restricted_to(source, *actions):
    """Return a copy of the universe with only the given steps."""
    source = Universe(
        source.protocol, source.readings, source.assumptions, source.algorithms, source.bounded
    )
    source.__dict__["local_steps"] = tuple(
        local
        for local in source.local_steps
        if local.step.action in actions or str(local.step) in actions
    )
    assert source.local_steps
    return source


# ---- symbolic and concrete execution agree -------------------------------------------------------


class HypothesisOracle(Oracle):
    """An oracle whose choices and variable values Hypothesis draws. Z3 decides comparisons."""

    def __init__(self, data):
        super().__init__()
        self.data, self.numbers = data, {}

    def choose(self, options):
        return self.data.draw(st.integers(0, options - 1)) if options > 1 else 0

    def symbol(self, name):
        if name not in self.numbers:
            self.numbers[name] = self.data.draw(st.integers(-1, 4))
            x = SymbolicInt(self, ((name, 1),))
            self.assume_at_most(x, self.numbers[name])
            self.assume_at_most(self.numbers[name], x)
        return super().symbol(name)


@pytest.mark.parametrize("readings", NAMED_SETS)
@pytest.mark.parametrize("protocol", ["mft-pubsub", "modular", "phoenix-2016"])
@given(data=st.data())
@examples(60, suppress_health_check=list(HealthCheck))
def test_symbolic_step_with_pinned_variables_matches_concrete_step(protocol, readings, data):
    u = universe(protocol, readings)
    local = data.draw(st.sampled_from(u.local_steps))
    overlays, oracle = u.overlays_for(local.step), HypothesisOracle(data)
    frame = u.step_input(local, oracle, overlays) if overlays else None
    if frame is None:
        return
    context = StepContext(((slot, frame.values[slot]) for slot in frame.reads), frame.head)
    disabled = local.step.act(context)
    values = {slot: concrete(frame.values[slot], oracle.numbers) for slot in frame.reads}
    concrete_context = StepContext(values.items(), concrete(frame.head, oracle.numbers))
    assert disabled == local.step.act(concrete_context)
    if disabled is None:
        assert concrete(tuple(context.values()), oracle.numbers) == tuple(concrete_context.values())
        assert concrete(tuple(context.sent.items()), oracle.numbers) == tuple(
            concrete_context.sent.items()
        )


# ---- soundness of the universe's reductions ------------------------------------------------------


def concrete_input(u, local, oracle, overlay):
    frame = u.step_input(local, oracle, (overlay,))
    return (
        None
        if frame is None
        else {slot: concrete(value, oracle.numbers) for slot, value in frame.values.items()}
    )


@given(data=st.data())
@examples(60, suppress_health_check=list(HealthCheck))
def test_step_effect_on_a_broker_is_independent_of_other_brokers(data):
    """This justifies leaving all brokers except the focus empty."""
    u = universe("mft-pubsub", data.draw(st.sampled_from(list(NAMED_SETS))))
    local = data.draw(
        st.sampled_from(
            [
                first
                for first in u.local_steps
                if first.step.action in ("link-down", "migrate", "merge", "crash")
            ]
        )
    )
    overlay = data.draw(st.sampled_from(u.overlays_for(local.step)))
    values = concrete_input(u, local, HypothesisOracle(data), overlay)
    if values is None:
        return
    other = data.draw(st.sampled_from([b for b in (B1, B2, B3) if b != local.focus]))
    changed = {
        **values,
        u.layout.broker[other]: concrete(
            u.broker(other, oracle := HypothesisOracle(data), None), oracle.numbers
        ),
    }
    first, second = (fire(u.model, local.step, u.state(v)) for v in (values, changed))
    assert not isinstance(first, Disabled)
    assert not isinstance(second, Disabled)
    slot = u.layout.broker[local.focus]
    assert first[slot] == second[slot]


@given(data=st.data())
@examples(60, suppress_health_check=list(HealthCheck))
def test_step_has_the_same_effect_in_topologies_that_the_prover_treats_as_equivalent(data):
    u = universe("mft-pubsub", data.draw(st.sampled_from(list(NAMED_SETS))))
    local = data.draw(
        st.sampled_from(
            [
                first
                for first in u.local_steps
                if first.step.action in ("link-down", "migrate", "merge", "turn")
            ]
        )
    )
    step = local.step
    overlay = data.draw(st.sampled_from(u.overlays))
    _, select = u.model.hints.dynamic_footprints[step.action, step.arguments]
    footprint = select(overlay)
    if isinstance(footprint, Disabled):
        return

    def kind(o):
        turn = (o.next_turns().get(B1), o.neighbours(B1)) if step.action == "turn" else None
        return select(o), o.parent(B1) if step.action != "link-down" else None, turn

    representative = next(o for o in u.overlays_for(step) if kind(o) == kind(overlay))
    values = concrete_input(u, local, HypothesisOracle(data), representative)
    if values is None:
        return
    first = StepContext((slot, values[slot]) for slot in footprint.reads)
    second = StepContext({**first, u.layout.overlay: overlay}.items())
    assert step.act(first) == step.act(second)
    assert {**first, u.layout.overlay: overlay} == {**second, u.layout.overlay: overlay}
    assert first.sent == second.sent


def test_induction_proof_covers_every_action_of_the_model():
    u = universe("mft-pubsub", bounce="later")
    assert {local.step.action for local in u.local_steps} == {step.action for step in u.model.steps}
    touched = {slot for step in u.model.steps for slot in step.footprint.reads}
    assert u.layout.broker[B1] in touched
    assert (
        LocalStep(next(s for s in u.model.steps if str(s) == "migrate(b1, b2)"), B3)
        in u.local_steps
    )


# ---- induction -----------------------------------------------------------------------------------


def test_well_formedness_invariant_is_proved_for_simple_routing():
    proofs = {
        p.property: p
        for p in Prover().prove(
            "simple-routing", resolve_protocol("simple-routing").readings, "printed"
        )
    }
    assert proofs[WELL_FORMED].verdict == PROVED
    assert proofs[WELL_FORMED].paths > 1000
    assert {name: p.verdict for name, p in proofs.items() if name != WELL_FORMED} == dict.fromkeys(
        PROVABLE[1:], "not-applicable"
    )


@pytest.mark.parametrize("state", ["durable", "volatile"])
def test_broker_crash_with_bounced_messages_pending_preserves_well_formedness(state):
    crash = restricted_to(universe("modular", bounce="later"), f"crash(b1, {state})")
    assert induct(crash, (WELL_FORMED,)).counterexamples == {}


def test_forwarded_subscription_is_a_counterexample_to_induction_for_unique_next_hop():
    result = induct(restricted_to(universe("phoenix-2016"), "deliver(b2, b1)"), (ONE_NEXT_HOP,))
    (example,) = result.counterexamples.values()
    assert example.reaction == "SUB from a broker"
    assert fire(example.model, example.step, example.before) == example.after
    layout = universe("phoenix-2016").layout
    broken = [
        predicate.check(tuple(example.after[slot] for slot in predicate.reads))
        for predicate in predicates(layout, ONE_NEXT_HOP)
    ]
    held = [
        predicate.check(tuple(example.before[slot] for slot in predicate.reads))
        for predicate in predicates(layout, ONE_NEXT_HOP)
    ]
    assert example.violation in broken
    assert not any(held)


@pytest.mark.parametrize("bounded", [pytest.param(False, marks=pytest.mark.slow), True])
def test_client_messages_preserve_well_formed_and_timestamp_invariants(bounded):
    properties = (TIMESTAMP_BOUND,) if bounded else (WELL_FORMED, MONOTONE)
    result = induct(
        restricted_to(
            universe("mft-pubsub", bounded=bounded),
            "deliver(s1, b1)",
            "deliver(b1, s1)",
            "attach",
            "subscribe",
        ),
        properties,
    )
    assert result.counterexamples == {}
    assert result.paths["MIG from its subscriber"] > 100
    assert result.queries > 0


@pytest.mark.parametrize(
    ("mutant", "steps", "name", "violates_property"),
    [
        ("tr19-4-l2-stamp-ahead", ("deliver(s1, b1)",), TIMESTAMP_BOUND, True),
        ("tr19-4-l2-hop-not-counted", ("deliver(s1, b1)",), TIMESTAMP_BOUND, True),
        ("tr19-4-l1-always", ("deliver(s1, b1)",), MONOTONE, True),
        ("tr19-4-l3-always", ("deliver(s1, b1)",), WELL_FORMED, True),
        ("tr19-5-l6-no-stamp", ("migrate",), TIMESTAMP_BOUND, False),
    ],
)
def test_a_mutant_that_breaks_a_local_property_has_a_counterexample(
    mutant, steps, name, violates_property
):
    from roamcheck.checker.papers.mutants import apply

    u = Universe(PROTOCOLS["mft-pubsub"], PRINTED, {}, apply(mutant), name == TIMESTAMP_BOUND)
    result = induct(restricted_to(u, *steps), (name,))
    assert violates_property in {
        example.violates_property for example in result.counterexamples.values()
    }
    assert all(example.property == name for example in result.counterexamples.values())


@pytest.mark.parametrize(
    ("name", "mutant"),
    [
        pytest.param(MONOTONE, "tr19-4-l1-always", marks=pytest.mark.slow),
        (TIMESTAMP_BOUND, "tr19-4-l2-stamp-ahead"),
        pytest.param(WELL_FORMED, "tr19-4-l3-always", marks=pytest.mark.slow),
    ],
)
def test_prover_finds_a_reachable_violation_in_a_mutant(name, mutant):
    result = find_witnesses([name], "mft-pubsub", PRINTED, mutant, None, lambda text: None)[name]
    assert isinstance(result, Witness)
    assert result.radio == "reliable"


def test_proof_that_times_out_is_unknown_and_never_proved():
    (proof,) = Prover(deadline=0.0).prove(
        "modular", resolve_protocol("modular").readings, "printed", [WELL_FORMED]
    )
    assert proof.verdict == UNKNOWN
    assert proof.reason == "out of time"


def test_proof_timeout_keeps_the_counterexamples_found_so_far(monkeypatch):
    def cut_short(universe, properties, oracle, observe, result):
        induct(universe, properties, oracle, observe, result)
        raise Undecided("out of time")

    monkeypatch.setattr(prover, "induct", cut_short)
    (proof,) = Prover().prove(
        "modular-2016", resolve_protocol("modular-2016").readings, "printed", [ONE_NEXT_HOP]
    )
    assert proof.verdict == NOT_INDUCTIVE
    assert proof.reason == "out of time"
    assert proof.counterexamples
    assert proof.paths


def test_symbolic_and_concrete_violations_agree():
    u = restricted_to(universe("mft-pubsub", "amended", bounded=True), "deliver(s1, b1)")
    local, oracle = u.local_steps[0], Oracle()
    seen = 0
    for outcome in paths(
        lambda o: induction.execute_step(
            u, local, o, u.overlays_for(local.step), (TIMESTAMP_BOUND,)
        ),
        oracle,
    ):
        if outcome is not None and seen < 200:
            frame, violations = outcome
            solution = oracle.solution()
            values = {slot: concrete(value, solution) for slot, value in frame.values.items()}
            context = StepContext(
                ((slot, values[slot]) for slot in frame.reads), concrete(frame.head, solution)
            )
            assert local.step.act(context) is None
            change = induction.StepEffect(u.slot_map, local.step, values, context)
            assert [name for name, _ in step_violations(change, (TIMESTAMP_BOUND,))] == [
                name for name, _ in violations
            ]
            seen += 1
    assert seen == 200


# ---- the command ---------------------------------------------------------------------------------


def test_prove_command_prints_a_verdict_table_and_the_scope_of_the_proof():
    process = roamcheck("prove", "simple-routing")
    assert process.returncode == 0, process.stderr
    assert "proved" in process.stdout
    assert "for runs of any length" in process.stdout
    assert "names no subscriber" in process.stdout or "name no subscriber" in process.stdout


@pytest.mark.slow
def test_prove_prints_counterexample_to_induction_and_witness():
    process = roamcheck("prove", "modular-2016", "--property", "one-next-hop")
    assert process.returncode == 1, process.stderr
    assert "cut-off-while-subscribing, 6 steps" in process.stdout
    assert "takes SUB(" in process.stdout
    assert "fails   all entries of a subscriber have the same interface" in process.stdout


@pytest.mark.parametrize("protocol", ["mft-pubsub", "mft-pubsub-r"])
def test_interrupted_prove_does_not_report_nothing_to_prove(protocol, monkeypatch):
    """For mft-pubsub-r, some properties are reported as not applicable before the interrupt."""

    def interrupt(self):
        raise KeyboardInterrupt

    monkeypatch.setattr(Oracle, "start_path", interrupt)
    process = roamcheck("prove", protocol)
    assert process.returncode == 130
    assert "interrupted" in process.stderr
    assert "nothing to prove" not in process.stdout


def test_prove_reports_when_no_property_applies():
    process = roamcheck("prove", "simple-routing", "--property", "arrow")
    assert process.returncode == 3
    assert "nothing to prove" in process.stdout


def test_prove_json_has_one_record_per_property():
    process = roamcheck("prove", "simple-routing", "--readings", "amended", "--json", "-")
    records = [json.loads(line) for line in process.stdout.splitlines()]
    assert [record["property"] for record in records] == list(PROVABLE)
    assert records[0]["verdict"] == "proved"
    assert records[0]["strengthening"]


def test_prove_command_reports_relations_between_subscription_filters():
    process = roamcheck("prove", "--filters", "hot-and-cold", "--json", "-")
    assert process.returncode == 0, process.stderr
    assert {json.loads(line)["relation"] for line in process.stdout.splitlines()} == {"overlaps"}


@pytest.mark.parametrize(
    ("args", "message"),
    [
        (["mqtt"], "unknown protocol 'mqtt'"),
        (["--property", "no-phantom"], "no proof is available for 'no-phantom'"),
        (["--readings", "mine"], "unknown set of readings 'mine'"),
        (["--reading", "queue=none"], "reading queue has no value 'none'"),
        (["--mutant", "nobody"], "unknown mutant 'nobody'"),
        (["phoenix", "--mutant", "tr19-6-l16-never"], "does not affect phoenix"),
        (["--timeout", "0"], "0"),
        (["--filters", "nosuch"], "no such file"),
    ],
)
def test_prove_rejects_bad_input_in_one_line(args, message):
    process = roamcheck("prove", *args)
    assert process.returncode == 2
    assert process.stderr.startswith("roamcheck: error: ")
    assert message in process.stderr
    assert len(process.stderr.splitlines()) == 1


# A proof takes up to a minute, so each protocol gets one set of readings, and each family both.
AMENDED = ("phoenix", "modular", "mft-pubsub-2023")
# CI proves the small protocols here, and the repair in test_transfer.py. The tests of mutants guard
# against false proofs.
COSTLY = ("modular-2016", "modular", "mft-pubsub", "mft-pubsub-2023", "mft-pubsub-r")


@pytest.fixture(scope="module")
def shared_prover():
    """As in `roamcheck prove`, protocols that share a handler share its proof."""
    return Prover()


@pytest.mark.parametrize(
    ("protocol", "readings"),
    [
        pytest.param(
            protocol,
            "amended" if protocol in AMENDED else "printed",
            marks=[pytest.mark.slow] if protocol in COSTLY else [],
        )
        for protocol in PROTOCOLS
    ],
)
def test_every_applicable_property_is_proved_or_violated(protocol, readings, shared_prover):
    for proof in shared_prover.prove(
        protocol, resolve_protocol(protocol, readings=readings).readings, readings
    ):
        expected = (
            "not-applicable"
            if proof.paths == 0 and proof.unbounded is None
            else VIOLATED
            if proof.property == ONE_NEXT_HOP
            else PROVED
        )
        assert proof.verdict == expected, proof.property
        assert proof.unproved_assumptions == ()
        assert as_record(proof)["verdict"] == expected
