"""Steps of the bundled scenarios respect their footprints, and faulty steps are detected."""

from __future__ import annotations

import itertools
from dataclasses import replace
from typing import Any

import pytest

from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.model.interface import (
    NO_HINTS,
    SCENARIO_SEMANTICS,
    Disabled,
    Footprint,
    Layout,
    Model,
    ReductionHints,
    Slot,
    SlotSpec,
    State,
    Step,
    StepContext,
    StepKind,
    step_input,
)
from roamcheck.model.papers.scenario import ScenarioMove
from support.footprints import ContractViolation, action_name, check_step, check_walk, enabled, walk
from support.ideal_world import ideal_config
from support.tables import sample

# scenario, options, actions that must be seen to fire
CASES: dict[str, tuple[str, dict[str, Any], set[str]]] = {
    "client and broker move": (
        "free-star",
        {"protocol": "mft-pubsub"},
        {"publish", "detach subscriber", "attach subscriber", "migrate", "deliver"},
    ),
    "client and broker move, instant": (
        "free-star",
        {"protocol": "mft-pubsub", "assumptions": {"client-links": "instant"}},
        {"publish", "detach subscriber", "attach subscriber", "migrate", "deliver"},
    ),
    "client and broker move, late returns": (
        "free-star",
        {"readings": "amended", "assumptions": {"bounce": "later"}},
        {"detach subscriber", "attach subscriber", "migrate", "return"},
    ),
    "late return to a detached client, instant": (
        "free-star",
        {"protocol": "modular", "assumptions": {"bounce": "later", "client-links": "instant"}},
        {"migrate", "deliver"},
    ),
    "merge": (
        "free-merge",
        {"protocol": "mft-pubsub"},
        {"merge", "turn", "publish", "attach subscriber"},
    ),
    "merge, instant": (
        "free-merge",
        {"readings": "amended", "assumptions": {"client-links": "instant", "bounce": "later"}},
        {"merge", "turn", "publish"},
    ),
    "merge, the joiner alone migrates": (
        "free-merge",
        {"protocol": "modular", "reading": {"reroot": "joiner-only"}},
        {"merge", "turn"},
    ),
    "cut and merge": (
        "free-cut-and-merge",
        {"protocol": "modular"},
        {"link-down", "merge", "turn", "return"},
    ),
    "cut and merge without queues": (
        "free-cut-and-merge",
        {"protocol": "modular-2016"},
        {"link-down", "merge"},
    ),
    "durable crash": ("free-crash", {"protocol": "mft-pubsub"}, {"crash", "migrate", "publish"}),
    "durable crash, instant, late returns": (
        "free-crash",
        {"readings": "amended", "assumptions": {"client-links": "instant", "bounce": "later"}},
        {"crash", "migrate", "return"},
    ),
    "volatile crash": (
        "crash-volatile",
        {"protocol": "mft-pubsub", "assumptions": {"bounce": "later"}},
        {"crash", "migrate"},
    ),
    "detected loss": ("loss-detected", {"protocol": "mft-pubsub"}, {"lose", "publish", "deliver"}),
    "detected loss, late returns": (
        "loss-detected",
        {"protocol": "phoenix", "assumptions": {"bounce": "later"}},
        {"lose", "return"},
    ),
    "silent loss": (
        "loss-silent-control",
        {"protocol": "mft-pubsub"},
        {"lose", "subscribe", "detach subscriber", "attach subscriber"},
    ),
    "publisher roams": (
        "publisher-roams",
        {"protocol": "phoenix"},
        {"detach publisher", "attach publisher", "publish"},
    ),
    "publisher roams, instant": (
        "publisher-roams",
        {"protocol": "mft-pubsub", "assumptions": {"client-links": "instant"}},
        {"detach publisher", "attach publisher"},
    ),
    "subscribers publish": ("two-way-chat", {"protocol": "mft-pubsub"}, {"publish", "deliver"}),
    "subscribers publish, instant": (
        "two-way-chat",
        {"protocol": "mft-pubsub-r", "assumptions": {"client-links": "instant"}},
        {"publish", "attach subscriber"},
    ),
    "replay by timestamp, instant": (
        "unseen-at-hand-off",
        {"reading": {"replay": "since-timestamp"}, "assumptions": {"client-links": "instant"}},
        {"publish", "attach subscriber"},
    ),
    "from scratch": (
        "subscribe-from-scratch",
        {"protocol": "simple-routing"},
        {"unsubscribe", "publish", "deliver"},
    ),
    "filters change": (
        "filters-change-while-away",
        {"protocol": "mft-pubsub"},
        {"subscribe", "unsubscribe", "attach subscriber"},
    ),
    "filters change, instant": (
        "filters-change-while-away",
        {"protocol": "phoenix-2016", "assumptions": {"client-links": "instant"}},
        {"subscribe", "unsubscribe"},
    ),
    "noticed apart": (
        "free-star",
        {"readings": "amended", "assumptions": {"notice": "apart"}},
        {"migrate", "notice", "deliver"},
    ),
    "cut and merge, noticed apart": (
        "free-cut-and-merge",
        {"readings": "amended", "assumptions": {"notice": "apart", "bounce": "later"}},
        {"link-down", "merge", "notice"},
    ),
    "durable crash, noticed apart": (
        "free-crash",
        {"protocol": "mft-pubsub-r", "assumptions": {"notice": "apart"}},
        {"crash", "notice", "migrate"},
    ),
    "two branches": (
        "figure-1b-concurrent",
        {"protocol": "modular"},
        {"link-down", "migrate", "deliver"},
    ),
}
ACTIONS = {
    "deliver",
    "return",
    "turn",
    "lose",
    "publish",
    "subscribe",
    "unsubscribe",
    "attach subscriber",
    "attach publisher",
    "detach subscriber",
    "detach publisher",
    "link-down",
    "migrate",
    "merge",
    "crash",
    "notice",
}


