"""The refinement check accepts the repaired protocol, and rejects handlers that differ from it."""

import json
import time
from dataclasses import replace

import pytest

import roamcheck
from roamcheck.checker.engines.reference import explore
from roamcheck.checker.papers.config import make_config
from roamcheck.checker.papers.mutants import MUTANTS, protocols_of
from roamcheck.checker.papers.proofs.unbounded import (
    abstraction,
    protocol,
    refinement_check,
    routing_steps,
    scenarios,
    subscriber_steps,
)
from roamcheck.checker.papers.proofs.unbounded.protocol import LAYER_STEPS, STEPS
from roamcheck.checker.papers.proofs.unbounded.refinement_check import check_refinement
from roamcheck.checker.papers.proofs.unbounded.run_check import check_runs
from roamcheck.checker.papers.proofs.unbounded.state import VARIABLES
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.spec.algorithms import clients
from roamcheck.spec.messages import LOST, BqueryNumber, BsubClaim, PubFor, Turn
from roamcheck.spec.readings import PRINTED
from roamcheck.spec.repaired import mftr_alg1_turns as turns
from roamcheck.spec.repaired import mftr_alg2_events as events
from roamcheck.spec.repaired import mftr_alg3_filters as filters
from roamcheck.spec.repaired import mftr_alg4_links as links
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send
from support.tables import sample

# The only mutant that passes. mft-pubsub-r does not read the previous broker in MIG.
PASSING = {"clients-attach-names-new"}


def check(*names, replacements=None, **options):
    variant = replacements and roamcheck.variant("mft-pubsub-r", replacements)
    chosen = [*map(load_scenario, names)] or None
    return check_refinement(variant=variant, scenarios=chosen, **options)


def test_the_repaired_protocol_passes_and_takes_every_abstract_step():
    result = check()
    assert result.passed
    assert not result.skipped
    plain = {step.name for step in STEPS if step not in LAYER_STEPS}
    assert set(result.exercised) == plain - {"omit list", "receive late"}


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


def test_every_compared_variable_has_a_wording():
    assert abstraction.MEANINGS.keys() == VARIABLES.keys() - abstraction.HISTORY


@pytest.mark.parametrize("name", ["gives-up-while-away", "filters-change-while-away"])
def test_instant_client_links_are_mapped(name):
    scenario = load_scenario(name)
    instant = replace(scenario, assume=replace(scenario.assume, client_links="instant"))
    result = check_refinement(scenarios=[instant])
    assert result.mismatch is None
    assert result.exercised["receive filters"] > 0
    assert (
        check_refinement(mutant="mftr-3-l34-filters-empty", scenarios=[instant]).mismatch.kind
        == "step"
    )


@pytest.mark.parametrize(
    ("step", "name", "problem"),
    [
        ("must_know", "late-joiner", "this rest obliges"),
        ("is_gone", "empty-handed-move", "f1 is gone after this rest"),
    ],
)
def test_an_abstract_rest_must_record_what_a_real_rest_records(step, name, problem, monkeypatch):
    assert check(name).mismatch is None
    monkeypatch.setattr(protocol, step, replace(getattr(protocol, step), guard=lambda *_: False))
    mismatch = check(name).mismatch
    assert mismatch.kind == "quiescence"
    assert problem in mismatch.problem


def test_a_scenario_may_start_with_the_floods_of_its_first_subs():
    scenario = load_scenario("subscribe-from-scratch")
    instant = replace(scenario, assume=replace(scenario.assume, client_links="instant"))
    assert check_refinement(scenarios=[instant]).mismatch is None


def test_an_abstract_obligation_must_last_as_long_as_the_real_one(monkeypatch):
    detach = subscriber_steps.detach

    def detach_and_forget(s, i):
        detach.effect(s, i)
        s.must.clear()

    monkeypatch.setattr(subscriber_steps, "detach", replace(detach, effect=detach_and_forget))
    (difference, *_) = check("client-migration-publish").mismatch.differences
    assert "must know that s1 wants f1: true, but should be false" in difference


def test_no_step_of_a_node_may_map_to_a_move_that_termination_exempts(monkeypatch):
    monkeypatch.setattr(routing_steps, "deliver", replace(routing_steps.deliver, is_move=True))
    with pytest.raises(AssertionError):
        check("client-migration-publish")


def test_termination_covers_requests_only_as_the_answer_to_one_filters():
    request = abstraction.must(subscriber_steps.change_another)
    receipt = abstraction.must(subscriber_steps.receive_filters)
    assert refinement_check.lowers_measure((request, receipt, request))
    assert not refinement_check.lowers_measure((request,))
    assert not refinement_check.lowers_measure((receipt, request, receipt))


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
    if (result := check(mutant=mutant)).mismatch is None:
        check_runs(result, PRINTED, mutant=mutant)
    assert (result.mismatch is None) == (mutant in PASSING)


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


def forgets_filters_while_away(s, b, rules, anew=False):
    return clients.attach(s if s.broker is None else replace(s, wants=()), b, rules, anew)


def corrects_one_filter(s, m, rules):
    after, sends = clients.on_filters(s, m, rules)
    return clients.ClientReaction(replace(after, sent=s.sent + len(sends[:1])), sends[:1])


