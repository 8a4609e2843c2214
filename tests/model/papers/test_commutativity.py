"""The reduction hints of scenarios are sound: independence, permanent guards and footprints."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import cache
from itertools import cycle, islice
from typing import Any

import pytest

from roamcheck.checker.papers.scenario_files import bundled_scenarios, load_scenario
from roamcheck.model.interface import Disabled, Model, State, Step, fire
from roamcheck.model.papers.build import build
from roamcheck.spec.protocols import PROTOCOLS
from support.footprints import check_walk, walk
from support.ideal_world import ideal_config
from support.independence import (
    Commute,
    Dependent,
    check_commute,
    check_permanent_guards,
    independent,
)
from support.runs import Run
from support.tables import sample

INSTANT, LATER, APART = {"client-links": "instant"}, {"bounce": "later"}, {"notice": "apart"}
CASES: dict[str, tuple[str, dict[str, Any]]] = {  # scenario, options
    "client and broker move": ("free-star", {"protocol": "mft-pubsub"}),
    "client and broker move, instant": (
        "free-star",
        {"protocol": "modular", "assumptions": INSTANT},
    ),
    "client and broker move, late returns": (
        "free-star",
        {"readings": "amended", "assumptions": LATER},
    ),
    "two subscribers roam": ("free-fork-4-two-subscribers", {"readings": "amended"}),
    "two subscribers roam, instant": (
        "free-fork-4-two-subscribers",
        {"protocol": "mft-pubsub-2023", "readings": "amended", "assumptions": INSTANT},
    ),
    "merge": ("free-merge", {"protocol": "mft-pubsub"}),
    "merge, instant, late returns": (
        "free-merge",
        {"readings": "amended", "assumptions": INSTANT | LATER},
    ),
    "merge of two moves": ("merge-reroot", {"protocol": "modular"}),
    "cut and merge": ("free-cut-and-merge", {"protocol": "modular"}),
    "cut and merge without queues": (
        "free-cut-and-merge",
        {"protocol": "modular-2016", "assumptions": INSTANT},
    ),
    "durable crash": ("free-crash", {"protocol": "mft-pubsub"}),
    "durable crash, instant, late returns": (
        "free-crash",
        {"readings": "amended", "assumptions": INSTANT | LATER},
    ),
    "volatile crash": ("crash-volatile", {"protocol": "mft-pubsub", "assumptions": LATER}),
    "detected loss": ("loss-detected", {"protocol": "phoenix", "assumptions": LATER}),
    "silent loss": ("loss-silent-control", {"protocol": "mft-pubsub"}),
    "publisher roams": ("publisher-roams", {"protocol": "phoenix"}),
    "publisher roams, instant": (
        "publisher-roams",
        {"protocol": "mft-pubsub", "assumptions": INSTANT},
    ),
    "from scratch": ("subscribe-from-scratch", {"protocol": "simple-routing"}),
    "from scratch, instant": (
        "subscribe-from-scratch",
        {"protocol": "phoenix-2016", "assumptions": INSTANT},
    ),
    "filters change": ("filters-change-while-away", {"protocol": "mft-pubsub"}),
    "filters change, instant": (
        "filters-change-while-away",
        {"protocol": "phoenix-2016", "assumptions": INSTANT},
    ),
    "client and broker move, noticed apart": (
        "free-star",
        {"protocol": "mft-pubsub-r", "assumptions": APART},
    ),
    "cut and merge, noticed apart": (
        "free-cut-and-merge",
        {"readings": "amended", "assumptions": APART | LATER},
    ),
    "durable crash, noticed apart": (
        "free-crash",
        {"protocol": "mft-pubsub", "assumptions": APART},
    ),
    "two branches": ("figure-1b-concurrent", {"protocol": "modular"}),
    "seven brokers": ("peers-f", {"assumptions": INSTANT}),
    "a link comes back": ("link-lost-and-found", {"protocol": "mft-pubsub"}),
}
NONE_COMMUTE = {  # every broker may deliver synchronously to every roaming subscriber
    "client and broker move, instant",
    "two subscribers roam, instant",
    "merge, instant, late returns",
}


@cache
def model_of(case: str) -> Model:
    scenario, options = CASES[case]
    return ideal_config(load_scenario(scenario), **options).model()


@cache
def states_of(case: str) -> list[State]:
    model = model_of(case)
    return list(
        dict.fromkeys((*walk(model, seed=1, states=60), *walk(model, seed=2, states=60, length=40)))
    )


# ---- independent steps ---------------------------------------------------------------------------


@pytest.mark.parametrize("case", sample(CASES, rows=8, seed=1))
def test_independent_steps_commute(
    case: str,
) -> None:
    model = model_of(case)
    assert (check_commute(model, independent(model), states_of(case)) > 0) == (
        case not in NONE_COMMUTE
    )


@pytest.mark.parametrize("case", CASES)
def test_declared_commutativity_of_steps_is_symmetric(case: str) -> None:
    model = model_of(case)
    for slot in (
        *model.budget,
        *(slot for slot, spec in enumerate(model.layout.slots) if spec.name.startswith("s")),
    ):
        for first in model.steps:
            assert all(
                model.hints.commute(slot, first, other) == model.hints.commute(slot, other, first)
                for other in model.steps
            )


def test_steps_sharing_a_budget_commute_only_if_their_costs_are_independent() -> None:
    model, slot = model_of("two subscribers roam"), model_of("two subscribers roam").layout.index
    publish, other = find_step(model, "publish", "p1", "e1"), find_step(model, "detach", "s1")
    assert model.hints.commute(slot("(environment)"), publish, other)
    assert not model.hints.commute(slot("(environment)"), find_step(model, "detach", "s2"), other)
    assert not model.hints.commute(slot("(environment)"), find_step(model, "attach", "s1"), other)
    assert model.hints.commute(slot("(environment)"), find_step(model, "attach", "s2"), other)
    assert not model.hints.commute(slot("(overlay)"), publish, other)


def find_step(model: Model, action: str, *arguments: str) -> Step:
    return next(
        s
        for s in model.steps
        if s.action == action
        and [value for _, value in s.arguments][: len(arguments)] == list(arguments)
    )


# ---- unsound hints -------------------------------------------------------------------------------


def commute_everywhere(model: Model) -> Commute:
    return lambda slot, first, other: True


def commute_on_budget(model: Model) -> Commute:
    return lambda slot, first, other: (
        slot in model.budget or model.hints.commute(slot, first, other)
    )


def commute_on_subscriber(model: Model) -> Commute:
    return lambda slot, first, other: (
        model.layout.slots[slot].name == "s1" or model.hints.commute(slot, first, other)
    )


ORDERED = {"moves": ("a: publish e1", "b: subscribe s1 f2 after a")}
ONE_LOSS = {
    "moves": ("a: publish e1", "b: subscribe s1 f2"),
    "free": {"losses": 1},
    "assume": {"radio": "silent"},
}
RESUBSCRIBES = {"moves": ("a: unsubscribe s1 f1", "b: subscribe s1 f1 after a", "c: publish e1")}


@pytest.mark.parametrize(
    ("options", "mutant", "message"),
    [
        (ORDERED, commute_everywhere, "commute|disables|enables"),
        (ORDERED, commute_on_budget, "publish.* enables the other"),
        (ONE_LOSS, commute_on_budget, "lose.* disables the other"),
        (RESUBSCRIBES, commute_on_subscriber, "subscribe.* do not commute"),
    ],
)
def test_steps_wrongly_declared_to_commute_are_detected(
    options: dict[str, Any], mutant: Callable[[Model], Commute], message: str
) -> None:
    model = build(Run(**options).layout, ())  # a move that records a rest commutes with nothing
    states = walk(model, seed=1, states=200)
    assert check_commute(model, independent(model), states) > 0
    with pytest.raises(Dependent, match=message):
        check_commute(model, independent(model, mutant(model)), states)


def test_unsound_state_dependent_read_write_set_is_detected() -> None:
    """The mutated hint assumes that a roaming publisher never moves."""
    case = "publisher roams, instant"
    model = model_of(case)
    start = model.initial_states[0]
    tight = {
        key: (slot, lambda _, slot=slot, narrow=narrow: narrow(start[slot]))
        for key, (slot, narrow) in model.hints.dynamic_footprints.items()
    }
    hints = replace(model.hints, dynamic_footprints=tight)
    with pytest.raises(AssertionError, match="exceeds its dynamic footprint"):
        check_walk(replace(model, hints=hints), states_of(case))


# ---- why a step is disabled ----------------------------------------------------------------------


@pytest.mark.parametrize("case", sample(CASES, rows=8))
def test_permanently_disabled_step_never_fires_again(case: str) -> None:
    assert check_permanent_guards(model_of(case), 250)


CUT = ("a: link-down b2 b3", "b: migrate b1 b3 after a", "z: link-down b2 b3")
ROAM = {"free": {"client-moves": 1}}
PUBLISH, SILENT = ("a: publish e1",), {"radio": "silent", "lossy": ["MIG"]}
TWICE = {"free": {"publish": 2}}
AWAY = {"subscribers": {"s1": {"filters": ["f1"]}}, "publishers": {"p1": {}}}
# options, preceding steps, the step, its unmet guard, whether that is permanent
DISABLED_CASES: list[tuple[dict[str, Any], str, str, str, bool]] = [
    ({"moves": PUBLISH}, "publish", "publish", "a has not fired yet", True),
    (
        {"moves": ("a: publish e1 after b", "b: publish e2")},
        "",
        "publish p1 e1",
        "a comes after b",
        False,
    ),
    (TWICE, "publish p1 e1", "publish p1 e1", "e1 has not been published yet", True),
    (
        TWICE,
        "publish p1 e1,publish p1 e2",
        "publish p1 e3",
        "free publish remain",
        True,
    ),
    (ROAM, "", "attach s1 b1", "s1 is on a free client move", False),
    ({"free": {"client-moves": 2}}, "detach s1", "detach s1", "s1 is attached", False),
    (
        ROAM,
        "detach s1,attach s1 b2",
        "detach s1",
        "free client-moves remain",
        True,
    ),
    (
        ROAM,
        "detach s1,attach s1 b2",
        "attach s1 b1",
        "s1 is on a free client move",
        True,
    ),
    (
        {"moves": ("a: attach s1 b1", "b: attach p1 b2")},
        "",
        "attach s1",
        "s1 is detached",
        False,
    ),
    (
        {"moves": ("a: attach s1 b1", "b: attach p1 b2")},
        "",
        "attach p1",
        "p1 is detached",
        False,
    ),
    ({"moves": ("a: detach s1",), **AWAY}, "", "detach s1", "s1 is attached", True),
    ({"moves": ("a: detach p1",), **AWAY}, "", "detach p1", "p1 is attached", True),
    ({"moves": PUBLISH, **AWAY}, "", "publish", "p1 is attached", True),
    ({"moves": PUBLISH, "assume": INSTANT, **AWAY}, "", "publish", "p1 is attached", True),
    (
        {"moves": ("a: publish e1", "b: attach p1 b1"), **AWAY},
        "",
        "publish",
        "p1 is attached",
        False,
    ),
    ({"moves": ("a: unsubscribe s1 f2",)}, "", "unsubscribe", "s1 wants f2", False),
    ({"moves": CUT}, "link-down", "link-down b2–b3 z", "the link b2–b3 is up", True),
    (
        {"moves": (*CUT, "c: migrate b2 b3")},
        "link-down",
        "link-down b2–b3 z",
        "the link b2–b3 is up",
        False,
    ),
    (
        {"moves": CUT, "free": {"broker-moves": 1}},
        "link-down",
        "link-down b2–b3 z",
        "the link b2–b3 is up",
        False,
    ),
    (
        {"free": {"merges": 1}},
        "",
        "merge b1 b2",
        "b1 and b2 are in different components",
        True,
    ),
    (
        {"free": {"merges": 1, "crashes": 1}},
        "",
        "merge b1 b2",
        "b1 and b2 are in different components",
        False,
    ),
    (
        {"free": {"merges": 1}},
        "",
        "turn b2",
        "the heartbeat of a new leader has reached its neighbour",
        False,
    ),
    (
        {},
        "",
        "turn b2",
        "the heartbeat of a new leader has reached its neighbour",
        True,
    ),
    (
        {"moves": PUBLISH, "assume": {"radio": "silent"}},
        "publish",
        "lose p1 b1",
        "free losses remain",
        True,
    ),
    (
        {"moves": PUBLISH, "assume": SILENT, "free": {"losses": 1}},
        "publish",
        "lose p1 b1",
        "PUB may be lost",
        False,
    ),
    (
        {"moves": ("a: detach s1 when quiescent", "b: publish e1")},
        "publish",
        "detach",
        "the network is quiescent",
        False,
    ),
]


@pytest.mark.parametrize(("options", "before", "step", "guard", "permanent"), DISABLED_CASES)
def test_disabled_step_reports_its_guard_and_whether_it_stays_disabled(
    options: dict[str, Any], before: str, step: str, guard: str, permanent: bool
) -> None:
    run = Run(**options).do(*filter(None, before.split(",")))
    refused = fire(run.model, run.step(step), run.state)
    assert isinstance(refused, Disabled)
    assert (refused.guard, refused.permanent) == (guard, permanent)


def with_disabled_fields(model: Model, action: str, **overrides: Any) -> Model:
    """Return the model with these fields overridden in every Disabled result of `action`."""

    def wrap(function: Any) -> Any:
        def changed(*arguments: Any) -> Any:
            outcome = function(*arguments)
            return replace(outcome, **overrides) if isinstance(outcome, Disabled) else outcome

        return changed

    steps = (
        replace(s, act=wrap(s.act), cost=s.cost and (s.cost[0], wrap(s.cost[1])))
        if s.action == action
        else s
        for s in model.steps
    )
    return replace(model, steps=tuple(steps))


def test_step_wrongly_declared_permanently_disabled_is_detected() -> None:
    with pytest.raises(Dependent, match="permanently disabled, but fires"):
        check_permanent_guards(
            with_disabled_fields(model_of("client and broker move"), "attach", permanent=True), 250
        )


# ---- the long sweep ------------------------------------------------------------------------------


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_partial_order_reduction_hints_are_sound_in_bundled_scenarios(protocol: str) -> None:
    """Each protocol takes every eighth scenario, and these take the assumptions in turn."""
    turns = cycle([{}, INSTANT, LATER, INSTANT | LATER])
    skipped = [*PROTOCOLS].index(protocol)
    names = islice(bundled_scenarios(), skipped, None, len(PROTOCOLS))
    for name, assumptions in zip(names, islice(turns, skipped, None), strict=False):
        config = ideal_config(
            load_scenario(name),
            protocol=protocol,
            assumptions=assumptions,
            reading={"flush": "return"},
        )
        if config.why_not_applicable() is None:
            model = config.model()
            states = list(
                dict.fromkeys(
                    (*walk(model, seed=3, states=40), *walk(model, seed=4, states=40, length=40))
                )
            )
            check_commute(model, independent(model), states)
            check_permanent_guards(model, 250)
            check_walk(model, states[:10])