def model_of(case: str) -> Model:
    scenario, options, _ = CASES[case]
    return ideal_config(load_scenario(scenario), **options).model()


@pytest.mark.parametrize("case", sample(CASES, rows=3))
def test_steps_are_pure_and_respect_their_declared_read_and_write_sets(case: str) -> None:
    model = model_of(case)
    states = list(dict.fromkeys((*walk(model, seed=1, states=30), *walk(model, seed=3, states=30))))
    exercised = check_walk(model, states)
    assert exercised >= CASES[case][2]


def test_every_model_action_is_exercised_by_some_test_scenario() -> None:
    assert set().union(*(actions for _, _, actions in CASES.values())) == ACTIONS


@pytest.mark.parametrize("case", CASES)
def test_every_model_action_is_in_the_list_of_expected_actions(case: str) -> None:
    assert {step.action for step in model_of(case).steps} <= {
        name.partition(" ")[0] for name in ACTIONS
    }


# ---- effects that walks rarely reach: returned and resent messages -------------------------------

# scenario, extra moves, options, expected (action, category of the slot appended to)
RARE: dict[str, tuple[str, tuple[ScenarioMove, ...], dict[str, Any], set[tuple[str, str]]]] = {
    "a migrant's old parent sends again": (
        "free-star",
        (),
        {"readings": "amended", "assumptions": {"client-links": "instant"}},
        {("migrate", "channel"), ("migrate", "ghost")},
    ),
    "a migrant's old parent learns later": (
        "free-star",
        (),
        {"readings": "amended", "assumptions": {"client-links": "instant", "bounce": "later"}},
        {("migrate", "returned"), ("return", "channel"), ("return", "ghost")},
    ),
    "one end of a failed link sends again": (
        "client-migration-publish",
        (ScenarioMove("cut", "link-down", link=("b1", "b2")),),
        {"readings": "amended", "assumptions": {"client-links": "instant"}},
        {("link-down", "channel")},
    ),
    "a neighbour of a crash sends again": (
        "client-migration-publish",
        (ScenarioMove("crash", "crash", broker="b1", state="durable"),),
        {"readings": "amended", "assumptions": {"client-links": "instant"}},
        {("crash", "channel")},
    ),
    "a crashed broker learns later of its clients": (
        "crash-durable",
        (),
        {"assumptions": {"bounce": "later"}},
        {("crash", "returned")},
    ),
    "a client leaves a broker that sends again": (
        "child-above-parent",
        (ScenarioMove("leave", "detach", subscriber="s1"),),
        {"reading": {"on-return": "reroute"}},
        {("detach subscriber", "channel")},
    ),
    "a client leaves a broker that learns later": (
        "client-migration-publish",
        (),
        {"readings": "amended", "assumptions": {"bounce": "later"}},
        {("detach subscriber", "returned"), ("return", "channel")},
    ),
    "a loss that is detected is sent again": (
        "loss-detected",
        (),
        {"readings": "amended"},
        {("lose", "channel")},
    ),
    "a filter over an instant link": (
        "loss-silent-control",
        (),
        {"assumptions": {"client-links": "instant"}},
        {("subscribe", "channel"), ("attach subscriber", "channel")},
    ),
}


def first_bfs_states(model: Model, limit: int) -> list[State]:
    states = dict.fromkeys(model.initial_states)
    frontier = list(states)
    for state in frontier:  # grows
        for _, after in enabled(model, state):
            if after not in states and len(states) < limit:
                states[after] = None
                frontier.append(after)
    return frontier


def slot_category(model: Model, slot: Slot) -> str:
    name = model.layout.slots[slot].name
    return "returned" if name.startswith("returned ") else "channel" if "→" in name else "ghost"


