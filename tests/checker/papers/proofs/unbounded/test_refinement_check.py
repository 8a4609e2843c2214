"""The refinement check accepts the repaired protocol, and rejects handlers that differ from it."""

import json
import time
from dataclasses import replace

import pytest

import roamcheck
from roamcheck.checker.engines.reference import explore
from roamcheck.checker.papers.config import make_config
from roamcheck.checker.papers.mutants import MUTANTS, protocols_of
from roamcheck.checker.papers.proofs.unbounded import abstraction, refinement_check, scenarios
from roamcheck.checker.papers.proofs.unbounded.protocol import STEPS
from roamcheck.checker.papers.proofs.unbounded.refinement_check import check_refinement
from roamcheck.checker.papers.proofs.unbounded.state import VARIABLES
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.spec.algorithms import clients
from roamcheck.spec.messages import PubFor, Turn
from roamcheck.spec.readings import PRINTED
from roamcheck.spec.repaired import mftr_alg1_turns as turns
from roamcheck.spec.repaired import mftr_alg2_events as events
from roamcheck.spec.repaired import mftr_alg4_links as links
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send
from support.tables import sample

# The mutants that pass, because they break none of the proved properties within the assumptions.
HARMLESS = {
    "only a broker that does not know the subscriber needs it": (
        "mftr-1-l13-never mftr-1-l13-any-role mftr-1-l13-any-number mftr-1-l14-not-turned"
        " mftr-1-l20-forgets-unnumbered"
        " mftr-3-l37-not-turned mftr-3-l38-base-ahead mftr-3-l43-never mftr-3-l44-not-turned"
        " mftr-3-l46-always mftr-3-l55-never mftr-3-l60-never mftr-3-l63-not-greeted"
        " mftr-4-l80-as-host mftr-4-l84-as-joiner mftr-4-l87-never mftr-4-l88-to-sender"
        " mftr-4-l95-never mftr-4-l95-turned mftr-4-l96-no-claim clients-on-filters-not-repeated"
    ),
    "it erases a filter at a merge, and the proof assumes that all brokers have the filters": (
        "mftr-3-l39-no-other-filters clients-on-filters-no-filters-version"
    ),
    "it breaks only no-phantom": "mftr-2-l28-any-filter",
    "mft-pubsub-r does not read the previous broker in MIG": "clients-attach-names-new",
}
PASSING = {name for names in HARMLESS.values() for name in names.split()}


def check(*names, replacements=None, **options):
    variant = replacements and roamcheck.variant("mft-pubsub-r", replacements)
    chosen = [*map(load_scenario, names)] or None
    return check_refinement(variant=variant, scenarios=chosen, **options)


def test_the_repaired_protocol_passes_and_takes_every_abstract_step():
    result = check()
    assert result.passed
    assert not result.skipped
    assert set(result.exercised) == {step.name for step in STEPS}


@pytest.mark.slow
def test_the_repaired_protocol_passes_in_all_scenarios():
    result = check(full=True)
    assert result.passed
    assert result.scenarios > 500


def test_the_check_counts_what_an_ordinary_search_finds():
    name = "client-migration"
    searches = [
        explore(make_config(load_scenario(name), protocol="mft-pubsub-r", world=world).model())
        for world in ("ideal", "real")
    ]
    result = check(name)
    assert result.states == sum(search.counts.states for search in searches)
    assert result.transitions == sum(search.counts.transitions for search in searches)


def test_every_abstract_variable_has_a_wording():
    assert abstraction.MEANINGS.keys() == VARIABLES.keys()


# ---- mutants -------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("mutant", "difference"),
    [
        ("mftr-1-l7-no-flush", "copies of e1 that b1 queues for s1: 1, but should be 0"),
        ("mftr-1-l4-no-answer", "TURNs for s1 from b1 to b2: 0, but should be 1"),
        ("mftr-1-l19-never", "next hop of b1 for s1: s1, but should be lost"),
        ("mftr-2-l30-copy-kept", "copies of e1 that b1 queues for s1: 1, but should be 0"),
    ],
)
def test_a_wrong_step_is_reported_with_its_difference(mutant, difference):
    result = check("client-there-and-back", mutant=mutant)
    assert not result.passed
    assert result.mismatch.kind == "step"
    assert difference in result.mismatch.differences
    assert json.loads(json.dumps(result.to_json()))["mismatch"]["path"] == result.mismatch.path


@pytest.mark.parametrize(
    "mutant",
    sample(
        [name for name, mutant in MUTANTS.items() if "mft-pubsub-r" in protocols_of(mutant)],
        rows=1,
        seed=2,
    ),
)
def test_only_harmless_mutants_pass_the_quick_check(mutant):
    assert (check(mutant=mutant).mismatch is None) == (mutant in PASSING)


