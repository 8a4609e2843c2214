"""What the steps and properties of a scenario declare: their costs, and what they read."""

from types import SimpleNamespace

import pytest

from roamcheck.checker.papers.config import make_config
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.model.compiler.layout import ENVIRONMENT_SLOT
from roamcheck.model.interface import StepKind
from roamcheck.model.papers.budget import MoveCost, ScenarioBudget
from roamcheck.model.papers.build import overlay_only_step
from roamcheck.model.papers.properties import SUBSCRIBER_PREDICATES, subscriber_predicate


@pytest.mark.parametrize(("moves_left", "is_permanent"), [(0, True), (1, False)])
def test_a_subscriber_at_home_may_yet_attach_while_free_moves_remain(moves_left, is_permanent):
    budget = ScenarioBudget(fired=(), left=(("client-moves", moves_left),))
    assert MoveCost(stops_roaming="s1")(budget).permanent is is_permanent


def test_only_a_timeout_depends_on_the_channels():
    """A reduction treats steps as dependent if one reads what the other writes."""
    options = {"protocol": "mft-pubsub-r", "reading": {"acknowledged-links": "on"}, "repeats": 1}
    model = make_config(load_scenario("loss-silent-event"), **options).model()
    labels = [slot.name for slot in model.layout.slots]
    read = {
        step.action: {labels[slot] for slot in step.footprint.reads}
        for step in model.steps
        if step.arguments == (("from", "b1"), ("to", "b2"))
    }
    channels = {"b1→b2", "b2→b1"}
    assert (read["timeout"] & channels, read["repeat"] & channels) == (channels, set())


@pytest.mark.parametrize(
    ("cost", "writes"),
    [
        (MoveCost(move="m1"), {("move", "m1")}),
        (MoveCost(free_budget="losses"), {("free", "losses")}),
        (MoveCost(stops_roaming="s1", is_late=True), {("free", "join"), ("roams", "s1")}),
    ],
)
def test_the_parts_of_the_budget_that_a_cost_writes(cost, writes):
    assert cost.writes == writes


@pytest.mark.parametrize(("kind", "serves"), [(StepKind.PROTOCOL, 7), (StepKind.ENVIRONMENT, None)])
def test_only_a_step_of_the_protocol_serves_the_overlay(kind, serves):
    layout = SimpleNamespace(slot={ENVIRONMENT_SLOT: 7})
    move = SimpleNamespace(action="beat", arguments=())
    assert overlay_only_step(layout, move, None, False, kind).serves == serves


def test_fairness_covers_a_timeout_and_a_turn_but_no_repeat_and_no_move():
    """A fair run cannot put off a step for ever if the step serves a slot."""
    options = {"protocol": "mft-pubsub-r", "reading": {"acknowledged-links": "on"}, "repeats": 1}
    model = make_config(load_scenario("merge-below-a-crash"), **options).model()
    labels = {None: None} | dict(enumerate(slot.name for slot in model.layout.slots))
    served = {
        (step.action, step.kind, labels[step.serves])
        for step in model.steps
        if step.action in ("turn", "merge")
        or (step.action in ("timeout", "repeat") and step.arguments[0] == ("from", "b1"))
    }
    assert served == {
        ("timeout", StepKind.PROTOCOL, "b1"),
        ("turn", StepKind.PROTOCOL, "(overlay)"),
        ("repeat", StepKind.LOSS, None),
        ("merge", StepKind.ENVIRONMENT, None),
    }


@pytest.mark.parametrize("is_elsewhere", [False, True])
def test_only_properties_of_waiting_events_ask_a_variant_where_they_are(is_elsewhere):
    protocol = SimpleNamespace(holds_events_elsewhere=is_elsewhere)
    layout = SimpleNamespace(protocol=protocol, acts=SimpleNamespace(held=print))
    asking = [n for n, p in SUBSCRIBER_PREDICATES.items() if subscriber_predicate(layout, n) != p]
    expected = ["delivered", "eventual-delivery", "no-stranded-event"]
    assert asking == (expected if is_elsewhere else [])