@pytest.mark.parametrize("case", RARE)
def test_steps_declare_the_channels_used_by_returned_and_resent_messages(case: str) -> None:
    scenario, extra_moves, options, expected = RARE[case]
    loaded = load_scenario(scenario)
    model = ideal_config(replace(loaded, moves=(*loaded.moves, *extra_moves)), **options).model()
    states = first_bfs_states(model, 2000)
    known, categories = set[tuple[str, tuple[Slot, ...]]](), set[tuple[str, str]]()
    for state in states:
        for step, _ in enabled(model, state):
            context = step_input(step, state)
            assert step.act(context) is None
            slots = tuple(context.sent)
            if (str(step), slots) not in known:
                known.add((str(step), slots))
                categories |= {(action_name(step), slot_category(model, slot)) for slot in slots}
                assert check_step(model, step, state)
    assert categories >= expected


# ---- A toy model for faulty steps. Slots 0 and 1 hold numbers, 2 and 3 are channels. The valid
# step dequeues from 2, adds the message to 0 and forwards it to 3.

STATES: list[State] = [
    (a, b, c, d)
    for a, b, c, d in itertools.product((0, 1), (5, 6), ((1,), (2,), (1, 2)), ((), (9,), (8, 9)))
]
VALID_FOOTPRINT = Footprint(takes=2, reads=(0,), appends=(3,))


def add_and_forward(context: StepContext) -> None:
    context[0] += context.head
    context.send(3, context.head)


STEP = Step(
    "deliver", (("from", "x"), ("to", "y")), StepKind.PROTOCOL, add_and_forward, VALID_FOOTPRINT
)


def toy(step: Step, hints: ReductionHints = NO_HINTS) -> Model:
    layout = Layout(tuple(map(SlotSpec, "abcd")))
    return Model(
        "toy",
        layout,
        (STATES[0],),
        (step,),
        (),
        lambda *_: True,
        hints=hints,
        semantics=SCENARIO_SEMANTICS,
    )


def narrow(footprint: Footprint) -> ReductionHints:
    """Return hints that give STEP this dynamic footprint."""
    return ReductionHints({(STEP.action, STEP.arguments): (1, lambda value: footprint)})


def test_step_with_correct_read_write_declarations_passes_the_contract_check() -> None:
    assert all(check_step(toy(STEP), STEP, state) for state in STATES)
    assert all(check_step(toy(STEP, narrow(VALID_FOOTPRINT)), STEP, state) for state in STATES)


CALLS = itertools.count()


@pytest.mark.parametrize(
    ("step", "hints", "message"),
    [
        (replace(STEP, act=lambda at: at.update({0: next(CALLS)})), NO_HINTS, "different results"),
        (replace(STEP, act=lambda at: at.update({0: [1]})), NO_HINTS, "unhashable"),
        (replace(STEP, act=lambda at: at.send(3, {})), NO_HINTS, "unhashable"),
        (replace(STEP, act=lambda at: at.send(1, 7)), NO_HINTS, "does not declare"),
        (replace(STEP, act=lambda at: at.update({1: 7})), NO_HINTS, "does not declare"),
        (replace(STEP, act=lambda at: at.update({0: at[1]})), NO_HINTS, "slot 1 is not declared"),
        (replace(STEP, act=lambda at: at.update({0: "text"})), NO_HINTS, "leaves a str in a"),
        (
            replace(STEP, footprint=replace(VALID_FOOTPRINT, appends=(4,))),
            NO_HINTS,
            "that does not exist",
        ),
        (replace(STEP, cost=(0, lambda left: left)), NO_HINTS, "accesses its own budget slot"),
        (STEP, narrow(replace(VALID_FOOTPRINT, appends=())), "exceeds its dynamic footprint"),
        (STEP, narrow(replace(VALID_FOOTPRINT, reads=())), "exceeds its dynamic footprint"),
        (STEP, narrow(replace(VALID_FOOTPRINT, reads=(0, 1))), "exceeds its dynamic footprint"),
    ],
)
def test_step_that_breaks_its_declarations_raises_contract_violation(
    step: Step, hints: ReductionHints, message: str
) -> None:
    model = toy(step, hints)
    with pytest.raises(ContractViolation, match=message):
        check_walk(model, STATES)


def test_impure_scenario_step_is_detected() -> None:
    model = model_of("client and broker move")
    states = walk(model, seed=7, states=30)
    number = next(k for k, step in enumerate(model.steps) if step.action == "publish")
    step = model.steps[number]

    def impure(context: StepContext) -> Any:
        return step.act(context) if next(CALLS) % 2 else Disabled("forgotten")

    steps = (*model.steps[:number], replace(step, act=impure), *model.steps[number + 1 :])
    with pytest.raises(ContractViolation, match="publish"):
        check_walk(replace(model, steps=steps), states)