# ---- variants ------------------------------------------------------------------------------------


def never_routes(i, z, m, rules):
    return Reaction(i)


def sends_no_mig(s, b, rules, anew=False):
    return clients.attach(s, b, rules, anew)._replace(sends=())


def sends_twice(i, z, m, rules):
    i, sends = events.on_pub(i, z, m, rules)
    return Reaction(i, sends * 2)


def keeps_old_entries(i, z, m, rules):
    after, sends = turns.on_turn(i, z, m, rules)
    return Reaction(replace(after, routing=i.routing), sends)


def hangs_up(i, z, m, rules):
    return Reaction(turns.on_link_down(i.unlinked(z), z, rules))


def raises(i, z, m, rules):
    raise ValueError("no TURN wanted")


def sends_bare_names(sends):
    return tuple(
        Send(to, Turn(((m.turned[0].subscriber,),)) if isinstance(m, Turn) else m)
        for to, m in sends
    )


@pytest.mark.parametrize(
    ("replacements", "kind"),
    [
        ({events.on_pub_of_publisher: never_routes}, "step"),  # does not pass for "not published"
        ({turns.on_turn: hangs_up}, "step"),  # does not pass for a failure of the link
        ({events.on_pub: sends_twice}, "step"),
        ({clients.attach: sends_no_mig}, "step"),
        ({turns.on_turn: keeps_old_entries}, "well-formed"),
        ({turns.on_turn: raises}, "exception"),
    ],
)
def test_a_harmful_variant_fails(replacements, kind):
    result = check("client-then-broker", "client-there-and-back", replacements=replacements)
    assert result.mismatch.kind == kind


def test_a_variant_with_malformed_messages_does_not_pass():
    result = check("client-there-and-back", replacements={turns.merge_turns: sends_bare_names})
    assert not result.passed
    assert "malformed" in result.unfinished


def flushes_two_events(i, s):
    i, sends = turns.flush(i, s)
    return i, sends[:2]


def ignores_turns_at_a_hub(i, z, m, rules):
    return Reaction(i) if len(i.neighbours) > 3 else turns.on_turn(i, z, m, rules)


def serves_two_targets(i, z, m, rules):
    return events.on_pub(i, z, PubFor(m.event, m.targets[:2]), rules)


@pytest.mark.parametrize(
    "replacements",
    [
        {turns.flush: flushes_two_events},
        {turns.on_turn: ignores_turns_at_a_hub},
        {events.on_pub: serves_two_targets},
    ],
)
def test_the_tour_finds_bugs_that_need_size(replacements):
    variant = roamcheck.variant("mft-pubsub-r", replacements)
    tour = [scenario for scenario in scenarios.quick_scenarios() if scenario.name == "tour"]
    assert check_refinement(variant=variant, scenarios=tour).mismatch.kind == "step"


def one_pub_per_target(i, z, m, rules):
    sends = []
    for s in m.targets:
        i, more = events.route(i, m.event, (s,), z, rules)
        sends += more
    return Reaction(i, tuple(sends))


def sends_in_reverse(i, z, m, rules):
    i, sends = links.on_bmig(i, z, m, rules)
    return Reaction(i, sends[::-1])


def test_a_harmless_variant_has_no_mismatch():
    replacements = {events.on_pub: one_pub_per_target, links.on_bmig: sends_in_reverse}
    result = check("broker-moves-under-shared-filter", replacements=replacements)
    assert result.mismatch is None
    assert result.exercised["receive pub"] > 0


# ---- what is not checked -------------------------------------------------------------------------


def test_an_unfinished_check_does_not_pass(monkeypatch):
    assert check(deadline=time.monotonic() - 1).unfinished == "out of time"
    assert "custody" in check(readings=PRINTED.with_values({"custody": "on"})).unfinished
    assert "attach" in check("broker-migration").unfinished  # an abstract step is never taken
    monkeypatch.setattr(refinement_check, "MAX_STATES", 5)
    result = check()
    assert not result.passed
    assert "more than 5 states" in result.unfinished


def test_an_interrupt_is_passed_on():
    def interrupt(text):
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        check(observe=interrupt)


def test_scenarios_outside_the_assumptions_are_counted():
    result = check("crash-volatile", "loss-detected", "loss-silent-event", "merge-reroot")
    assert not result.passed
    assert result.skipped == {
        "a crash erases a broker's state": 1,
        "messages can be lost": 2,
        "no subscriber is known to all brokers at the start": 1,
    }