def keeps_obsolete_filters(i, z, m, rules):
    kept = tuple(sorted({*m.filters, *i.filters(m.subscriber)}))
    return filters.on_bsub(i, z, replace(m, filters=kept), rules)


def asks_back(i, z, m, rules):
    i, sends = filters.on_bquery(i, z, m, rules)
    return Reaction(i, (*sends, Send(z, BqueryNumber(m.subscriber, i.number(m.subscriber)))))


@pytest.mark.parametrize(
    ("replacements", "difference"),
    [
        ({clients.attach: forgets_filters_while_away}, "but should be SUB(f2)"),
        ({clients.on_filters: corrects_one_filter}, "sequence number of s1"),
        ({filters.on_bsub: keeps_obsolete_filters}, "has f1 for s1: true, but should be false"),
        ({filters.on_bquery: asks_back}, "BQUERYs for s1"),
    ],
)
def test_a_variant_that_mishandles_filters_fails(replacements, difference):
    names = "empty-handed-move", "branch-cut-off-unsubscribes", "filters-change-while-away"
    mismatch = check(*names, replacements=replacements).mismatch
    assert any(difference in line for line in mismatch.differences), mismatch.lines()


def test_a_wrong_first_state_is_reported_with_its_difference():
    mismatch = check("subscribe-from-scratch", replacements={clients.attach: sends_no_mig}).mismatch
    assert mismatch.kind == "initial state"
    assert any("none, but should be SUB(f1)" in line for line in mismatch.differences)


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


def adds_one_listed_filter(i, s, listed):
    return filters.add_missing(i, s, listed[:1])


def reads_two_filters(s, m, rules):
    return clients.on_filters(s, replace(m, filters=m.filters[:2]), rules)


def drops_one_obsolete_filter(s, m, rules):
    ignored = [f for f in m.filters if f not in s.wants][1:]
    seen = tuple(f for f in m.filters if f not in ignored)
    return clients.on_filters(s, replace(m, filters=seen), rules)


def only_first(kind, reaction):
    later = [send for send in reaction.sends if isinstance(send[1], kind)][1:]
    return Reaction(reaction[0], tuple(send for send in reaction.sends if send not in later))


def floods_to_one_neighbour(i, z, m, rules):
    return only_first(BsubClaim, filters.on_bsub(i, z, m, rules))


def queries_one_subscriber(i, z, m, rules):
    return only_first(BqueryNumber, links.on_bmig(i, z, m, rules))


def updates_one_subscriber(i, z, m, rules):
    return only_first(BsubClaim, links.on_bmig(i, z, m, rules))


@pytest.mark.parametrize(
    ("name", "replacements"),
    [
        ("tour", {turns.flush: flushes_two_events}),
        ("tour", {turns.on_turn: ignores_turns_at_a_hub}),
        ("tour", {events.on_pub: serves_two_targets}),
        ("many-filters", {filters.add_missing: adds_one_listed_filter}),
        ("many-filters", {clients.on_filters: reads_two_filters}),
        ("many-filters", {clients.on_filters: drops_one_obsolete_filter}),
        ("many-filters", {filters.on_bsub: floods_to_one_neighbour}),
        ("many-filters", {links.on_bmig: queries_one_subscriber}),
        ("many-filters", {links.on_bmig: updates_one_subscriber}),
    ],
)
def test_the_scenarios_without_races_find_bugs_that_need_size(name, replacements):
    variant = roamcheck.variant("mft-pubsub-r", replacements)
    chosen = [scenario for scenario in scenarios.quick_scenarios() if scenario.name == name]
    assert check_refinement(variant=variant, scenarios=chosen).mismatch.kind == "step"


def matches_once_for_each_filter(i, e, rules):
    return sorted(s for f, _, s in i.routing if rules.matches(f, e))


def misses_a_triple_match(i, e, rules):
    named = matches_once_for_each_filter(i, e, rules)
    return sorted({s for s in named if named.count(s) < 3})


def merges_only_one_subscribers_matches(i, e, rules):
    first, *others = events.matched(i, e, rules) or [None]
    named = matches_once_for_each_filter(i, e, rules)
    return [s for s in (first, *named) if s in others] + ([first] if first else [])


def loses_hops_by_substring(i, z, rules):
    for s, y in i.directions:
        if z in y:
            i = i.with_direction(s, LOST)
    return i


@pytest.mark.parametrize(
    "replacements",
    [
        {events.matched: matches_once_for_each_filter},
        {events.matched: misses_a_triple_match},
        {events.matched: merges_only_one_subscribers_matches},
        {turns.on_link_down: loses_hops_by_substring},
    ],
)
def test_handlers_must_keep_overlapping_filters_and_names_apart(replacements):
    variant = roamcheck.variant("mft-pubsub-r", replacements)
    chosen = [scenario for scenario in scenarios.quick_scenarios() if scenario.name == "overlaps"]
    assert check_refinement(variant=variant, scenarios=chosen).mismatch.kind == "step"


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
    result = check("crash-volatile", "loss-detected", "loss-silent-event", "late-heartbeat")
    assert not result.passed
    assert result.skipped == {
        "a crash erases a broker's state": 1,
        "messages can be lost": 2,
        "it has no subscriber": 1,
    }
