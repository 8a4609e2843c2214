"""A design may give up an event, but only one that it has, and only for good."""

from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from roamcheck import ModelError, Timer, check, hunt, load, variant
from roamcheck.checker.engines.compiled import engine
from roamcheck.checker.verdicts.verdict import Holds
from roamcheck.spec.messages import EventId, SubscriberId
from roamcheck.spec.repaired import mftr_alg2_events as alg2
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rules import Reaction

EXAMPLES = Path(__file__).parents[3] / "examples" / "variants"
RACE, EXPIRY = str(EXAMPLES / "race.toml"), str(EXAMPLES / "expiry.py")


@dataclass(frozen=True)
class Stashing(ArrowBroker):
    stash: tuple[tuple[EventId, SubscriberId], ...] = ()


def never_queues(i, e, s, z, y, rules):
    i = alg2.retain(i, e, s, z, y, rules)
    return i.giving_up(e, s) if e in i.queue(s) else i


def remembers_names(i, e, s, z, y, rules):
    i = never_queues(i, e, s, z, y, rules)
    return replace(i, stash=tuple(sorted({*i.stash, *i.just_given_up})))


def blames_another(i, e, s, z, y, rules):
    for other in {*i.known()} - {s}:
        i = i.giving_up(e, other)
    return i


def keeps_it(i, e, s, z, y, rules):
    return i.giving_up(e, s).enqueued(e, s)


def sends_it(i, e, S, z, rules):
    for s in S:
        i = i.giving_up(e, s)
    return alg2.route(i, e, S, z, rules)


def route_later(i, z, rules):
    (e, s), *rest = i.stash
    return alg2.route(replace(i, stash=tuple(rest)), e, [s], z, rules)


def queue_later(i, z, rules):
    (e, s), *rest = i.stash
    return Reaction(replace(i, stash=tuple(rest), gave_up=()).enqueued(e, s))


def design(replaced, later=None, gives_up=True):
    timers = {"later": Timer(lambda i: [i.me] if i.stash else [], later)} if later else {}
    return variant("mft-pubsub-r", replaced, broker=Stashing, timers=timers, gives_up=gives_up)


@pytest.mark.parametrize("retain", [never_queues, remembers_names])
def test_an_honest_design_passes_and_says_so(retain):
    honest = design({alg2.retain: retain})
    for result in (
        check(RACE, protocol=honest, client_links="instant"),
        hunt(protocol=honest, brokers="2-3", examples=10, accept="never-judged:delivered"),
    ):
        assert result.exit_code == 0, result
        assert "may be given up" in " ".join(str(result).split())
    assert check(RACE, protocol=honest.unexcused(), client_links="instant")["delivered"].failed


@pytest.mark.parametrize(
    ("cheat", "reason"),
    [
        (design({alg2.retain: never_queues}, gives_up=False), "does not declare"),
        (design({alg2.retain: blames_another}), "neither holds it|sends it on"),
        (design({alg2.retain: keeps_it}), "keeps it"),
        (design({alg2.route: sends_it}), "sends it on"),
        (design({alg2.retain: remembers_names}, route_later), "later queues|neither holds"),
        (design({alg2.retain: remembers_names}, queue_later), "later queues or sends it"),
    ],
)
def test_a_cheat_is_refused(cheat, reason):
    with pytest.raises(ModelError, match=reason):
        check(RACE, protocol=cheat, client_links="instant")


@pytest.mark.parametrize("is_excused", [False, True])
@pytest.mark.parametrize("scenario", ["broker-migration-publish", "unseen-at-hand-off"])
def test_a_reduction_that_saves_states_keeps_the_verdicts(monkeypatch, scenario, is_excused):
    monkeypatch.setattr(engine, "is_reduction_worthwhile", lambda attempt: True)
    honest = design({alg2.retain: never_queues})
    system = load(scenario, protocol=honest if is_excused else honest.unexcused(), world="real")

    def compare(model):
        full, reduced = (engine.explore(model, workers=1, reduce=each) for each in (False, True))
        kinds = [{name: type(v) for name, v in each.verdicts.items()} for each in (full, reduced)]
        assert kinds[0] == kinds[1]
        assert (kinds[0]["delivered"] is Holds) == is_excused
        assert reduced.counts.quiescent == full.counts.quiescent
        assert reduced.counts.states < full.counts.states

    system.builder().with_model(compare)


def test_the_study_passes_a_hunt_on_acknowledged_links_under_silent_loss():
    options = {"reading": {"acknowledged-links": "on"}, "radio": "silent:3"}
    result = hunt(protocol=EXPIRY, params={"cap": 1}, brokers="2-4", examples=15, **options)
    assert result.exit_code == 0, result
