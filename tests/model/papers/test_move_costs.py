"""When a move's cost can never be paid again, and which slots a retransmission reads."""

import pytest

from roamcheck.checker.papers.config import make_config
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.model.papers.budget import MoveCost, ScenarioBudget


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
